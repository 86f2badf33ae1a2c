//! The persistent volume controllers.
//!
//! [`Volumes`] binds claims to volumes, [`Protection`] keeps both while they are in use,
//! [`local`] provisions volumes on the nodes, and [`EphemeralVolumes`] creates claims for pods.
//!
//! Guarantees: a claim gets the smallest free volume that satisfies it, and both get their
//! references to each other in the same transaction. A claim whose class has `volumeBindingMode:
//! WaitForFirstConsumer` is left to the scheduler, which knows where its pod can access a volume:
//! it binds the claim itself, or selects a node on which a provisioner then creates a volume. A
//! volume whose claim is deleted becomes `Released` and is not bound again until its claim
//! reference is removed.

mod admission;
mod attach_detach;
mod binding;
mod class;
mod ephemeral;
mod fit;
mod local;
mod names;
mod phase;
mod protection;
mod status;
mod users;

pub use admission::{
    DefaultStorageClass, PersistentVolumeClaimResize, StorageObjectInUseProtection,
};
pub(crate) use attach_detach::AttachDetach;
pub(crate) use ephemeral::EphemeralVolumes;
pub(crate) use local::{LocalClass, LocalProvisioner};
pub(crate) use protection::Protection;

use crate::objects::edit;
use binding::{Step, UnboundEvent};
use names::{BIND_COMPLETED, BOUND_BY_CONTROLLER};
use phase::Phase;
use quorate_kinds::{
    PersistentVolume, PersistentVolumeClaim, StorageClass, is_volume_reserved, storage_class,
};
use quorate_macros::async_impl;
use quorate_reconcile::{
    CacheChange, Context, Error, EventType, Next, Reconciler, Snapshot, Watch, index,
};
use quorate_resources::{Change, Kind, Object, Typed};
use quorate_types::{GroupKind, ObjectKey};
use serde_json::{Value, json};
use std::sync::Arc;

/// The controller that binds claims. A key with a namespace is that of a claim, one without is that
/// of a volume.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Volumes;

#[async_impl]
impl Reconciler for Volumes {
    fn name(&self) -> &'static str {
        "persistentvolume"
    }

    fn watches(&self) -> Vec<Watch> {
        vec![
            Watch::own(PersistentVolumeClaim::group_kind()),
            Watch::own(PersistentVolume::group_kind()),
            Watch::map(PersistentVolume::group_kind(), waiting),
            Watch::map(PersistentVolumeClaim::group_kind(), left),
            // A new class may be one that claims are waiting for, or the default.
            Watch::map(StorageClass::group_kind(), |snapshot, change| {
                ["", change.key.name.as_str()]
                    .iter()
                    .flat_map(|class| open(snapshot, class))
                    .collect()
            }),
            Watch::map(GroupKind::new("", "Pod"), |snapshot, change| {
                let mut claims = users::touched(snapshot, change);
                claims.retain(|key| claim_at(snapshot, key).is_some_and(|claim| is_open(&claim)));
                claims
            })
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

/// Binds a claim, or updates its status.
async fn claim(cx: &Context, key: &ObjectKey) -> Result<(), Error> {
    let Some(claim) = cx.snapshot().get::<PersistentVolumeClaim>(key) else { return Ok(()) };
    if claim.object.metadata.is_deleting() {
        return Ok(());
    }
    match binding::next(cx.snapshot(), &claim) {
        Step::Bind(volume) => {
            let changes = bind(&claim, &volume);
            if !changes.is_empty() {
                // These writes trigger the next call, which updates the status.
                return cx.commit(changes).await.map(drop);
            }
            let status = status::bound(&claim.object, &volume.object);
            cx.commit(edit::status(&claim.object, status).into_iter().collect()).await.map(drop)
        }
        Step::Edit(next) => {
            let change = edit::update(&claim.object, *next);
            cx.commit(change.into_iter().collect()).await.map(drop)
        }
        Step::Pending(notice) => unbound(cx, &claim, "Pending", notice).await,
        Step::Lost(notice) => unbound(cx, &claim, "Lost", Some(notice)).await,
    }
}

async fn unbound(
    cx: &Context,
    claim: &Typed<PersistentVolumeClaim>,
    phase: &str,
    notice: Option<UnboundEvent>,
) -> Result<(), Error> {
    let shown = edit::status(&claim.object, status::in_phase(&claim.object, phase));
    cx.commit(shown.into_iter().collect()).await?;
    if let Some(UnboundEvent { kind, reason, message }) = notice {
        cx.event(&claim.object, kind, reason, message).await;
    }
    Ok(())
}

/// The writes that make claim and volume refer to each other; empty if they already do.
fn bind(claim: &Typed<PersistentVolumeClaim>, volume: &Typed<PersistentVolume>) -> Vec<Change> {
    let metadata = &claim.object.metadata;
    let yes = || "yes".to_owned();
    let mut given = (*volume.object).clone();
    if !is_volume_reserved(volume) {
        given.metadata.annotations.insert(BOUND_BY_CONTROLLER.to_owned(), yes());
    }
    if given.pointer("/spec/claimRef/uid") != Some(&json!(metadata.uid)) {
        edit::set_field(&mut given, &["spec", "claimRef"], reference(&claim.object));
    }
    let mut taken = (*claim.object).clone();
    if taken.pointer("/spec/volumeName").and_then(Value::as_str).is_none_or(str::is_empty) {
        taken.metadata.annotations.insert(BOUND_BY_CONTROLLER.to_owned(), yes());
    }
    edit::set_field(&mut taken, &["spec", "volumeName"], json!(volume.object.metadata.name));
    taken.metadata.annotations.insert(BIND_COMPLETED.to_owned(), yes());
    let changes = [edit::update(&volume.object, given), edit::update(&claim.object, taken)];
    changes.into_iter().flatten().collect()
}

/// The reference of a volume to a claim.
fn reference(claim: &Object) -> Value {
    let metadata = &claim.metadata;
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "name": metadata.name,
        "namespace": metadata.namespace, "uid": metadata.uid,
    })
}

