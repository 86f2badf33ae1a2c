//! The kinds of an application, served by two of its releases from one store.

use crate::client::{APPLY, Client, Events, read};
use crate::script::Kubectl;
use crate::world;
use quorate_macros::{Kind, Schema};
use quorate_resources::{Kind, KindInfo, Metadata, Object, Objects};
use quorate_seams::Seams;
use quorate_server::{Api, Server};
use quorate_store::Txn;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;

const BUILDS: &str = "/apis/ci.example/v1/builds";
const BUILD: &str = "/apis/ci.example/v1/builds/a";
const BUILD_V2: &str = "/apis/ci.example/v2/builds/a";

/// The first release, written by hand.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct First {
    metadata: Metadata,
    spec: FirstSpec,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct FirstSpec {
    repo: String,
    cache: Option<bool>,
}

impl Kind for First {
    const GROUP: &'static str = "ci.example";
    const VERSION: &'static str = "v1";
    const KIND: &'static str = "Build";
    const PLURAL: &'static str = "builds";
    const NAMESPACED: bool = false;
}

/// Runs the tests of a repository.
#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[kind(group = "ci.example", version = "v1", kind = "Build", cluster_scoped)]
#[kind(column(name = "Repository", path = ".spec.repository"))]
struct Second {
    metadata: Metadata,
    spec: SecondSpec,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
struct SecondSpec {
    #[schema(renamed_from = "repo")]
    repository: String,
    /// When the build is given up.
    #[schema(default = 10)]
    minutes: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize, Kind)]
#[kind(group = "ci.example", version = "v2", kind = "Build", cluster_scoped, served = Second)]
struct Third {
    metadata: Metadata,
    spec: ThirdSpec,
}

#[derive(Clone, Debug, Serialize, Deserialize, Schema)]
struct ThirdSpec {
    url: String,
    seconds: u32,
    image: Option<String>,
}

impl From<Second> for Third {
    fn from(Second { metadata, spec }: Second) -> Self {
        Self {
            metadata,
            spec: ThirdSpec { url: spec.repository, seconds: spec.minutes * 60, image: None },
        }
    }
}

impl From<Third> for Second {
    fn from(Third { metadata, spec }: Third) -> Self {
        Self { metadata, spec: SecondSpec { repository: spec.url, minutes: spec.seconds / 60 } }
    }
}

/// The server of one release, and a client of it.
async fn serve(objects: &Objects, info: KindInfo) -> (Server, Client) {
    let mut registry = quorate_kinds::registry();
    registry.register(info).unwrap();
    let api = Api::new(objects.with_registry(Arc::new(registry)));
    Client::with_server(api).await
}

async fn store(objects: &Objects, name: &str, bytes: String) {
    let key = format!("/registry/ci.example/builds/{name}");
    objects.store().txn(Txn::put(key, bytes)).await.unwrap();
}

fn build(name: &str, spec: &Value) -> String {
    let metadata = json!({ "name": name, "uid": name, "finalizers": ["ci.example/logs"] });
    json!({ "apiVersion": "ci.example/v1", "kind": "Build", "metadata": metadata, "spec": spec })
        .to_string()
}

/// Patches an object; returns its spec.
async fn patch(client: &mut Client, path: &str, patch: Value) -> Value {
    let (code, object) = client.patch(&format!("{path}?fieldValidation=Strict"), patch).await;
    assert_eq!(code, 200, "{object}");
    object["spec"].clone()
}

async fn finalize(client: &mut Client, path: &str) {
    assert_eq!(client.delete(path).await.0, 200);
    patch(client, path, json!({ "metadata": { "finalizers": null } })).await;
    assert_eq!(client.get(path).await.0, 404);
}

#[tokio::test]
async fn every_read_has_the_fields_of_the_present_type() {
    let default = |build: &mut Object| {
        build.body["spec"].as_object_mut().unwrap().entry("cache").or_insert(json!(true));
    };
    for (info, expected) in [
        (KindInfo { default, ..KindInfo::of::<First>() }, json!({ "repo": "r", "cache": true })),
        (KindInfo::of::<Second>(), json!({ "repository": "r", "minutes": 10 })),
        (KindInfo::of::<Third>(), json!({ "repository": "r", "minutes": 10 })),
    ] {
        let objects = world::objects(Seams::system()).await;
        let stored = json!({ "repo": "r", "removed": 1 });
        store(&objects, "a", build("a", &stored)).await;
        let (server, mut client) = serve(&objects, info).await;
        assert_eq!(client.get(BUILD).await.1["spec"], expected);
        for query in ["", "?limit=5"] {
            assert_eq!(
                client.get(&format!("{BUILDS}{query}")).await.1["items"][0]["spec"],
                expected
            );
        }
        let mut events = Events::at(server.address(), &format!("{BUILDS}?watch=true")).await;
        assert_eq!(events.expect("ADDED", "a").await["object"]["spec"], expected);
        store(&objects, "b", build("b", &stored)).await;
        assert_eq!(events.expect("ADDED", "b").await["object"]["spec"], expected);
        finalize(&mut client, BUILD).await;
    }
}

