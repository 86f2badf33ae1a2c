//! The local provisioner: creates volumes that are directories on a node.
//!
//! Guarantees: a volume is created only for a claim whose class names this provisioner and whose
//! node is selected, and is accessible from that node only. When the claim is gone and the reclaim
//! policy is `Delete`, the volume's object exists until the node has removed the directory; if the
//! node itself is gone, so is its disk. The node's agent creates the directory when the first pod
//! mounts it, and never again: the volume is marked once a container has run with it.

mod class;
mod used;
mod volume;

pub(crate) use class::LocalClass;
pub(super) use volume::PROVISIONER_NAME;

use super::names::{ON_NODE, PROVISIONED_BY, PROVISIONER, SELECTED_NODE};
use super::{class as classes, fit, phase};
use crate::objects::{edit, nodes};
use quorate_kinds::{
    Node, PersistentVolume, PersistentVolumeClaim, claimed_storage, is_volume_free_for,
    volume_capacity,
};
use quorate_macros::async_impl;
use quorate_reconcile::EventType::{Normal, Warning};
use quorate_reconcile::{CacheChange, Context, Error, Next, Reconciler, Snapshot, Watch, index};
use quorate_resources::{Change, Kind, Object, Typed};
use quorate_types::{ContextError, GroupKind, ObjectKey};
use serde_json::{Value, json};
use std::sync::Arc;
use volume::HOSTNAME;

/// The provisioner. A key with a namespace is that of a claim, one without is that of a volume.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LocalProvisioner;

#[async_impl]
impl Reconciler for LocalProvisioner {
    fn name(&self) -> &'static str {
        "localprovisioner"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![
            Watch::own(PersistentVolumeClaim::group_kind()),
            Watch::own(PersistentVolume::group_kind()),
            Watch::map(nodes::kind(), abandoned),
            Watch::map(GroupKind::new("", "Pod"), used::started)
                .only_with(PersistentVolumeClaim::group_kind()),
        ]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        match key.namespace {
            Some(_) => claim(cx, key).await?,
            None => volume(cx, key).await?,
        }
        Ok(Next::Done)
    }
}

fn is_ours(volume: &Object) -> bool {
    volume.metadata.annotations.get(PROVISIONED_BY).is_some_and(|name| name == PROVISIONER_NAME)
}

/// Creates the volume of a claim, or enlarges it.
async fn claim(cx: &Context, key: &ObjectKey) -> Result<(), Error> {
    let Some(claim) = cx.snapshot().get::<PersistentVolumeClaim>(key) else { return Ok(()) };
    if claim.object.metadata.is_deleting() {
        return Ok(());
    }
    let bound_to = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_deref());
    if let Some(name) = bound_to.filter(|name| !name.is_empty()) {
        return grow(cx, &claim, name).await;
    }
    let asked = claim.object.metadata.annotations.get(PROVISIONER);
    if asked.is_none_or(|name| name != PROVISIONER_NAME) {
        return Ok(());
    }
    match provision(cx.snapshot(), &claim) {
        Ok(Some(volume)) => {
            let name = volume.metadata.name.clone();
            cx.commit(vec![Change::Create(volume)]).await?;
            let message = format!("Successfully provisioned volume {name}");
            cx.event(&claim.object, Normal, "ProvisioningSucceeded", message).await;
        }
        Ok(None) => {}
        Err(reason) => {
            cx.event(&claim.object, Warning, "ProvisioningFailed", reason.to_string()).await;
            cx.commit(reselected(cx.snapshot(), &claim.object)).await?;
        }
    }
    Ok(())
}

/// The volume to create; `None` if it exists or no node is selected yet.
fn provision(
    snapshot: &Snapshot,
    claim: &Typed<PersistentVolumeClaim>,
) -> Result<Option<Object>, ContextError> {
    let Some(class) = classes::of(snapshot, &claim.object) else { return Ok(None) };
    let Some(name) = claim.object.metadata.annotations.get(SELECTED_NODE) else {
        return match classes::waits(&class) {
            true => Ok(None),
            false => Err("local volumes are provisioned on the node of their first pod: the \
                          storage class must have volumeBindingMode: WaitForFirstConsumer"
                .into()),
        };
    };
    let node = snapshot.get::<Node>(&ObjectKey::cluster(name.as_str()));
    let node = node.ok_or_else(|| format!("node {name:?} does not exist"))?;
    let volume = volume::make(claim, &class, &node)?;
    let exists = snapshot.object(&PersistentVolume::group_kind(), &volume.key()).is_some();
    Ok((!exists).then_some(volume))
}