/// Updates the phase of a volume.
async fn volume(cx: &Context, key: &ObjectKey) -> Result<(), Error> {
    let Some(volume) = cx.snapshot().object(&PersistentVolume::group_kind(), key) else {
        return Ok(());
    };
    let claim = claim_of(&volume).and_then(|key| claim_at(cx.snapshot(), &key));
    let phase = phase::of(&volume, claim.as_deref());
    if phase == Phase::Unwanted {
        let change = edit::update(&volume, phase::unbound(&volume));
        return cx.commit(change.into_iter().collect()).await.map(drop);
    }
    let Some(text) = phase.text() else { return Ok(()) };
    if volume.pointer("/status/phase").is_some_and(|shown| shown == text) {
        return Ok(());
    }
    let now = quorate_resources::timestamp::format(cx.clock().wall());
    let status = json!({ "phase": text, "lastPhaseTransitionTime": now });
    let Some(shown) = edit::status(&volume, status) else { return Ok(()) };
    cx.commit(vec![shown]).await?;
    if phase == Phase::Failed {
        let policy = phase::policy(&volume);
        let message = format!(
            "cannot apply reclaim policy {policy} to a manually created volume: back up or delete its \
             data, then delete the PersistentVolume"
        );
        let reason = if policy == "Recycle" { "VolumeFailedRecycle" } else { "VolumeFailedDelete" };
        cx.event(&volume, EventType::Warning, reason, message).await;
    }
    Ok(())
}

fn claim_at(snapshot: &Snapshot, key: &ObjectKey) -> Option<Arc<Object>> {
    snapshot.object(&PersistentVolumeClaim::group_kind(), key)
}

/// The claim that a volume refers to.
fn claim_of(volume: &Object) -> Option<ObjectKey> {
    let text = |name: &str| volume.pointer(&format!("/spec/claimRef/{name}"))?.as_str();
    Some(ObjectKey::namespaced(text("namespace")?, text("name")?))
}

fn is_open(claim: &Object) -> bool {
    claim.pointer("/status/phase") != Some(&json!("Bound"))
}

/// The claims of a class that have no volume and name none.
fn open(snapshot: &Snapshot, class: &str) -> Vec<ObjectKey> {
    let claims = snapshot.objects_by(index::OPEN_CLAIM, &index::class_key(class));
    claims.iter().map(|claim| claim.key()).collect()
}

/// The claims that may be bound after a volume has changed: the one that it refers to, those that
/// name it, and if it is free, all claims of its class without a volume.
fn waiting(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let mut claims: Vec<ObjectKey> = change.versions().filter_map(claim_of).collect();
    let naming = snapshot.objects_by(index::OPEN_CLAIM, &index::volume_key(&change.key.name));
    claims.extend(naming.iter().map(|claim| claim.key()));
    let free = change.new.as_deref().filter(|volume| claim_of(volume).is_none());
    let class = free.map(|volume| storage_class(volume).unwrap_or_default());
    claims.extend(class.into_iter().flat_map(|class| open(snapshot, class)));
    claims
}

/// The volumes that a claim named before and after a change, if they differ. A claim that is
/// deleted before it was bound may leave a volume behind that was made for it.
fn left(snapshot: &Snapshot, change: &CacheChange) -> Vec<ObjectKey> {
    let name = |claim: &Option<Arc<Object>>| {
        let name = claim.as_deref()?.pointer("/spec/volumeName")?.as_str()?;
        (!name.is_empty()).then(|| name.to_owned())
    };
    match (name(&change.old), name(&change.new)) {
        (None, None) if change.new.is_none() => {
            let namespace = change.key.namespace.as_deref().unwrap_or_default();
            let its = index::claim_key(namespace, &change.key.name);
            snapshot.objects_by(index::VOLUME, &its).iter().map(|volume| volume.key()).collect()
        }
        (old, new) if old == new => Vec::new(),
        (old, new) => old.into_iter().chain(new).map(ObjectKey::cluster).collect(),
    }
}

#[cfg(test)]
mod tests;
