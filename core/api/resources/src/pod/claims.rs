//! The PersistentVolumeClaims of a pod: those that it names, and those of its generic ephemeral
//! volumes, which are created for it and deleted with it.

use crate::Object;
use serde_json::Value;
use std::borrow::Cow;

/// The names of all claims that a pod uses, in the order of its volumes.
pub fn claims(pod: &Object) -> impl Iterator<Item = Cow<'_, str>> {
    volumes(pod).filter_map(|volume| {
        let named = volume["persistentVolumeClaim"]["claimName"].as_str().map(Cow::Borrowed);
        named.or_else(|| of_ephemeral(pod, volume).map(Cow::Owned))
    })
}

/// The claims of a pod's ephemeral volumes: the name of each, and its `volumeClaimTemplate`. The pod
/// may use such a claim only if it is the claim's controller.
pub fn ephemeral_claims(pod: &Object) -> impl Iterator<Item = (String, &Value)> {
    volumes(pod).filter_map(|volume| {
        Some((of_ephemeral(pod, volume)?, &volume["ephemeral"]["volumeClaimTemplate"]))
    })
}

/// The name of the claim for an ephemeral volume of a pod.
#[must_use]
pub fn ephemeral_claim(pod: &str, volume: &str) -> String {
    format!("{pod}-{volume}")
}

fn volumes(pod: &Object) -> impl Iterator<Item = &Value> {
    pod.body.get("spec").and_then(|spec| spec["volumes"].as_array()).into_iter().flatten()
}

fn of_ephemeral(pod: &Object, volume: &Value) -> Option<String> {
    let name = volume["name"].as_str().filter(|_| volume["ephemeral"].is_object())?;
    Some(ephemeral_claim(&pod.metadata.name, name))
}