#[tokio::test]
async fn two_releases_keep_each_others_fields() {
    let objects = world::objects(Seams::system()).await;
    let (_old, mut old) = serve(&objects, KindInfo::of::<First>()).await;
    let (_new, mut new) = serve(&objects, KindInfo::of::<Second>()).await;
    store(&objects, "a", build("a", &json!({ "repo": "r", "cache": false }))).await;
    patch(&mut new, BUILD, json!({ "spec": { "minutes": 1, "repo": "s" } })).await;
    let labelled = patch(&mut old, BUILD, json!({ "metadata": { "labels": { "a": "b" } } })).await;
    assert_eq!(labelled, json!({ "repo": "s", "cache": false }));
    assert_eq!(new.get(BUILD).await.1["spec"], json!({ "repository": "s", "minutes": 1 }));
    let strict = format!("{BUILD}?fieldValidation=Strict");
    let (code, refusal) = new.patch(&strict, json!({ "spec": { "cache": true } })).await;
    assert!(code == 422 && refusal.to_string().contains("spec.cache"), "{refusal}");
}

#[tokio::test]
async fn versions_are_converted_by_their_types() {
    let objects = world::objects(Seams::system()).await;
    let (_server, mut client) = serve(&objects, KindInfo::of::<Third>()).await;
    let sent = json!({ "metadata": { "name": "a" }, "spec": { "repository": "r" } });
    let (code, created) = client.post(BUILDS, sent).await;
    assert_eq!((code, &created["apiVersion"]), (201, &json!("ci.example/v1")), "{created}");
    patch(&mut client, BUILD_V2, json!({ "spec": { "image": "rust" } })).await;
    let changed = patch(&mut client, BUILD, json!({ "spec": { "minutes": 2 } })).await;
    assert_eq!(changed, json!({ "repository": "r", "minutes": 2 }));
    assert_eq!(
        client.get(BUILD_V2).await.1["spec"],
        json!({ "url": "r", "seconds": 120, "image": "rust" })
    );

    let path = format!("{BUILD}?fieldManager=m&force=true");
    let applied = "{ metadata: { name: a }, spec: { repository: s, minutes: 2 } }";
    let (code, answer) = client.ask("PATCH", &path, &[APPLY], applied).await;
    assert_eq!(code, 200, "{answer}");
    assert_eq!(
        client.get(BUILD_V2).await.1["spec"],
        json!({ "url": "s", "seconds": 120, "image": "rust" })
    );
}

#[tokio::test]
async fn undecodable_objects_end_no_list_and_can_be_deleted() {
    for (info, path) in [(KindInfo::of::<Second>(), BUILD), (KindInfo::of::<Third>(), BUILD_V2)] {
        let objects = world::objects(Seams::system()).await;
        let (server, mut client) = serve(&objects, info).await;
        let builds = path.trim_end_matches("/a");
        store(&objects, "a", build("a", &json!({ "repo": 7 }))).await;
        store(&objects, "b", "{".to_owned()).await;
        let mut events = Events::at(server.address(), &format!("{builds}?watch=true")).await;
        events.expect("ADDED", "a").await;
        store(&objects, "b", "{{".to_owned()).await;
        store(&objects, "c", build("c", &json!({ "repo": "r" }))).await;
        events.expect("ADDED", "c").await;
        for query in ["", "?limit=5"] {
            let response = client.send("GET", &format!("{builds}{query}"), &[], "").await;
            let warning = response.headers()["warning"].to_str().unwrap().to_owned();
            assert!(warning.contains(" a is invalid: spec.repository"), "{warning}");
            assert_eq!(read(response).await.1["items"].as_array().unwrap().len(), 2);
        }
        finalize(&mut client, path).await;
        let damaged = format!("{builds}/b");
        assert_eq!(client.get(&damaged).await.0, 500);
        assert_eq!(client.delete(&damaged).await.0, 200);
        assert_eq!(client.get(&damaged).await.0, 404);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kubectl_explains_and_lists_a_derived_kind() {
    let Some(kubectl) = Kubectl::New.find() else { return };
    let (objects, home) = (world::objects(Seams::system()).await, tempfile::tempdir().unwrap());
    let (server, _) = serve(&objects, KindInfo::of::<Second>()).await;
    store(&objects, "a", build("a", &json!({ "repo": "quorate" }))).await;
    for (arguments, expected) in [
        ("explain builds", "Runs the tests of a repository."),
        ("explain builds.spec.minutes", "When the build is given up."),
        ("explain builds.spec.minutes --output=plaintext-openapiv2", "When the build is given up."),
        ("get builds", "NAME REPOSITORY AGE a quorate"),
    ] {
        let mut command = tokio::process::Command::new(&kubectl);
        command.env_clear().env("HOME", home.path());
        command.arg(format!("--server=http://{}", server.address())).args(arguments.split(' '));
        let output = command.output().await.unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(Vec::from_iter(text.split_whitespace()).join(" ").contains(expected), "{output:?}");
    }
}
