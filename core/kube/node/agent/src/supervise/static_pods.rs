//! Static pods: the node runs the pods from the manifests in a directory, with or without a control
//! plane.
//!
//! The agent creates a mirror pod for each of them, which shows its status in the API. Changes to a
//! mirror pod do not affect the static pod, and a deleted mirror pod is created again.
//!
//! Invariants: a static pod is identified by its manifest. A changed manifest defines a new pod,
//! which starts after the old one has terminated. A manifest that becomes unreadable changes
//! nothing.

use super::Message;
use crate::base::control_plane::if_found;
use crate::context::NodeContext;
use crate::lifecycle::status_manager::MIRROR;
use quorate_reconcile::{Snapshot, index};
use quorate_resources::{DeleteOptions, Error, Object, manifest};
use quorate_seams::spawn_blocking;
use quorate_types::{ContextError, GroupKind, Uid, fnv};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Time between two reads of the directory.
const PERIOD: Duration = Duration::from_secs(5);
/// Kubernetes' annotations for the source of a pod and the hash of its manifest.
const SOURCE: &str = "kubernetes.io/config.source";
const HASH: &str = "kubernetes.io/config.hash";

/// The static pods, by uid.
pub(super) type StaticPods = BTreeMap<Uid, Arc<Object>>;

/// The pods of each manifest, as of the last time that it could be read.
#[derive(Clone, Debug, Default)]
pub(super) struct Manifests(BTreeMap<PathBuf, Vec<(Uid, Arc<Object>)>>);

impl Manifests {
    /// The pods that the directory currently defines. A missing directory defines none. `None` if
    /// the directory cannot be read.
    pub(super) async fn read(&mut self, node: &NodeContext) -> Option<StaticPods> {
        let Some(dir) = node.options.manifests.clone() else { return Some(StaticPods::new()) };
        let (before, name) = (self.clone(), node.options.node_name.clone());
        let found = spawn_blocking(move || match std::fs::read_dir(&dir) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(dir = %dir.display(), %error, "cannot read the manifests of static pods, which keep running");
                None
            }
            _ => Some(before.read_dir(&dir, &name)),
        });
        *self = found.await.flatten()?;
        Some(self.pods())
    }

    /// Follows the directory and keeps the mirror pods up to date.
    pub(super) async fn follow(mut self, node: Arc<NodeContext>, to: mpsc::Sender<Message>) {
        if node.options.manifests.is_none() {
            return;
        }
        loop {
            node.seams.clock.sleep(PERIOD).await;
            let Some(pods) = self.read(&node).await else { continue };
            // This comes before the mirror pods, because static pods must not wait for the control
            // plane.
            if to.send(Message::StaticPods(pods.clone())).await.is_err() {
                return;
            }
            match sync_mirrors(&node, &pods).await {
                Ok(()) => {}
                Err(Error::Store(error)) => {
                    tracing::debug!(%error, "cannot update mirror pods: the API is not available");
                }
                Err(error) => tracing::warn!(%error, "cannot update mirror pods"),
            }
        }
    }

    fn pods(&self) -> StaticPods {
        self.0.values().flatten().cloned().collect()
    }

    /// Reads all manifests again. If a manifest contains an error, its previous pods stay; if there
    /// are none, its valid pods are used.
    fn read_dir(&self, dir: &Path, node: &str) -> Self {
        let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
        let ending = |path: &Path| path.extension()?.to_str().map(str::to_owned);
        let known =
            |path: &PathBuf| matches!(ending(path).as_deref(), Some("yaml" | "yml" | "json"));
        let paths = entries.map(|entry| entry.path()).filter(known);
        let pods = |path: PathBuf| {
            let (pods, mistakes) = pods(&path, node);
            for mistake in &mistakes {
                tracing::warn!(file = %path.display(), mistake = mistake.message(), "invalid manifest of a static pod");
            }
            let before = self.0.get(&path).filter(|_| !mistakes.is_empty());
            let pods = before.cloned().unwrap_or(pods);
            (path, pods)
        };
        Self(paths.map(pods).collect())
    }
}

/// The pods in a file, and its errors.
fn pods(path: &Path, node: &str) -> (Vec<(Uid, Arc<Object>)>, Vec<ContextError>) {
    let name = path.display().to_string();
    let bytes = std::fs::read(path).map_err(ContextError::wrap);
    // The text is read like any manifest that is applied, so that all encodings of editors work.
    let text = bytes.and_then(|bytes| manifest::text(&name, bytes).map_err(ContextError::wrap));
    let text = match text {
        Ok(text) => text,
        Err(mistake) => return (Vec::new(), vec![mistake]),
    };
    let (mut pods, mut mistakes) = (Vec::new(), Vec::new());
    for document in manifest::parse(&name, &text) {
        match document.map_err(ContextError::wrap).and_then(|it| pod(it.object, node)) {
            Ok(pod) => pods.push(pod),
            Err(mistake) => mistakes.push(mistake),
        }
    }
    (pods, mistakes)
}

