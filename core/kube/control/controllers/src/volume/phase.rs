//! Determines the phase of a volume. Pure.

use super::names::{BOUND_BY_CONTROLLER, PROVISIONED_BY};
use crate::objects::field::text;
use quorate_resources::Object;
use serde_json::Value;

/// The state of a volume, by the claim that it refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// It can be bound, perhaps only to the claim that it is reserved for.
    Available,
    /// It and a claim refer to each other.
    Bound,
    /// It is being bound: the claim does not refer to it yet.
    Binding,
    /// Its claim is gone.
    Released,
    /// Its claim is gone, and its reclaim policy cannot be carried out.
    Failed,
    /// Its claim is bound to another volume, so this one is free again.
    Unwanted,
}

impl Phase {
    /// The value of `status.phase`; `None` if it stays as it is.
    pub(super) fn text(self) -> Option<&'static str> {
        match self {
            Self::Available => Some("Available"),
            Self::Bound => Some("Bound"),
            Self::Released => Some("Released"),
            Self::Failed => Some("Failed"),
            Self::Binding | Self::Unwanted => None,
        }
    }
}

/// The state of a volume. `claim` is the claim with the name that the volume refers to, if it
/// exists.
pub(super) fn of(volume: &Object, claim: Option<&Object>) -> Phase {
    let uid = text(volume, "/spec/claimRef/uid");
    if uid.is_empty() {
        return Phase::Available;
    }
    let same = |claim: &&Object| claim.metadata.uid.as_ref().is_some_and(|own| own.as_str() == uid);
    let Some(claim) = claim.filter(same) else { return released(volume) };
    let bound_to = text(claim, "/spec/volumeName");
    if bound_to.is_empty() {
        Phase::Binding
    } else if bound_to == volume.metadata.name {
        Phase::Bound
    } else if is_provisioned(volume) && policy(volume) == "Delete" {
        // The volume was provisioned for this claim only, which was bound to another one.
        Phase::Released
    } else {
        Phase::Unwanted
    }
}

/// Provisioners delete the volumes that they have created. Volumes created by hand are neither
/// deleted nor emptied.
fn released(volume: &Object) -> Phase {
    if policy(volume) == "Retain" || is_provisioned(volume) {
        Phase::Released
    } else {
        Phase::Failed
    }
}

/// The reclaim policy of the volume.
pub(super) fn policy(volume: &Object) -> &str {
    match text(volume, "/spec/persistentVolumeReclaimPolicy") {
        "" => "Retain",
        policy => policy,
    }
}

fn is_provisioned(volume: &Object) -> bool {
    volume.metadata.annotations.contains_key(PROVISIONED_BY)
}

/// The volume without its reference to a claim; if a user has set the reference, only the uid is
/// removed.
pub(super) fn unbound(volume: &Object) -> Object {
    let mut next = volume.clone();
    let chosen = next.metadata.annotations.remove(BOUND_BY_CONTROLLER).is_some();
    let spec = next.body.get_mut("spec").and_then(Value::as_object_mut);
    if let Some(spec) = spec {
        if chosen {
            spec.remove("claimRef");
        } else if let Some(reference) = spec.get_mut("claimRef").and_then(Value::as_object_mut) {
            reference.remove("uid");
        }
    }
    next
}
