//! The limits of a deployment's rollout, and the replica set of its template.

use crate::objects::{canonical, edit, field};
use crate::workload::share::{Round, resolve};
use crate::workload::template;
use quorate_kinds::{DeploymentSpec, IntOrString, ReplicaSet};
use quorate_planner::rollout::Limits;
use quorate_resources::{Object, Typed};
use serde_json::{Value, json};
use std::cmp::Reverse;

/// The label that distinguishes the pods of different templates.
pub(crate) const TEMPLATE_HASH: &str = "pod-template-hash";
/// The annotation with the number of a template's revision.
pub(crate) const REVISION: &str = "deployment.kubernetes.io/revision";
/// The annotation of replica sets with the number of replicas that the deployment had when it last
/// resized them. It is current on all that have pods.
const DESIRED: &str = "deployment.kubernetes.io/desired-replicas";
/// The annotation of a replica set with the revisions that it had before rollbacks, and its most bytes.
const HISTORY: &str = "deployment.kubernetes.io/revision-history";
const HISTORY_BYTES: usize = 2000;
/// Annotations that are not copied from the deployment to replica sets.
const UNCOPIED_ANNOTATIONS: [&str; 6] = [
    "kubectl.kubernetes.io/last-applied-configuration",
    "deprecated.deployment.rollback.to",
    REVISION,
    HISTORY,
    DESIRED,
    quorate_kinds::idling::PREVIOUS_REPLICAS,
];
/// Length of the hash in names and labels.
const HASH_LENGTH: usize = 10;

/// The limits of a rollout. Percentages are rounded in favour of availability: `maxSurge` up,
/// `maxUnavailable` down. If both are zero, one pod may be unavailable, because the rollout could not proceed
/// otherwise.
pub(super) fn limits(spec: &DeploymentSpec) -> Limits {
    let desired = spec.replicas.unwrap_or(1).max(0);
    let rolling = spec.strategy.as_ref().and_then(|strategy| strategy.rolling_update.as_ref());
    let quarter = IntOrString::String("25%".to_owned());
    let surge = rolling.and_then(|rolling| rolling.max_surge.as_ref()).unwrap_or(&quarter);
    let unavailable =
        rolling.and_then(|rolling| rolling.max_unavailable.as_ref()).unwrap_or(&quarter);
    let max_surge = resolve(surge, desired, Round::Up);
    let max_unavailable = resolve(unavailable, desired, Round::Down).min(desired);
    let stuck = max_surge == 0 && max_unavailable == 0;
    let max_unavailable = if stuck { 1 } else { max_unavailable };
    Limits {
        desired: desired.into(),
        max_surge: max_surge.into(),
        max_unavailable: max_unavailable.into(),
    }
}

/// Whether the strategy is `Recreate`. Everything else is `RollingUpdate`.
pub(super) fn is_recreate(spec: &DeploymentSpec) -> bool {
    spec.strategy.as_ref().and_then(|strategy| strategy.type_.as_deref()) == Some("Recreate")
}

/// The hash of a pod template. A different `collisions` gives another hash for the same template.
pub(super) fn template_hash(deployment: &Object, collisions: i64) -> String {
    let template = deployment.pointer("/spec/template").cloned().unwrap_or(Value::Null);
    let value = if collisions == 0 { template } else { json!([template, collisions]) };
    canonical::short_name(canonical::hash(&value), HASH_LENGTH)
}

/// The hash under which the deployment's template runs. A template that was stored by another
/// version may be spelled differently and lack defaults; its replica set is still the current one.
pub(super) fn current_hash(
    deployment: &Object,
    collisions: i64,
    sets: &[Typed<ReplicaSet>],
) -> String {
    let own = template_hash(deployment, collisions);
    let mut newest_first: Vec<&Object> = sets.iter().map(|set| &*set.object).collect();
    newest_first.sort_by_key(|set| Reverse(revision_of(set)));
    let found = newest_first.into_iter().find_map(|set| {
        let hash = set.metadata.labels.get(TEMPLATE_HASH)?;
        (*hash == own || has_template_of(set, deployment)).then(|| hash.clone())
    });
    found.unwrap_or(own)
}

