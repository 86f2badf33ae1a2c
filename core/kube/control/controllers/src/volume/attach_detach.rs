//! The attach/detach controller: keeps a VolumeAttachment for each node on which a pod needs the volume of a CSI driver.
//! The driver's attacher acts on those.
//!
//! Guarantees: a volume stays attached while its node reports it as in use, however long that is silent, unless the
//! node is deleted or out of service. A volume with one writer gets no second attachment until the first is gone.

use super::{claim_at, claim_of, users};
use crate::node::is_out_of_service;
use crate::objects::field::text;
use crate::objects::{edit, field, pods};
use quorate_kinds::csi::{attachments, requires_attachment, unique_name, volumes_in_use};
use quorate_kinds::{
    CSIDriver, Node, PersistentVolume, PersistentVolumeClaim, Pod, VolumeAttachment,
};
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch,
};
use quorate_resources::{Change, Kind, Object};
use quorate_types::ObjectKey;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

/// How often a pod that waits for another node's volume is told so.
const RECHECK: Duration = Duration::from_secs(30);

/// The controller. A key has the name of a node as its namespace, and that of a PersistentVolume.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AttachDetach;

#[async_impl]
impl Reconciler for AttachDetach {
    fn name(&self) -> &'static str {
        "attachdetach"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![
            Watch::map(Pod::group_kind(), |all, change| {
                change.versions().flat_map(|pod| of_pod(all, pod)).collect()
            })
            .only_with(PersistentVolumeClaim::group_kind()),
            Watch::map(PersistentVolume::group_kind(), |all, change| {
                wanting(all, &change.key.name)
            }),
            Watch::map(PersistentVolumeClaim::group_kind(), |all, change| {
                change
                    .new
                    .iter()
                    .flat_map(|claim| wanting(all, text(claim, "/spec/volumeName")))
                    .collect()
            }),
            Watch::map(VolumeAttachment::group_kind(), |all, change| {
                let keys = change.versions().map(key_of);
                keys.flat_map(|key| wanting(all, &key.name).into_iter().chain([key])).collect()
            }),
            Watch::map(CSIDriver::group_kind(), |all, _| {
                all.objects(&PersistentVolume::group_kind())
                    .flat_map(|it| wanting(all, &it.metadata.name))
                    .collect()
            }),
            Watch::map(Node::group_kind(), released),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let (all, node) = (cx.snapshot(), key.namespace.as_deref().unwrap_or_default());
        let Some(volume) = csi_volume(all, &key.name) else { return Ok(Next::Done) };
        let driver = text(&volume, "/spec/csi/driver");
        let name = unique_name(driver, text(&volume, "/spec/csi/volumeHandle"));
        let keys = attachments(&name, node);
        let found = keys.each_ref().map(|key| all.object(&VolumeAttachment::group_kind(), key));
        let own = found.iter().flatten().find(|it| text(it, "/spec/nodeName") == node);
        let here = all.object(&Node::group_kind(), &ObjectKey::cluster(node));
        let Some(pod) = pods_of(all, &volume).find(|pod| pods::node(pod) == Some(node)) else {
            let is_free = !here.is_some_and(|node| may_write(&node, &name));
            let unused =
                own.filter(|it| is_free && key_of(it) == *key && !it.metadata.is_deleting());
            cx.commit(unused.map(edit::deletion).into_iter().collect()).await?;
            return Ok(Next::Done);
        };
        let object = all.object(&CSIDriver::group_kind(), &ObjectKey::cluster(driver));
        if own.is_some() || !object.is_some_and(|it| requires_attachment(&it)) {
            if let Some(error) =
                own.map(|it| text(it, "/status/attachError/message")).filter(|it| !it.is_empty())
            {
                let message =
                    format!("AttachVolume.Attach failed for volume {:?}: {error}", key.name);
                warn(cx, &pod, message).await;
            }
            return Ok(Next::Done);
        }
        let is_shared = is_shared(&volume);
        if !is_shared && let Some(other) = holder(all, &name, node, found[0].as_deref()) {
            let message = format!(
                "Multi-Attach error for volume {:?}: node {other} may still write to it",
                key.name
            );
            warn(cx, &pod, message).await;
            return Ok(Next::After(RECHECK));
        }
        let mut attachment = Object::new::<VolumeAttachment>(keys[usize::from(is_shared)].clone());
        let spec = json!({ "attacher": driver, "nodeName": node, "source": { "persistentVolumeName": key.name } });
        attachment.body.insert("spec".to_owned(), spec);
        cx.commit(vec![Change::Create(attachment)]).await?;
        Ok(Next::Done)
    }
}

async fn warn(cx: &Context, pod: &Arc<Object>, message: String) {
    cx.event(pod, EventType::Warning, "FailedAttachVolume", message).await;
}

fn key_of(attachment: &Object) -> ObjectKey {
    ObjectKey::namespaced(
        text(attachment, "/spec/nodeName"),
        text(attachment, "/spec/source/persistentVolumeName"),
    )
}

fn csi_volume(all: &Snapshot, name: &str) -> Option<Arc<Object>> {
    let volume = all.object(&PersistentVolume::group_kind(), &ObjectKey::cluster(name));
    volume.filter(|it| it.pointer("/spec/csi").is_some())
}

/// Whether several nodes may have the volume: it is made for many writers, or has none.
fn is_shared(volume: &Object) -> bool {
    let modes = || field::items(volume, "/spec/accessModes");
    modes().any(|mode| mode == "ReadWriteMany") || modes().all(|mode| mode == "ReadOnlyMany")
}

