//! Decides the next step for a claim. Pure.

use super::names::{BETA_PROVISIONER, BIND_COMPLETED, PROVISIONER, SELECTED_NODE};
use super::{class, fit, users};
use crate::admission::default_class;
use crate::objects::{edit, pods};
use quorate_kinds::{
    Node, PersistentVolume, PersistentVolumeClaim, StorageClass, is_volume_free_for,
    is_volume_reserved, storage_class, volume_mismatch,
};
use quorate_reconcile::{EventType, Snapshot};
use quorate_resources::{Kind, Object, Typed};
use quorate_types::ObjectKey;
use serde_json::json;
use std::sync::Arc;

/// The next step for a claim.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// Bind the claim to the volume: both get a reference to each other.
    Bind(Typed<PersistentVolume>),
    /// Change the claim; the next step follows from that.
    Edit(Box<Object>),
    /// Wait.
    Pending(Option<UnboundEvent>),
    /// The claim has lost its volume.
    Lost(UnboundEvent),
}

/// An event that says why a claim is not bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UnboundEvent {
    pub(super) kind: EventType,
    pub(super) reason: &'static str,
    pub(super) message: String,
}

impl UnboundEvent {
    pub(super) fn normal(reason: &'static str, message: impl Into<String>) -> Self {
        Self { kind: EventType::Normal, reason, message: message.into() }
    }

    pub(super) fn warning(reason: &'static str, message: impl Into<String>) -> Self {
        Self { kind: EventType::Warning, reason, message: message.into() }
    }
}

/// The next step for a claim that is not being deleted.
pub(super) fn next(snapshot: &Snapshot, claim: &Typed<PersistentVolumeClaim>) -> Step {
    let named = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_deref());
    if let Some(name) = named.filter(|name| !name.is_empty()) {
        return by_name(snapshot, claim, name);
    }
    if was_bound(claim) {
        return lost("ClaimLost", "Bound claim has lost reference to PersistentVolume.");
    }
    let class = class::of(snapshot, &claim.object);
    let waits = class.as_ref().is_some_and(|class| class::waits(class));
    let volumes = fit::candidates(snapshot, &claim.object).into_iter();
    let found = if waits { fit::reserved(claim, volumes) } else { fit::choose(claim, volumes) };
    if let Some(volume) = found {
        return Step::Bind(volume);
    }
    if storage_class(&claim.object).is_none()
        && let Some(name) =
            default_class::name(snapshot.objects(&StorageClass::group_kind()), class::IS_DEFAULT)
    {
        let mut next = (*claim.object).clone();
        edit::set_field(&mut next, &["spec", "storageClassName"], json!(name));
        return Step::Edit(Box::new(next));
    }
    if waits && !claim.object.metadata.annotations.contains_key(SELECTED_NODE) {
        return by_consumer(snapshot, claim);
    }
    provision(claim, class.as_ref())
}

fn was_bound(claim: &Typed<PersistentVolumeClaim>) -> bool {
    claim.object.metadata.annotations.contains_key(BIND_COMPLETED)
}

fn lost(reason: &'static str, what: &str) -> Step {
    Step::Lost(UnboundEvent::warning(reason, format!("{what} Data on the volume is lost!")))
}

/// For a claim that names its volume: a user, the scheduler or this controller has chosen it.
fn by_name(snapshot: &Snapshot, claim: &Typed<PersistentVolumeClaim>, name: &str) -> Step {
    let was_bound = was_bound(claim);
    let Some(volume) = snapshot.get::<PersistentVolume>(&ObjectKey::cluster(name)) else {
        return match was_bound {
            true => lost("ClaimLost", "Bound claim has lost its PersistentVolume."),
            false => Step::Pending(Some(UnboundEvent::normal(
                "FailedBinding",
                format!("waiting for volume {name:?} to be created"),
            ))),
        };
    };
    if !is_volume_free_for(claim, &volume) {
        let message = "Two claims are bound to the same volume, this one is bound incorrectly";
        return match was_bound {
            true => Step::Lost(UnboundEvent::warning("ClaimMisbound", message)),
            false => Step::Pending(Some(UnboundEvent::warning("FailedBinding", taken(&volume)))),
        };
    }
    match volume_mismatch(claim, &volume).filter(|_| !was_bound && !is_volume_reserved(&volume)) {
        Some(why) => {
            let message = format!("Cannot bind to requested volume {name:?}: {why}");
            Step::Pending(Some(UnboundEvent::warning("VolumeMismatch", message)))
        }
        None => Step::Bind(volume),
    }
}

