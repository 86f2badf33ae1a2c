//! Protects claims and volumes while they are in use.
//!
//! Guarantees: a deleted claim exists until no pod that is bound to a node uses it, and a deleted
//! volume until no claim is bound to it. Admission sets the finalizers; objects that lack them get
//! them here.

use super::names::{CLAIM_IN_USE, VOLUME_IN_USE};
use super::users;
use crate::objects::{edit, pods};
use quorate_kinds::{PersistentVolume, PersistentVolumeClaim};
use quorate_macros::async_impl;
use quorate_reconcile::{Context, Error, Next, Reconciler, Snapshot, Watch};
use quorate_resources::{Kind, Object};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::json;

/// The controller. A key with a namespace is that of a claim, one without is that of a volume.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Protection;

#[async_impl]
impl Reconciler for Protection {
    fn name(&self) -> &'static str {
        "storageprotection"
    }

    fn watches(&self) -> Vec<Watch> {
        let claims = PersistentVolumeClaim::group_kind();
        let of_pod =
            Watch::map(GroupKind::new("", "Pod"), |snapshot, change| match change.new.as_deref() {
                None => users::touched(snapshot, change),
                Some(pod) if is_shut_down(pod) => users::claims(pod),
                Some(_) => Vec::new(),
            })
            .only_with(PersistentVolumeClaim::group_kind());
        vec![Watch::own(claims), Watch::own(PersistentVolume::group_kind()), of_pod]
    }

    async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
        let (kind, finalizer) = match key.namespace {
            Some(_) => (PersistentVolumeClaim::group_kind(), CLAIM_IN_USE),
            None => (PersistentVolume::group_kind(), VOLUME_IN_USE),
        };
        let Some(object) = cx.snapshot().object(&kind, key) else { return Ok(Next::Done) };
        let has = object.metadata.finalizers.iter().any(|name| name == finalizer);
        let mut next = (*object).clone();
        if !object.metadata.is_deleting() && !has {
            next.metadata.finalizers.push(finalizer.to_owned());
        } else if object.metadata.is_deleting() && has && !is_used(cx.snapshot(), &object) {
            next.metadata.finalizers.retain(|name| name != finalizer);
        }
        cx.commit(edit::update(&object, next).into_iter().collect()).await?;
        Ok(Next::Done)
    }
}

/// A pod without a node does not count: no agent starts a pod whose claim is being deleted. Nor
/// does the claim's owner once it is shut down: its deletion may be waiting for that of the claim.
fn is_used(snapshot: &Snapshot, object: &Object) -> bool {
    if object.metadata.namespace.is_none() {
        return object.pointer("/status/phase") == Some(&json!("Bound"));
    }
    let mut users = users::of(snapshot, object).into_iter();
    users
        .any(|pod| pods::node(&pod).is_some() && !(is_shut_down(&pod) && users::owns(&pod, object)))
}

/// Whether a pod's node has confirmed its deletion, so that only finalizers keep it.
fn is_shut_down(pod: &Object) -> bool {
    pod.metadata.is_deleting() && pod.metadata.deletion_grace_period_seconds == Some(0)
}
