//! Validates autoscalers.

use super::{Faults, not_negative, one_of, positive};
use crate::json::At;
use quorate_resources::Object;

/// The longest stabilization window and the longest period of a policy, in seconds.
const MAX_WINDOW_SECONDS: i64 = 3600;
const MAX_PERIOD_SECONDS: i64 = 1800;
/// The types of metrics, with the field for each.
const SOURCES: &[(&str, &str)] = &[
    ("Resource", "resource"),
    ("ContainerResource", "containerResource"),
    ("Pods", "pods"),
    ("Object", "object"),
    ("External", "external"),
];

pub(crate) fn autoscaler(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    let (least, most) = (spec.field("minReplicas"), spec.field("maxReplicas"));
    not_negative(&least, &mut faults);
    positive(&most, &mut faults);
    if least.integer() > most.integer() {
        faults.push(most.invalid("must not be less than minReplicas"));
    }
    let target = spec.field("scaleTargetRef");
    for field in ["kind", "name"] {
        if target.field(field).text().is_empty() {
            faults.push(target.field(field).required("must name the object to scale"));
        }
    }
    let metrics = spec.field("metrics");
    for metric in metrics.items() {
        self::metric(&metric, &mut faults);
    }
    // Metrics of pods do not exist while there are no pods.
    let lasting = |metric: At<'_>| ["Object", "External"].contains(&metric.field("type").text());
    if least.integer() == Some(0) && !metrics.items().any(lasting) {
        let message = "must have an Object or External metric for minReplicas to be 0";
        faults.push(metrics.invalid(message));
    }
    for direction in ["scaleUp", "scaleDown"] {
        rules(&spec.field("behavior").field(direction), &mut faults);
    }
    faults
}

fn metric(metric: &At<'_>, faults: &mut Faults) {
    let kind = metric.field("type");
    let names: Vec<&str> = SOURCES.iter().map(|(name, _)| *name).collect();
    one_of(&kind, &names, faults);
    let Some((_, field)) = SOURCES.iter().find(|(name, _)| *name == kind.text()) else { return };
    let source = metric.field(field);
    if !source.is_set() {
        faults.push(source.required("must be set for a metric of this type"));
        return;
    }
    for (_, other) in SOURCES.iter().filter(|(name, _)| *name != kind.text()) {
        if metric.field(other).is_set() {
            faults
                .push(metric.field(other).invalid("must not be set for a metric of another type"));
        }
    }
    if kind.text().ends_with("Resource") && source.field("name").text().is_empty() {
        faults.push(source.field("name").required("must name a resource, cpu for example"));
    }
    target_type(&source.field("target"), kind.text(), faults);
}

/// Checks that the target type is allowed for the type of metric.
fn target_type(target: &At<'_>, kind: &str, faults: &mut Faults) {
    let allowed: &[&str] = match kind {
        "Resource" | "ContainerResource" => &["Utilization", "AverageValue"],
        "Pods" => &["AverageValue"],
        _ => &["Value", "AverageValue"],
    };
    let form = target.field("type");
    one_of(&form, allowed, faults);
    let field = match form.text() {
        "Utilization" => "averageUtilization",
        "AverageValue" => "averageValue",
        _ => "value",
    };
    let value = target.field(field);
    if !value.is_set() {
        faults.push(value.required(&format!("must be set when the type is {}", form.text())));
    }
    positive(&value, faults);
}

fn rules(rules: &At<'_>, faults: &mut Faults) {
    let window = rules.field("stabilizationWindowSeconds");
    not_negative(&window, faults);
    if window.integer().is_some_and(|seconds| seconds > MAX_WINDOW_SECONDS) {
        faults.push(window.invalid(format!("must not be more than {MAX_WINDOW_SECONDS}")));
    }
    one_of(&rules.field("selectPolicy"), &["Max", "Min", "Disabled"], faults);
    for policy in rules.field("policies").items() {
        one_of(&policy.field("type"), &["Pods", "Percent"], faults);
        positive(&policy.field("value"), faults);
        let period = policy.field("periodSeconds");
        positive(&period, faults);
        if period.integer().is_some_and(|seconds| seconds > MAX_PERIOD_SECONDS) {
            faults.push(period.invalid(format!("must not be more than {MAX_PERIOD_SECONDS}")));
        }
    }
}