/// Why a claim does not get the volume that it names. The volume may refer to a former claim of the
/// same name, for example if both were restored from manifests.
fn taken(volume: &Typed<PersistentVolume>) -> String {
    let name = &volume.object.metadata.name;
    match is_volume_reserved(volume) {
        true => format!(
            "volume {name:?} already bound to a different claim: if that one is gone, remove \
             spec.claimRef from the volume"
        ),
        false => format!("volume {name:?} is being deleted"),
    }
}

/// For a claim that waits for the scheduler, which binds it or selects a node. Pods that did not go
/// through a scheduler (those of daemon sets, or with their own `nodeName`) already have a node,
/// and the volume has to be accessible from it.
fn by_consumer(snapshot: &Snapshot, claim: &Typed<PersistentVolumeClaim>) -> Step {
    let pods = users::of(snapshot, &claim.object);
    let placed = pods.iter().find_map(|pod| {
        let name = pods::node(pod).filter(|_| pods::is_active(pod))?;
        snapshot.get::<Node>(&ObjectKey::cluster(name))
    });
    let Some(node) = placed else { return Step::Pending(Some(waiting(&pods))) };
    let near = fit::candidates(snapshot, &claim.object).into_iter();
    let near = near.filter(|volume| fit::is_reachable(volume, &node));
    if let Some(volume) = fit::choose(claim, near) {
        return Step::Bind(volume);
    }
    let mut next = (*claim.object).clone();
    let name = node.object.metadata.name.clone();
    next.metadata.annotations.insert(SELECTED_NODE.to_owned(), name);
    Step::Edit(Box::new(next))
}

fn waiting(pods: &[Arc<Object>]) -> UnboundEvent {
    let names: Vec<&str> = pods.iter().map(|pod| pod.metadata.name.as_str()).collect();
    if names.is_empty() {
        let message = "waiting for first consumer to be created before binding";
        return UnboundEvent::normal("WaitForFirstConsumer", message);
    }
    let pods = if names.len() == 1 { "pod" } else { "pods" };
    let message = format!("waiting for {pods} {} to be scheduled", names.join(","));
    UnboundEvent::normal("WaitForPodScheduled", message)
}

/// For a claim that no volume fits. Its class names the provisioner, which watches for its own name
/// on claims.
fn provision(claim: &Typed<PersistentVolumeClaim>, class: Option<&Typed<StorageClass>>) -> Step {
    let failed = |message: String| UnboundEvent::warning("ProvisioningFailed", message);
    let has_source = claim.spec.as_ref().is_some_and(|spec| spec.data_source.is_some());
    if has_source && class.is_none_or(|class| class.provisioner == "kubernetes.io/no-provisioner") {
        let message = "no provisioner can fill a volume from the claim's dataSource: use the storage class of a CSI driver";
        return Step::Pending(Some(failed(message.to_owned())));
    }
    let Some(class) = class else {
        return Step::Pending(Some(match storage_class(&claim.object).unwrap_or_default() {
            "" => UnboundEvent::normal(
                "FailedBinding",
                "no persistent volumes available for this claim and no storage class is set",
            ),
            name => failed(format!("storageclass.storage.k8s.io {name:?} not found")),
        }));
    };
    let provisioner = class.provisioner.as_str();
    if provisioner == "kubernetes.io/no-provisioner" {
        let message = format!(
            "no persistent volumes available for this claim and storage class {:?} has no provisioner: create a PersistentVolume",
            class.object.metadata.name
        );
        return Step::Pending(Some(failed(message)));
    }
    let mut next = (*claim.object).clone();
    for name in [PROVISIONER, BETA_PROVISIONER] {
        next.metadata.annotations.insert(name.to_owned(), provisioner.to_owned());
    }
    if next != *claim.object {
        return Step::Edit(Box::new(next));
    }
    let own = provisioner == super::local::PROVISIONER_NAME;
    Step::Pending((!own).then(|| {
        let message = format!(
            "Waiting for a volume to be created either by the external provisioner '{provisioner}' \
             or manually by the system administrator. If volume creation is delayed, please verify \
             that the provisioner is running and correctly registered."
        );
        UnboundEvent::normal("ExternalProvisioning", message)
    }))
}