/// The static pod that a manifest defines on this node.
fn pod(mut object: Object, node: &str) -> Result<(Uid, Arc<Object>), ContextError> {
    if object.kind != "Pod" || object.api_version != "v1" {
        return Err(format!("{} of {} is not a v1 Pod", object.kind, object.api_version).into());
    }
    let text = serde_json::to_string(&object).map_err(ContextError::wrap)?;
    let uid = Uid::from_random(fnv::hash128(format!("{node}\n{text}").bytes()));
    let spec = object.body.get_mut("spec").and_then(Value::as_object_mut).ok_or("has no spec")?;
    spec.insert("nodeName".to_owned(), node.into());
    // A manifest that `kubectl get` has printed has the status of another pod.
    object.body.remove("status");
    let metadata = &mut object.metadata;
    metadata.name = format!("{}-{node}", metadata.name);
    metadata.namespace.get_or_insert_with(|| "default".to_owned());
    metadata.uid = Some(uid.clone());
    metadata.annotations.insert(SOURCE.to_owned(), "file".to_owned());
    metadata.annotations.insert(HASH.to_owned(), uid.to_string());
    Ok((uid, Arc::new(object)))
}

/// Creates missing mirror pods and deletes those without a static pod.
async fn sync_mirrors(node: &NodeContext, pods: &StaticPods) -> Result<(), Error> {
    let kind = GroupKind::new("", "Pod");
    let mirrors = node.cache.snapshot().map(|all| mirrors(&all, &node.options.node_name));
    let Some(mirrors) = mirrors else { return Ok(()) };
    for mirror in mirrors.values().filter(|mirror| {
        mirror.metadata.is_deleting() || mirrored(mirror).is_none_or(|uid| !pods.contains_key(&uid))
    }) {
        let options = DeleteOptions {
            grace_seconds: Some(0),
            uid: mirror.metadata.uid.clone(),
            ..DeleteOptions::default()
        };
        if_found(node.objects.delete(&kind, &mirror.key(), options).await)?;
    }
    for (uid, pod) in pods.iter().filter(|(uid, _)| !mirrors.contains_key(*uid)) {
        let mut mirror = Object::clone(pod);
        mirror.metadata.uid = None;
        mirror.metadata.annotations.insert(MIRROR.to_owned(), uid.to_string());
        match node.objects.create(mirror).await {
            Err(error) if !error.is_already_exists() => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// The mirror pods of a node, by the uid of their static pod.
fn mirrors(snapshot: &Snapshot, node: &str) -> BTreeMap<Uid, Arc<Object>> {
    let pods = snapshot.objects_by(index::NODE, node).into_iter();
    pods.filter_map(|pod| Some((mirrored(&pod)?, pod))).collect()
}

/// The uid of the static pod that a mirror pod represents; `None` for other pods.
pub(super) fn mirrored(pod: &Object) -> Option<Uid> {
    pod.metadata.annotations.get(MIRROR).map(Uid::from_stored)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifests_are_pods_of_the_node_and_known_by_their_content() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        let pod =
            "apiVersion: v1\nkind: Pod\nmetadata: {name: web}\nspec: {containers: [{name: a}]}\n";
        write("web.yaml", pod);
        write("notes.txt", pod);
        write("service.yaml", "apiVersion: v1\nkind: Service\nmetadata: {name: web}\n");
        write("broken.yml", "{");
        let none = Manifests::default();
        let read = |node: &str| none.read_dir(dir.path(), node).pods();
        let pods = read("node-1");
        let (uid, object) = pods.first_key_value().unwrap();
        assert_eq!((pods.len(), object.key().to_string()), (1, "default/web-node-1".to_owned()));
        assert_eq!(read("node-1").keys().next(), Some(uid));
        assert_ne!(read("node-2").keys().next(), Some(uid));
        write("web.yaml", &pod.replace("name: a", "name: b"));
        assert_ne!(read("node-1").keys().next(), Some(uid));
        write("web.yaml", &format!("{pod}status: {{phase: Failed}}\n"));
        assert_eq!(read("node-1").values().next().unwrap().pointer("/status"), None);
        assert!(none.read_dir(&dir.path().join("none"), "node-1").pods().is_empty());
    }

    #[test]
    fn a_manifest_of_any_editor_is_the_same_pod() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("web.yaml");
        let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: web}\nspec:\n  containers:\n  - name: a\n    \
                   args:\n    - |\n      first\n      second\n";
        let read = |bytes: &[u8]| {
            std::fs::write(&file, bytes).unwrap();
            Manifests::default().read_dir(dir.path(), "node").pods()
        };
        let clean = read(pod.as_bytes());
        assert_eq!(clean.len(), 1);
        let windows = format!("\u{feff}{}", pod.replace('\n', "\r\n"));
        let units = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            windows.encode_utf16().flat_map(unit).collect()
        };
        for bytes in
            [windows.clone().into_bytes(), units(u16::to_le_bytes), units(u16::to_be_bytes)]
        {
            assert_eq!(read(&bytes), clean);
        }
    }

    #[test]
    fn an_invalid_manifest_changes_nothing_and_a_removed_one_ends_its_pods() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("web.yaml");
        let pod = |name: &str| {
            let spec = "spec: {containers: [{name: a}]}";
            format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\n{spec}\n")
        };
        std::fs::write(&file, format!("{}---\n{}", pod("a"), pod("b"))).unwrap();
        let before = Manifests::default().read_dir(dir.path(), "node");
        assert_eq!(before.pods().len(), 2);
        // Incomplete, as an editor may leave it for a moment.
        std::fs::write(&file, format!("{}---\napiVersion: {{", pod("a"))).unwrap();
        assert_eq!(before.read_dir(dir.path(), "node").pods(), before.pods());
        assert_eq!(Manifests::default().read_dir(dir.path(), "node").pods().len(), 1);
        std::fs::remove_file(&file).unwrap();
        assert!(before.read_dir(dir.path(), "node").pods().is_empty());
    }
}
