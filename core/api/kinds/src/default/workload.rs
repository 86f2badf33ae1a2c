//! Defaults of workloads.

use super::pod::pod_spec;
use super::{unreported, unreported_as};
use crate::json::{Fields, child_mut, child_or_new, fill, fill_empty, is_empty, items_mut};
use quorate_resources::Object;
use serde_json::{Value, json};

pub(crate) fn deployment(object: &mut Object) {
    unreported(object);
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill(spec, "replicas", 1);
    fill(spec, "revisionHistoryLimit", 10);
    fill(spec, "progressDeadlineSeconds", 600);
    if let Some(strategy) = child_or_new(spec, "strategy") {
        self::strategy(strategy);
    }
    template(spec);
}

/// Removes the default bounds of a rolling update from other strategies: a patch that changes only
/// the type would leave them behind.
fn strategy(strategy: &mut Fields) {
    fill_empty(strategy, "type", "RollingUpdate");
    let bounds = json!({ "maxSurge": "25%", "maxUnavailable": "25%" });
    if strategy.get("type").is_some_and(|kind| kind != "RollingUpdate") {
        strategy.retain(|name, value| name != "rollingUpdate" || *value != bounds);
    } else if let Some(rolling) = child_or_new(strategy, "rollingUpdate") {
        fill(rolling, "maxUnavailable", "25%");
        fill(rolling, "maxSurge", "25%");
    }
}

pub(crate) fn replica_set(object: &mut Object) {
    unreported_as(object, &["replicas"]);
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill(spec, "replicas", 1);
    template(spec);
}

/// A replication controller selects the labels of its template by default, and has them itself.
pub(crate) fn replication_controller(object: &mut Object) {
    unreported_as(object, &["replicas"]);
    let labels = object.pointer("/spec/template/metadata/labels").cloned();
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill(spec, "replicas", 1);
    template(spec);
    let Some(labels @ Value::Object(_)) = labels.filter(|labels| !is_empty(labels)) else { return };
    fill_empty(spec, "selector", labels.clone());
    if object.metadata.labels.is_empty() {
        object.metadata.labels = serde_json::from_value(labels).unwrap_or_default();
    }
}

/// A stored template, from which other controllers create pods.
pub(crate) fn pod_template(object: &mut Object) {
    template(&mut object.body);
}

pub(crate) fn daemon_set(object: &mut Object) {
    let counts =
        ["currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady"];
    unreported_as(object, &counts);
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill(spec, "revisionHistoryLimit", 10);
    if let Some(rolling) = update_strategy(spec) {
        fill(rolling, "maxUnavailable", 1);
        fill(rolling, "maxSurge", 0);
    }
    template(spec);
}

pub(crate) fn stateful_set(object: &mut Object) {
    unreported_as(object, &["replicas", "availableReplicas"]);
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill(spec, "replicas", 1);
    fill(spec, "revisionHistoryLimit", 10);
    fill_empty(spec, "podManagementPolicy", "OrderedReady");
    fill(spec, "serviceName", "");
    if let Some(rolling) = update_strategy(spec) {
        fill(rolling, "partition", 0);
    }
    if let Some(policy) = child_or_new(spec, "persistentVolumeClaimRetentionPolicy") {
        fill_empty(policy, "whenDeleted", "Retain");
        fill_empty(policy, "whenScaled", "Retain");
    }
    for claim in items_mut(spec, "volumeClaimTemplates") {
        fill_empty(claim, "apiVersion", "v1");
        fill_empty(claim, "kind", "PersistentVolumeClaim");
        super::storage::claim_spec(claim);
    }
    template(spec);
}

/// The parameters of a rolling update, if that is the update strategy.
fn update_strategy(spec: &mut Fields) -> Option<&mut Fields> {
    let strategy = child_or_new(spec, "updateStrategy")?;
    fill_empty(strategy, "type", "RollingUpdate");
    let rolling = strategy.get("type").is_some_and(|kind| kind == "RollingUpdate");
    if rolling { child_or_new(strategy, "rollingUpdate") } else { None }
}

pub(super) fn template(spec: &mut Fields) {
    if let Some(template) = child_mut(spec, "template")
        && let Some(pod) = child_or_new(template, "spec")
    {
        pod_spec(pod);
    }
}
