//! The PersistentVolumeClaims of a pod: those that it names, and those of its generic ephemeral
//! volumes, which are created for it and deleted with it.

use super::view::{self, Volume};
use crate::Object;
use serde_json::Value;
use std::borrow::Cow;

/// The names of all claims that a pod uses, in the order of its volumes.
pub fn claims(pod: &Object) -> impl Iterator<Item = Cow<'_, str>> {
    view::spec(pod).volumes().filter_map(|volume| {
        let named = volume.persistent_volume_claim().claim_name().map(Cow::Borrowed);
        named.or_else(|| of_ephemeral(pod, volume).map(Cow::Owned))
    })
}

/// The claims of a pod's ephemeral volumes: the name of each, and its `volumeClaimTemplate`. The pod
/// may use such a claim only if it is the claim's controller.
pub fn ephemeral_claims(pod: &Object) -> impl Iterator<Item = (String, &Value)> {
    view::spec(pod).volumes().filter_map(|volume| {
        Some((of_ephemeral(pod, volume)?, volume.ephemeral().volume_claim_template().json()))
    })
}

/// The name of the claim for an ephemeral volume of a pod.
#[must_use]
pub fn ephemeral_claim(pod: &str, volume: &str) -> String {
    format!("{pod}-{volume}")
}

fn of_ephemeral(pod: &Object, volume: Volume<'_>) -> Option<String> {
    if !volume.ephemeral().is_set() {
        return None;
    }
    Some(ephemeral_claim(&pod.metadata.name, volume.name()?))
}
