//! Applying files, folders and pipes.

use crate::support::says;
use quorate::resources::{Action, Api, Kind, KindInfo, Metadata};
use quorate::types::{GroupKind, ObjectKey};
use quorate::{Cluster, Error};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::io::{self, Write};
use std::os::fd::AsRawFd;

/// A CustomResourceDefinition and an object of its kind.
fn sites() -> [Value; 2] {
    let replicas = json!({ "type": "integer", "default": 2 });
    let spec = json!({ "type": "object", "properties": { "replicas": replicas } });
    let schema = json!({ "type": "object", "properties": { "spec": spec } });
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": { "name": "sites.example.dev" },
        "spec": {
            "group": "example.dev", "scope": "Namespaced",
            "names": { "plural": "sites", "singular": "site", "kind": "Site" },
            "versions": [{ "name": "v1", "served": true, "storage": true,
                "schema": { "openAPIV3Schema": schema } }],
        },
    });
    let site = json!({ "apiVersion": "example.dev/v1", "kind": "Site",
        "metadata": { "name": "home" }, "spec": {} });
    [definition, site]
}

#[tokio::test]
async fn a_file_may_define_a_kind_and_have_objects_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let [definition, site] = sites();
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": [definition, site] });
    let files = [
        ("sites.yaml", format!("{definition}\n---\n{site}\n")),
        ("sites.json", format!("{list:#}")),
    ];
    for (name, text) in files {
        let cluster = Cluster::builder().bare().start().await.unwrap();
        let file = dir.path().join(name);
        std::fs::write(&file, text).unwrap();
        let applied = cluster.load_file(&file).await.unwrap();
        assert!(applied.iter().all(|one| one.action == Action::Created), "{applied:?}");
        let (kind, key) =
            (GroupKind::new("example.dev", "Site"), ObjectKey::namespaced("default", "home"));
        let read = cluster.objects().get(&kind, &key).await.unwrap();
        assert_eq!(read.pointer("/spec/replicas"), Some(&json!(2)), "{name}");
        let again = cluster.load_file(&file).await.unwrap();
        assert!(again.iter().all(|one| one.action == Action::Unchanged), "{again:?}");
    }
}

#[tokio::test]
async fn a_folder_is_applied_in_the_order_of_its_files() {
    let cluster = Cluster::builder().bare().start().await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    says(cluster.load_file(dir.path()).await.unwrap_err(), "no .yaml, .yml or .json files");
    write("0-later.yaml", "# nothing yet\n");
    let refused = cluster.load_file(dir.path()).await.unwrap_err().to_string();
    assert!(refused.contains("0-later.yaml: no objects passed to apply"), "{refused}");
    let namespace =
        |name: &str| format!("apiVersion: v1\nkind: Namespace\nmetadata: {{ name: {name} }}\n");
    let map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: shop}}";
    write("1-shop.yml", &namespace("shop"));
    write("2-map.json", map);
    write("notes.txt", "apiVersion:");
    let applied = cluster.load_file(dir.path()).await.unwrap();
    let kinds: Vec<&str> = applied.iter().map(|one| one.object.kind.as_str()).collect();
    assert_eq!(kinds, ["Namespace", "ConfigMap"]);
    write("3-bad.yaml", "kind:\u{a0}Pod\nmetadata: {}\n");
    let Err(Error::Manifest(error)) = cluster.load_file(dir.path()).await else { panic!() };
    assert_eq!(error.applied.len(), 2, "{error}");
    assert!(error.to_string().contains("line 1 has a no-break space (U+00A0)"), "{error}");
}

#[tokio::test]
async fn a_pipe_is_read_to_its_end() {
    let cluster = Cluster::builder().bare().start().await.unwrap();
    let (reader, mut writer) = io::pipe().unwrap();
    let path = format!("/proc/self/fd/{}", reader.as_raw_fd());
    let writing = std::thread::spawn(move || {
        for part in ["{apiVersion: v1, kind: ConfigMap, ", "metadata: {name: a}}"] {
            writer.write_all(part.as_bytes()).unwrap();
        }
    });
    assert_eq!(cluster.load_file(&path).await.unwrap().len(), 1);
    writing.join().unwrap();
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Backup {
    metadata: Metadata,
    hours: u32,
}

impl Kind for Backup {
    const GROUP: &'static str = "example.dev";
    const VERSION: &'static str = "v1";
    const KIND: &'static str = "Backup";
    const PLURAL: &'static str = "backups";
    const NAMESPACED: bool = true;
}

#[tokio::test]
async fn defaults_of_a_registered_kind_apply_to_files() {
    let default = |backup: &mut quorate::resources::Object| {
        backup.body.entry("hours").or_insert(json!(24));
    };
    let kind = KindInfo { default, ..KindInfo::of::<Backup>() };
    let cluster = Cluster::builder().kind(kind).bare().start().await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let backups = Api::<Backup>::new(cluster.objects().clone(), Some("default"));
    let json = r#"{"apiVersion": "example.dev/v1", "kind": "Backup", "metadata": {"name": "b"}}"#;
    let yaml = "apiVersion: example.dev/v1\nkind: Backup\nmetadata: {name: a}\n";
    for (name, text) in [("a.yaml", yaml), ("b.json", json)] {
        let file = dir.path().join(name);
        std::fs::write(&file, text).unwrap();
        cluster.load_file(&file).await.unwrap();
        assert_eq!(backups.get(&name[..1]).await.unwrap().hours, 24, "{name}");
    }
}
