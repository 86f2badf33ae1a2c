//! The objects behind the DNS names, kept in a file. An agent that starts while
//! no server answers serves the names from it, so that its pods keep finding their Services.

use crate::context::NodeContext;
use crate::dns::Zone;
use quorate_executor::record;
use quorate_reconcile::{Cache, Snapshot};
use quorate_resources::{Metadata, Object};
use quorate_seams::{Disk, disk, spawn_blocking};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The file in the agent's directory.
const FILE: &str = "dns-names.json";
/// The least time between two writes.
const PAUSE: Duration = Duration::from_secs(10);

/// The names that an earlier agent knew last, if they can be read.
pub(super) async fn load(node: &NodeContext) -> Option<Zone> {
    let (disk, path) = (Arc::clone(&node.seams.disk), node.options.dir.join(FILE));
    let load = move || match read(&*disk, &path) {
        Ok(zone) => Some(zone),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => {
            tracing::warn!(file = %path.display(), %error, "cannot read the last known DNS names, pods cannot resolve Services until a server answers");
            None
        }
    };
    spawn_blocking(load).await?
}

/// Keeps the file up to date until the future is dropped.
pub(crate) async fn keep(node: &NodeContext) {
    let (cache, mut has_failed) = (node.cache.wait_for_sync().await, false);
    loop {
        let (snapshot, changes) = cache.subscribe();
        let mut changes =
            changes.only_if(|change| Zone::depends_on_object(&change.kind, &change.key));
        let (disk, path) = (Arc::clone(&node.seams.disk), node.options.dir.join(FILE));
        let written = spawn_blocking(move || write(&*disk, &path, &snapshot)).await;
        let error = written.and_then(Result::err);
        if let Some(error) = error.as_ref().filter(|_| !has_failed) {
            tracing::warn!(file = FILE, %error, "cannot save the DNS names, trying again");
        }
        has_failed = error.is_some();
        let not_before = node.seams.clock.now() + PAUSE;
        if !has_failed && changes.next().await.is_none() {
            return;
        }
        drop(changes);
        node.seams.clock.sleep_until(not_before).await;
    }
}

fn read(disk: &dyn Disk, path: &Path) -> io::Result<Zone> {
    let objects: Vec<Object> = record::decode(&disk::read(disk, path)?)?;
    Ok(Zone::read(&Cache::builder().synced(Arc::default(), objects).0.snapshot()))
}

fn write(disk: &dyn Disk, path: &Path, snapshot: &Snapshot) -> io::Result<()> {
    let objects = snapshot.kinds().flat_map(|kind| {
        snapshot.objects(kind).filter(move |object| Zone::depends_on_object(kind, &object.key()))
    });
    let objects: Vec<Object> = objects.map(|object| reduced(&object)).collect();
    disk::replace(disk, path, &record::encode(&objects)?)
}

/// An object without the metadata that names do not depend on.
fn reduced(object: &Object) -> Object {
    let Metadata { name, namespace, labels, .. } = object.metadata.clone();
    Object {
        metadata: Metadata { name, namespace, labels, ..Metadata::default() },
        ..object.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_seams::OsDisk;
    use serde_json::json;

    #[test]
    fn the_checkpoint_round_trips_and_detects_damage() {
        let objects = [
            json!({"apiVersion": "v1", "kind": "Service", "spec": {"clusterIP": "10.0.0.7"},
                "metadata": {"name": "web", "namespace": "shop"}}),
            json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
                "endpoints": [{"addresses": ["10.1.0.6"], "hostname": "db-1"}],
                "metadata": {"name": "db-a", "namespace": "shop", "labels": {"kubernetes.io/service-name": "db"}}}),
            json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"a.override": "hosts { 192.0.2.9 git }"},
                "metadata": {"name": "coredns-custom", "namespace": "kube-system"}}),
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings", "namespace": "shop"}}),
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "keys", "namespace": "shop"}}),
        ];
        let objects = objects.map(|object| Object::from_value(object).unwrap());
        let known = Cache::builder().synced(quorate_kinds::registry().into(), objects).0.snapshot();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE);
        write(&OsDisk, &path, &known).unwrap();
        assert_ne!(Zone::read(&known), Zone::default());
        assert_eq!(read(&OsDisk, &path).unwrap(), Zone::read(&known));
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(!text.contains("Secret") && !text.contains("settings"), "{text}");
        std::fs::write(&path, text.replace("10.0.0.7", "10.0.0.6")).unwrap();
        assert_eq!(read(&OsDisk, &path).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
