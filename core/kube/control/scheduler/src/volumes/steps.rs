//! What has to be written so that a pod's claims are satisfied on the chosen node.

use super::{ClaimRequirement, Volume, Volumes};
use crate::{NodeInfo, PodInfo};
use quorate_kinds::PersistentVolumeClaim;
use quorate_resources::{Change, Object, Typed};
use serde_json::{Map, Value, json};

/// Names the node on which the volume of a claim is to be provisioned.
pub(super) const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
/// Marks a claim and a volume that refer to each other.
const BOUND: &str = "pv.kubernetes.io/bind-completed";
/// Marks a binding that was chosen automatically, not by the claim's author.
const CHOSEN: &str = "pv.kubernetes.io/bound-by-controller";

/// The writes for the claims of one pod.
#[derive(Debug, Default)]
pub(crate) struct ClaimWrites {
    pub(crate) changes: Vec<Change>,
    /// Whether a volume has yet to be provisioned, so that the pod cannot be bound with these
    /// writes.
    pub(crate) provisioning: bool,
}

impl Volumes {
    /// What to write if the pod runs on this node.
    pub(crate) fn steps(&self, pod: &PodInfo, node: &NodeInfo) -> ClaimWrites {
        let mut steps = ClaimWrites::default();
        let mut taken = Vec::new();
        for need in self.needs(pod).unwrap_or_default() {
            let ClaimRequirement::Choose(claim, free) = need else { continue };
            if let Some(volume) = free.best(node, &taken) {
                taken.push(volume.name());
                steps.changes.extend(bind(claim, volume));
            } else {
                steps.provisioning = true;
                steps.changes.extend(select(claim, &node.name));
            }
        }
        if steps.provisioning {
            // The existing volumes are bound together with the pod, once the others are
            // provisioned.
            steps.changes.retain(is_selection);
        }
        steps
    }
}

/// Whether the volume of the claim is being provisioned on another node.
pub(super) fn is_selected_elsewhere(claim: &Typed<PersistentVolumeClaim>, node: &NodeInfo) -> bool {
    claim.metadata().annotations.get(SELECTED_NODE).is_some_and(|selected| *selected != node.name)
}

fn is_selection(change: &Change) -> bool {
    let Change::Update { object, .. } = change else { return false };
    object.metadata.annotations.contains_key(SELECTED_NODE) && object.kind != "PersistentVolume"
}

/// Makes claim and volume refer to each other.
fn bind(claim: &Typed<PersistentVolumeClaim>, volume: &Volume) -> [Change; 2] {
    let metadata = claim.metadata();
    let reference = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "name": metadata.name,
        "namespace": metadata.namespace, "uid": metadata.uid,
    });
    let mut given = Object::clone(&volume.object.object);
    spec(&mut given).insert("claimRef".to_owned(), reference);
    let mut taken = Object::clone(&claim.object);
    let name = Value::from(volume.object.metadata().name.clone());
    spec(&mut taken).insert("volumeName".to_owned(), name);
    for annotation in [BOUND, CHOSEN] {
        taken.metadata.annotations.insert(annotation.to_owned(), "yes".to_owned());
    }
    [
        Change::Update { object: given, old: Some(volume.object.object.clone()) },
        Change::Update { object: taken, old: Some(claim.object.clone()) },
    ]
}

/// Names the node on the claim, unless it is there already.
fn select(claim: &Typed<PersistentVolumeClaim>, node: &str) -> Option<Change> {
    let known = claim.metadata().annotations.get(SELECTED_NODE);
    if known.is_some_and(|known| known == node) {
        return None;
    }
    let mut object = Object::clone(&claim.object);
    object.metadata.annotations.insert(SELECTED_NODE.to_owned(), node.to_owned());
    Some(Change::Update { object, old: Some(claim.object.clone()) })
}

fn spec(object: &mut Object) -> &mut Map<String, Value> {
    let spec = object.body.entry("spec").or_insert_with(|| json!({}));
    if !spec.is_object() {
        *spec = json!({});
    }
    spec.as_object_mut().expect("it was made an object just now")
}