fn has_template_of(set: &Object, deployment: &Object) -> bool {
    let [one, other] = [set, deployment].map(|object| {
        let mut template = object.pointer("/spec/template").cloned().unwrap_or_default();
        if let Some(Value::Object(labels)) = template.pointer_mut("/metadata/labels") {
            labels.remove(TEMPLATE_HASH);
        }
        template
    });
    quorate_kinds::same_template(&one, &other)
}

/// The replica set for the deployment's template.
pub(super) fn replica_set(deployment: &Object, hash: &str, revision: i64, replicas: i64) -> Object {
    let spec = |field: &str| deployment.pointer(&format!("/spec/{field}")).cloned();
    let mut template = spec("template").unwrap_or_else(|| json!({}));
    edit::set(&mut template, &["metadata", "labels", TEMPLATE_HASH], json!(hash));
    let mut selector = spec("selector").unwrap_or_else(|| json!({}));
    edit::set(&mut selector, &["matchLabels", TEMPLATE_HASH], json!(hash));
    let mut set = template::dependent::<ReplicaSet>(deployment, set_name(deployment, hash));
    set.metadata.labels = field::decoded(template.pointer("/metadata/labels"));
    set.body = edit::fields(json!({
        "spec": {
            "replicas": replicas,
            "minReadySeconds": spec("minReadySeconds").unwrap_or_else(|| json!(0)),
            "selector": selector,
            "template": template,
        }
    }));
    annotate(&mut set, deployment, revision);
    set
}

/// Sets the annotations of the current replica set: its revision, the deployment's number of
/// replicas, and the deployment's annotations, such as the change cause. As in Kubernetes,
/// annotations that the deployment no longer has are kept, because they belong to the history.
pub(super) fn annotate(set: &mut Object, deployment: &Object, revision: i64) {
    let all = deployment.metadata.annotations.iter();
    let copied = all.filter(|(name, _)| !UNCOPIED_ANNOTATIONS.contains(&name.as_str()));
    set.metadata.annotations.extend(copied.map(|(name, text)| (name.clone(), text.clone())));
    if let Some(former) = noted(set, REVISION).filter(|former| *former < revision) {
        let history = set.metadata.annotations.entry(HISTORY.to_owned()).or_default();
        *history = extended(history, former);
    }
    set.metadata.annotations.insert(REVISION.to_owned(), revision.to_string());
    annotate_replicas(set, deployment);
}

/// A history with one more revision, and without the oldest ones if it gets too long.
fn extended(history: &str, revision: i64) -> String {
    let all = format!("{history},{revision}");
    let mut kept = all.trim_start_matches(',');
    while kept.len() > HISTORY_BYTES
        && let Some((_, newer)) = kept.split_once(',')
    {
        kept = newer;
    }
    kept.to_owned()
}

/// Sets the annotation of a replica set with the deployment's number of replicas.
pub(super) fn annotate_replicas(set: &mut Object, deployment: &Object) {
    set.metadata.annotations.insert(DESIRED.to_owned(), field::replicas(deployment).to_string());
}

/// The name of the replica set for a template, truncated to 253 characters.
pub(super) fn set_name(deployment: &Object, hash: &str) -> String {
    let room = 253 - HASH_LENGTH - 1;
    let name: String = deployment.metadata.name.chars().take(room).collect();
    format!("{}-{hash}", name.trim_end_matches(['-', '.']))
}

/// The revision number of an object; zero if it has none.
pub(super) fn revision_of(object: &Object) -> i64 {
    noted(object, REVISION).unwrap_or(0)
}

/// The number of replicas that the deployment had when it last resized a replica set.
pub(super) fn former_replicas(set: &Object) -> Option<i64> {
    noted(set, DESIRED)
}

fn noted(object: &Object, annotation: &str) -> Option<i64> {
    object.metadata.annotations.get(annotation)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_set_remembers_its_latest_former_revisions() {
        let deployment = Object::new::<quorate_kinds::Deployment>(crate::testing::key("web"));
        let mut set = replica_set(&deployment, "hash", 1, 1);
        let mut history_at = |revision| {
            annotate(&mut set, &deployment, revision);
            set.metadata.annotations.get(HISTORY).cloned().unwrap_or_default()
        };
        assert_eq!([1, 3, 3, 5].map(&mut history_at), ["", "1", "1", "1,3"]);
        (6..1000).for_each(|revision| drop(history_at(revision)));
        let history = history_at(1000);
        assert!(history.starts_with("500,501,") && history.ends_with(",999"), "{history}");
    }
}
