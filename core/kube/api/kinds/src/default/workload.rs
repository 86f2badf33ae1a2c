//! Defaults of workloads.

use super::pod::pod_spec;
use super::{gated, unreported, unreported_as};
use crate::json::{Fields, child_or_new, fill, fill_empty, is_empty, items_mut};
use quorate_resources::Object;
use serde_json::Value;

/// The annotation that counts the templates of a daemon set.
pub(crate) const TEMPLATE_GENERATION: &str = "deprecated.daemonset.template.generation";

pub(crate) fn deployment(object: &mut Object) {
    unreported(object);
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill(spec, "replicas", 1);
    fill(spec, "revisionHistoryLimit", 10);
    fill(spec, "progressDeadlineSeconds", 600);
    if let Some(rolling) = rolling_update(spec, "strategy") {
        fill(rolling, "maxUnavailable", "25%");
        fill(rolling, "maxSurge", "25%");
    }
    template(spec);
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
    if spec.get("template").is_some_and(Value::is_object) {
        template(spec);
    }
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
    if object.metadata.resource_version.is_none() {
        let first = template_generation(object).max(1);
        object.metadata.annotations.insert(TEMPLATE_GENERATION.to_owned(), first.to_string());
    }
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill(spec, "revisionHistoryLimit", 10);
    if let Some(rolling) = rolling_update(spec, "updateStrategy") {
        fill(rolling, "maxUnavailable", 1);
        fill(rolling, "maxSurge", 0);
    }
    template(spec);
}

pub(crate) fn template_generation(set: &Object) -> i64 {
    let count = set.metadata.annotations.get(TEMPLATE_GENERATION);
    count.and_then(|count| count.parse().ok()).unwrap_or(0)
}

pub(crate) fn stateful_set(object: &mut Object) {
    unreported_as(object, &["replicas", "availableReplicas"]);
    let Some(spec) = child_or_new(&mut object.body, "spec") else { return };
    fill(spec, "replicas", 1);
    fill(spec, "revisionHistoryLimit", 10);
    fill_empty(spec, "podManagementPolicy", "OrderedReady");
    fill(spec, "serviceName", "");
    // A strategy that names its type gets no parameters that it has not asked for.
    let strategy = spec.get("updateStrategy").unwrap_or(&Value::Null);
    if (is_empty(&strategy["type"]) || !strategy["rollingUpdate"].is_null())
        && let Some(rolling) = rolling_update(spec, "updateStrategy")
    {
        gated::drop_from_rolling_update(rolling);
        fill(rolling, "partition", 0);
    }
    if let Some(policy) = child_or_new(spec, "persistentVolumeClaimRetentionPolicy") {
        fill_empty(policy, "whenDeleted", "Retain");
        fill_empty(policy, "whenScaled", "Retain");
    }
    for claim in items_mut(spec, "volumeClaimTemplates") {
        claim.insert("apiVersion".to_owned(), "v1".into());
        claim.insert("kind".to_owned(), "PersistentVolumeClaim".into());
        if let Some(status) = child_or_new(claim, "status") {
            fill_empty(status, "phase", "Pending");
        }
        super::storage::claim_spec(claim);
    }
    template(spec);
}

/// The parameters of a rolling update, if that is the strategy in a field.
fn rolling_update<'f>(spec: &'f mut Fields, field: &str) -> Option<&'f mut Fields> {
    let strategy = child_or_new(spec, field)?;
    fill_empty(strategy, "type", "RollingUpdate");
    let rolling = strategy.get("type").is_some_and(|kind| kind == "RollingUpdate");
    if rolling { child_or_new(strategy, "rollingUpdate") } else { None }
}

pub(super) fn template(spec: &mut Fields) {
    if let Some(template) = child_or_new(spec, "template")
        && let Some(pod) = child_or_new(template, "spec")
    {
        pod_spec(pod);
    }
}