/// Returns a claim whose node is gone to the scheduler, which selects another node.
fn reselected(snapshot: &Snapshot, claim: &Arc<Object>) -> Vec<Change> {
    let node = claim.metadata.annotations.get(SELECTED_NODE).map(ObjectKey::cluster);
    if node.is_none_or(|node| snapshot.object(&nodes::kind(), &node).is_some()) {
        return Vec::new();
    }
    let deselect = |claim: &mut Object| drop(claim.metadata.annotations.remove(SELECTED_NODE));
    edit::update_with(claim, deselect).into_iter().collect()
}

/// Enlarges a volume. A directory has no size of its own, so only the objects have to change.
async fn grow(cx: &Context, claim: &Typed<PersistentVolumeClaim>, name: &str) -> Result<(), Error> {
    let key = ObjectKey::cluster(name);
    let Some(volume) = cx.snapshot().get::<PersistentVolume>(&key) else { return Ok(()) };
    let may = classes::of(cx.snapshot(), &claim.object)
        .is_some_and(|class| classes::grows(&class.object));
    let ours = is_ours(&volume.object) && is_volume_free_for(claim, &volume);
    if !ours || !may || claimed_storage(claim) <= volume_capacity(&volume) {
        return Ok(());
    }
    let mut next = (*volume.object).clone();
    let size = claim.object.pointer("/spec/resources/requests/storage").cloned();
    edit::set_field(&mut next, &["spec", "capacity", "storage"], size.unwrap_or(Value::Null));
    cx.commit(edit::update(&volume.object, next).into_iter().collect()).await?;
    cx.event(&claim.object, Normal, "VolumeResizeSuccessful", "Resize volume succeeded").await;
    Ok(())
}

/// Deletes a volume that is no longer needed, or marks it as used.
async fn volume(cx: &Context, key: &ObjectKey) -> Result<(), Error> {
    let found = cx.snapshot().get::<PersistentVolume>(key);
    let Some(volume) = found.filter(|volume| is_ours(&volume.object)) else { return Ok(()) };
    let object = &volume.object;
    let change = if object.metadata.is_deleting() {
        // The node's agent would remove the directory, but the node is gone.
        let gone = !has_node(cx.snapshot(), &volume);
        let stays = |name: &String| !(gone && name == ON_NODE);
        edit::update_with(object, |it| it.metadata.finalizers.retain(stays))
    } else {
        let released = object.pointer("/status/phase") == Some(&json!("Released"));
        match released && phase::policy(object) == "Delete" {
            true => Some(edit::deletion(object)),
            false => used::mark(cx.snapshot(), object),
        }
    };
    cx.commit(change.into_iter().collect()).await.map(drop)
}

/// Whether the volume is accessible from any node. Usually a node's name is its hostname, so one
/// lookup is enough.
fn has_node(snapshot: &Snapshot, volume: &Typed<PersistentVolume>) -> bool {
    let reaches = |node: Typed<Node>| fit::is_reachable(volume, &node);
    let named = index::host_of_volume(&volume.object);
    let named = named.and_then(|name| snapshot.get::<Node>(&ObjectKey::cluster(name)));
    named.is_some_and(reaches) || snapshot.list::<Node>().any(reaches)
}

/// The volumes whose deletion waits for a node that was deleted.
fn abandoned(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let Some(node) = change.old.as_deref().filter(|_| change.new.is_none()) else {
        return Vec::new();
    };
    let (name, hostname) = (&node.metadata.name, node.metadata.labels.get(HOSTNAME));
    let names = std::iter::once(name).chain(hostname.filter(|hostname| *hostname != name));
    let volumes = names.flat_map(|name| snapshot.objects_by(index::VOLUME_HOST, name));
    let waiting = volumes.filter(|volume| volume.metadata.is_deleting() && is_ours(volume));
    waiting.map(|volume| volume.key()).collect()
}

#[cfg(test)]
mod tests;