fn may_write(node: &Object, volume: &str) -> bool {
    volumes_in_use(node).any(|it| it == volume) && !is_out_of_service(node)
}

/// The other node that has a volume. Somebody may have deleted its attachment.
fn holder(
    all: &Snapshot,
    volume: &str,
    except: &str,
    attachment: Option<&Object>,
) -> Option<String> {
    attachment.map(|it| text(it, "/spec/nodeName").to_owned()).or_else(|| {
        let mut nodes = all.objects(&Node::group_kind()).filter(|it| it.metadata.name != except);
        Some(nodes.find(|node| may_write(node, volume))?.metadata.name.clone())
    })
}

/// The pods that need a volume.
fn pods_of(all: &Snapshot, volume: &Object) -> impl Iterator<Item = Arc<Object>> + use<> {
    let claim = claim_of(volume).and_then(|key| claim_at(all, &key));
    let claim = claim
        .filter(|it| text(it, "/spec/volumeName") == volume.metadata.name && !super::is_open(it));
    let users = claim.map(|claim| users::of(all, &claim)).unwrap_or_default().into_iter();
    // Only a finalizer keeps a pod that has no grace period left.
    users.filter(|pod| {
        !pods::is_terminal(pod) && pod.metadata.deletion_grace_period_seconds != Some(0)
    })
}

fn wanting(all: &Snapshot, volume: &str) -> Vec<ObjectKey> {
    let users = csi_volume(all, volume).into_iter().flat_map(|it| pods_of(all, &it));
    users.filter_map(|pod| Some(ObjectKey::namespaced(pods::node(&pod)?, volume))).collect()
}

fn of_pod(all: &Snapshot, pod: &Object) -> Vec<ObjectKey> {
    let key = |claim: ObjectKey| {
        let volume = csi_volume(all, text(&*claim_at(all, &claim)?, "/spec/volumeName"))?;
        Some(ObjectKey::namespaced(pods::node(pod)?, &volume.metadata.name))
    };
    users::claims(pod).into_iter().filter_map(key).collect()
}

/// The attachments of the volumes that a node no longer holds.
fn released(all: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let held = change.old.iter().flat_map(|node| volumes_in_use(node));
    let freed =
        held.filter(|volume| !change.new.as_ref().is_some_and(|node| may_write(node, volume)));
    let keys = freed.flat_map(|volume| attachments(volume, &change.key.name));
    keys.filter_map(|key| Some(key_of(&*all.object(&VolumeAttachment::group_kind(), &key)?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::OUT_OF_SERVICE;
    use crate::testing::{World, object, pod_with_claim, volume_claim, with_spec};
    use serde_json::Value;

    fn attached(all: &Snapshot) -> Vec<String> {
        all.objects(&VolumeAttachment::group_kind())
            .map(|it| text(&it, "/spec/nodeName").to_owned())
            .collect()
    }

    async fn start(mode: &str) -> (World, quorate_reconcile::Running) {
        let world = World::with_nodes(&["a", "b"]).await;
        let (modes, metadata) = (json!([mode]), json!({ "name": "disk.example.com" }));
        let driver = json!({ "apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": metadata, "spec": {} });
        let volume = json!({ "apiVersion": "v1", "kind": "PersistentVolume", "metadata": { "name": "disk" }, "spec": {
            "accessModes": modes, "capacity": { "storage": "1Gi" },
            "csi": { "driver": "disk.example.com", "volumeHandle": "7" } } });
        let claim = with_spec(
            volume_claim("data", "1Gi"),
            &json!({ "accessModes": modes, "volumeName": "disk" }),
        );
        for one in [object(driver), object(volume), claim, user("a")] {
            world.create(one).await;
        }
        let running = world.start(vec![Arc::new(super::super::Volumes), Arc::new(AttachDetach)]);
        (world, running)
    }

    fn user(node: &str) -> Object {
        with_spec(pod_with_claim(node, "data"), &json!({ "nodeName": node }))
    }

    async fn report(world: &World, volumes: Value) {
        // Then it falls silent: a node that is ready is never out of service.
        let silent = json!([{ "type": "Ready", "status": "Unknown" }]);
        world.set_node_status("a", json!({ "volumesInUse": volumes, "conditions": silent })).await;
    }

    #[tokio::test]
    async fn a_volume_moves_only_once_its_node_cannot_write() {
        for end in ["unmounted", "out of service", "deleted"] {
            let (world, _running) = start("ReadWriteOnce").await;
            world.wait("it is attached", |all| attached(all) == ["a"]).await;
            report(&world, json!([unique_name("disk.example.com", "7")])).await;
            world.confirm_end("a").await;
            world.create(user("b")).await;
            world.event("FailedAttachVolume").await;
            world.clock.advance(Duration::from_secs(3600));
            assert_eq!(attached(&world.settled().await), ["a"]);
            let taints = json!([{ "key": OUT_OF_SERVICE, "effect": "NoExecute" }]);
            match end {
                "unmounted" => report(&world, json!([])).await,
                "deleted" => world.delete("Node", None, "a").await,
                _ => world.set_taints("a", taints).await,
            }
            world.wait(end, |all| attached(all) == ["b"]).await;
        }
    }

    #[tokio::test]
    async fn a_volume_for_many_writers_is_attached_to_each_node() {
        let (world, _running) = start("ReadWriteMany").await;
        world.create(user("b")).await;
        world.wait("both have it", |all| attached(all).len() == 2).await;
        world.confirm_end("a").await;
        world.wait("one is left", |all| attached(all) == ["b"]).await;
    }
}
