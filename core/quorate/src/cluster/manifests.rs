//! Applying manifests.

use super::{Cluster, DEFAULT_NAMESPACE};
use crate::Error;
use futures::future::BoxFuture;
use quorate_resources::Applied;
use quorate_resources::manifest::{self, Fault, ManifestError};
use quorate_seams::{disk, spawn_blocking};
use quorate_types::limits::MAX_MANIFEST_BYTES;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

impl Cluster {
    /// Applies a manifest: JSON, or YAML with any number of documents, in order. `file` only appears in error messages.
    /// Namespaced objects without a namespace go into `default`, as with `kubectl apply`. A manifest may define a kind
    /// with a CustomResourceDefinition and use it in later documents.
    ///
    /// # Errors
    /// The error names file, document, line, path and reason. Documents before the faulty one stay applied. A manifest
    /// without objects is an error.
    pub async fn apply(&self, file: &str, text: &str) -> Result<Vec<Applied>, ManifestError> {
        self.boxed_apply(file, text).await
    }

    fn boxed_apply<'a>(
        &'a self,
        file: &'a str,
        text: &'a str,
    ) -> BoxFuture<'a, Result<Vec<Applied>, ManifestError>> {
        Box::pin(manifest::apply_in(&self.objects, DEFAULT_NAMESPACE, file, text))
    }

    /// Applies a YAML or JSON file, in UTF-8 or UTF-16, like [`Cluster::apply`]. It may be a pipe, such as
    /// `/dev/stdin`. If it is a directory, the files in it that end in `.yaml`, `.yml` or `.json` are applied in the
    /// order of their names.
    ///
    /// # Errors
    /// The file cannot be read, or as for [`Cluster::apply`]. Files of a directory may be empty, as long as one has
    /// objects.
    pub async fn apply_file(&self, file: impl AsRef<Path>) -> Result<Vec<Applied>, Error> {
        let path = file.as_ref();
        match self.parts.seams.disk.list(path) {
            Ok(names) => self.apply_folder(path, names).await,
            Err(_) => self.apply_one(path).await,
        }
    }

    async fn apply_folder(&self, path: &Path, names: Vec<String>) -> Result<Vec<Applied>, Error> {
        let (mut applied, mut empty) = (Vec::new(), None);
        let is_manifest = |name: &String| {
            let ending = Path::new(name).extension().and_then(|ending| ending.to_str());
            matches!(ending, Some("yaml" | "yml" | "json"))
        };
        for name in names.into_iter().filter(is_manifest) {
            match self.apply_one(&path.join(name)).await {
                Ok(more) => applied.extend(more),
                Err(Error::Manifest(error)) if matches!(*error.fault, Fault::NoObjects { .. }) => {
                    empty = Some(error);
                }
                Err(Error::Manifest(mut error)) => {
                    applied.append(&mut error.applied);
                    return Err(ManifestError { applied, ..error }.into());
                }
                Err(error) => return Err(error),
            }
        }
        match empty {
            Some(error) if applied.is_empty() => Err(error.into()),
            None if applied.is_empty() => Err(Error::Io {
                path: path.to_owned(),
                source: io::Error::other("the directory has no .yaml, .yml or .json files"),
            }),
            _ => Ok(applied),
        }
    }

    async fn apply_one(&self, path: &Path) -> Result<Vec<Applied>, Error> {
        let bytes = match is_stream(path) {
            true => read_stream(path.to_owned()).await,
            false => disk::read(&*self.parts.seams.disk, path),
        };
        let bytes = bytes.map_err(|source| Error::Io { path: path.to_owned(), source })?;
        let name = path.display().to_string();
        let text = manifest::text(&name, bytes)?;
        Ok(self.apply(&name, &text).await?)
    }
}

/// Whether this is a pipe or a device, such as `/dev/stdin`, which has no length.
fn is_stream(path: &Path) -> bool {
    std::fs::metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir())
}

/// Reads to the end, or a little more than the size limit of a manifest. This can take long: the writer sets the pace.
async fn read_stream(path: PathBuf) -> io::Result<Vec<u8>> {
    let read = spawn_blocking(move || -> io::Result<Vec<u8>> {
        let (mut bytes, most) = (Vec::new(), MAX_MANIFEST_BYTES as u64 + 1);
        File::open(path)?.take(most).read_to_end(&mut bytes)?;
        Ok(bytes)
    });
    read.await.unwrap_or_else(|| Err(io::Error::other("reading panicked")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_resources::{Action, Api, Kind, KindInfo, Metadata};
    use quorate_types::{GroupKind, ObjectKey};
    use serde::{Deserialize, Serialize};
    use serde_json::{Value, json};
    use std::io::Write;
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
            let applied = cluster.apply_file(&file).await.unwrap();
            assert!(applied.iter().all(|one| one.action == Action::Created), "{applied:?}");
            let (kind, key) =
                (GroupKind::new("example.dev", "Site"), ObjectKey::namespaced("default", "home"));
            let read = cluster.objects().get(&kind, &key).await.unwrap();
            assert_eq!(read.pointer("/spec/replicas"), Some(&json!(2)), "{name}");
            let again = cluster.apply_file(&file).await.unwrap();
            assert!(again.iter().all(|one| one.action == Action::Unchanged), "{again:?}");
        }
    }

    #[tokio::test]
    async fn a_folder_is_applied_in_the_order_of_its_files() {
        let cluster = Cluster::builder().bare().start().await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        let refused = cluster.apply_file(dir.path()).await.unwrap_err().to_string();
        assert!(refused.contains("no .yaml, .yml or .json files"), "{refused}");
        write("0-later.yaml", "# nothing yet\n");
        let refused = cluster.apply_file(dir.path()).await.unwrap_err().to_string();
        assert!(refused.contains("0-later.yaml: no objects passed to apply"), "{refused}");
        let namespace =
            |name: &str| format!("apiVersion: v1\nkind: Namespace\nmetadata: {{ name: {name} }}\n");
        let map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: shop}}";
        write("1-shop.yml", &namespace("shop"));
        write("2-map.json", map);
        write("notes.txt", "apiVersion:");
        let applied = cluster.apply_file(dir.path()).await.unwrap();
        let kinds: Vec<&str> = applied.iter().map(|one| one.object.kind.as_str()).collect();
        assert_eq!(kinds, ["Namespace", "ConfigMap"]);
        write("3-bad.yaml", "kind:\u{a0}Pod\nmetadata: {}\n");
        let Err(Error::Manifest(error)) = cluster.apply_file(dir.path()).await else { panic!() };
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
        assert_eq!(cluster.apply_file(&path).await.unwrap().len(), 1);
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
    async fn a_file_may_leave_out_what_an_own_kind_has_a_default_for() {
        let default = |backup: &mut quorate_resources::Object| {
            backup.body.entry("hours").or_insert(json!(24));
        };
        let kind = KindInfo { default, ..KindInfo::of::<Backup>() };
        let cluster = Cluster::builder().kind(kind).bare().start().await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let backups = Api::<Backup>::new(cluster.objects().clone(), Some("default"));
        let json =
            r#"{"apiVersion": "example.dev/v1", "kind": "Backup", "metadata": {"name": "b"}}"#;
        let yaml = "apiVersion: example.dev/v1\nkind: Backup\nmetadata: {name: a}\n";
        for (name, text) in [("a.yaml", yaml), ("b.json", json)] {
            let file = dir.path().join(name);
            std::fs::write(&file, text).unwrap();
            cluster.apply_file(&file).await.unwrap();
            assert_eq!(backups.get(&name[..1]).await.unwrap().hours, 24, "{name}");
        }
    }
}
