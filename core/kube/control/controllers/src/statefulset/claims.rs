//! The volume claims of a stateful set's pods. They are created before the pods. Their owners
//! follow `persistentVolumeClaimRetentionPolicy`: a claim is deleted with the set, with a pod that
//! is scaled down, or never.

use super::desired::{claim_name, claim_templates, name_of, pod_name};
use crate::objects::edit;
use crate::workload::template;
use quorate_kinds::{PersistentVolumeClaim, StatefulSet};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::{Change, Kind, Object, OwnerReference, Typed};
use quorate_types::ObjectKey;
use quorate_types::limits::MAX_REQUEST_BYTES;
use serde_json::Value;
use std::sync::Arc;

/// The sets that a changed claim may affect, each with the name of the pod that uses the claim. A
/// pod may be waiting for the claim's deletion or creation, and the set manages the claim's owners.
pub(super) fn users(snapshot: &Snapshot, change: &CacheChange) -> Vec<(ObjectKey, String)> {
    let owners = |claim: &Arc<Object>| claim.metadata.owner_references.clone();
    if change.old.as_ref().map(owners) == change.new.as_ref().map(owners) {
        return Vec::new();
    }
    let name = &change.key.name;
    let user = |(at, _): (usize, &str)| {
        let (template, pod) = (&name[..at], &name[at + 1..]);
        let key = ObjectKey { name: pod.rsplit_once('-')?.0.to_owned(), ..change.key.clone() };
        let set = snapshot.object(&StatefulSet::group_kind(), &key)?;
        let is_used = claim_templates(&set).any(|one| name_of(one) == template);
        is_used.then(|| (key, pod.to_owned()))
    };
    name.match_indices('-').filter_map(user).collect()
}

/// When claims are deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Retention {
    /// When the set is deleted.
    pub(super) with_set: bool,
    /// When the pod is scaled down.
    pub(super) with_pod: bool,
}

impl Retention {
    pub(super) fn of(set: &StatefulSet) -> Self {
        let policy = set.spec.persistent_volume_claim_retention_policy.as_ref();
        let deletes = |text: Option<&String>| text.is_some_and(|text| text == "Delete");
        Self {
            with_set: deletes(policy.and_then(|policy| policy.when_deleted.as_ref())),
            with_pod: deletes(policy.and_then(|policy| policy.when_scaled.as_ref())),
        }
    }
}

/// The missing claims of a pod.
pub(super) fn missing(snapshot: &Snapshot, set: &Typed<StatefulSet>, ordinal: i32) -> Vec<Change> {
    let pod = pod_name(&set.object.metadata.name, ordinal);
    let absent = |template: &&Value| find(snapshot, &set.object, template, &pod).is_none();
    let templates = claim_templates(&set.object).filter(absent);
    // Each claim repeats the selector. Once they are too large for one transaction, more are of no use.
    let (mut claims, mut bytes) = (Vec::new(), 0);
    for template in templates {
        let claim = claim(set, template, &pod);
        bytes += edit::size(&claim);
        claims.push(Change::Create(claim));
        if bytes > 2 * MAX_REQUEST_BYTES {
            break;
        }
    }
    claims
}

/// The claim that a pod has for a template.
fn find(snapshot: &Snapshot, set: &Object, template: &Value, pod: &str) -> Option<Arc<Object>> {
    let (namespace, name) = (set.metadata.namespace.clone(), claim_name(name_of(template), pod));
    snapshot.object(&PersistentVolumeClaim::group_kind(), &ObjectKey { namespace, name })
}

fn claim(set: &Typed<StatefulSet>, template: &Value, pod: &str) -> Object {
    let name = claim_name(name_of(template), pod);
    let mut claim = template::instance::<PersistentVolumeClaim>(&set.object, name, template);
    claim.metadata.labels.extend(set.spec.selector.match_labels.clone().unwrap_or_default());
    if !Retention::of(set).with_set {
        claim.metadata.owner_references.clear();
    }
    claim
}

/// The writes that set the owners of a pod's claims. `leaving` says whether the pod is being scaled
/// down.
pub(super) fn owned(
    snapshot: &Snapshot,
    set: &Typed<StatefulSet>,
    pod: &Object,
    leaving: bool,
) -> Vec<Change> {
    let retention = Retention::of(set);
    let of_set = set.object.owner_reference();
    let of_pod = OwnerReference { controller: false, ..pod.owner_reference() };
    let with_pod = retention.with_pod && leaving;
    let with_set = retention.with_set && !with_pod;
    let change = |template| {
        edit::update_with(&find(snapshot, &set.object, template, &pod.metadata.name)?, |claim| {
            own(claim, &of_set, with_set);
            own(claim, &of_pod, with_pod);
        })
    };
    claim_templates(&set.object).filter_map(change).collect()
}

/// Adds or removes an owner. Owners are removed by kind and name, so that references to former ones
/// are removed too.
fn own(claim: &mut Object, owner: &OwnerReference, wanted: bool) {
    let owners = &mut claim.metadata.owner_references;
    let same = |own: &OwnerReference| own.kind == owner.kind && own.name == owner.name;
    owners.retain(|own| !same(own) || (wanted && own.uid == owner.uid));
    if wanted && !owners.iter().any(|own| own.uid == owner.uid) {
        owners.push(owner.clone());
    }
}

/// Whether a claim of the pod is being deleted: a new pod must not use it.
pub(super) fn is_going(snapshot: &Snapshot, set: &Object, ordinal: i32) -> bool {
    let pod = pod_name(&set.metadata.name, ordinal);
    let mut claims = claim_templates(set).filter_map(|it| find(snapshot, set, it, &pod));
    claims.any(|claim| claim.metadata.is_deleting())
}
