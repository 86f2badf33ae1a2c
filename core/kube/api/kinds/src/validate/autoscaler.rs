//! Validates autoscalers.

use super::common::{DNS_LABEL, SEGMENT};
use super::resource_list::{NOT_NEGATIVE, POSITIVE, container_name};
use super::table::Rule::{AtLeast, Between, Fields, OneOf, Required, Text, Unless, With};
use super::table::{self, Rule, Table};
use super::{Faults, formats};
use crate::json::At;
use quorate_resources::Object;
use quorate_types::name::NameError;

const REFERENCE: Rule = Fields(&[
    ("kind", &[Required, SEGMENT]),
    ("name", &[Required, SEGMENT]),
    ("apiVersion", &[Text(api_version)]),
]);

const SCALING_RULES: Rule = Fields(&[
    ("stabilizationWindowSeconds", &[Between(0, 3600)]),
    ("selectPolicy?", &[OneOf(&["Disabled", "Max", "Min"])]),
    ("tolerance?", &[NOT_NEGATIVE]),
    ("policies", &[Required]),
    ("policies[].type", &[OneOf(&["Percent", "Pods"])]),
    ("policies[].value", &[AtLeast(1)]),
    ("policies[].periodSeconds", &[Between(1, 1800)]),
]);

const GROUPED: Table = &[("apiVersion", &[Text(grouped_version)])];

const AUTOSCALER: Table = &[
    ("spec.maxReplicas", &[AtLeast(1)]),
    (
        "spec.scaleTargetRef",
        &[REFERENCE, Unless("kind", &["ReplicationController"]), Fields(GROUPED)],
    ),
    ("spec.metrics[]", &[With(metric)]),
    ("spec.behavior.scaleUp?", &[SCALING_RULES]),
    ("spec.behavior.scaleDown?", &[SCALING_RULES]),
    ("status.currentReplicas", &[AtLeast(0)]),
    ("status.desiredReplicas", &[AtLeast(0)]),
];

pub(crate) fn autoscaler(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, AUTOSCALER);
    let spec = At::top(object, "spec");
    let (least, most) = (spec.field("minReplicas"), spec.field("maxReplicas"));
    if least.integer() > most.integer() {
        faults.push(most.invalid("must be greater than or equal to `minReplicas`"));
    }
    // As with Kubernetes' feature gate HPAScaleToZero. Metrics of pods do not exist while there are no pods.
    let lasting = |metric: At<'_>| ["Object", "External"].contains(&metric.field("type").text());
    let metrics = spec.field("metrics");
    let may_be_zero = metrics.items().any(lasting);
    table::value(&least, &[AtLeast(i64::from(!may_be_zero))], &mut faults);
    if least.integer() == Some(0) && !may_be_zero {
        let message = "must have an Object or External metric for minReplicas to be 0";
        faults.push(metrics.forbidden(message));
    }
    faults
}

fn api_version(text: &str) -> Result<(), NameError> {
    formats::follows(text.matches('/').count() < 2, text, "must be a group and a version")
}

fn grouped_version(text: &str) -> Result<(), NameError> {
    let ok = text.find('/').is_some_and(|at| at > 0);
    formats::follows(ok, text, "apiVersion must specify API group")
}

const TARGET: Rule = Fields(&[
    ("type", &[Required, OneOf(&["Utilization", "Value", "AverageValue"])]),
    ("value", &[POSITIVE]),
    ("averageValue", &[POSITIVE]),
    ("averageUtilization?", &[AtLeast(1)]),
]);
const METRIC_NAME: (&str, &[Rule]) = ("metric.name", &[Required, SEGMENT]);

/// A type of metric.
struct Source {
    kind: &'static str,
    field: &'static str,
    rules: Table,
    /// The fields of its target, one of which must be set. A missing one is reported as the first.
    targets: &'static [&'static str],
    /// The field of the target that is reported if both are set, unless that is allowed.
    conflict: Option<&'static str>,
}

const SOURCES: &[Source] = &[
    Source {
        kind: "Object",
        field: "object",
        rules: &[("describedObject", &[REFERENCE]), METRIC_NAME],
        targets: &["averageValue", "value"],
        conflict: None,
    },
    Source {
        kind: "External",
        field: "external",
        rules: &[METRIC_NAME],
        targets: &["averageValue", "value"],
        conflict: Some("value"),
    },
    Source {
        kind: "Pods",
        field: "pods",
        rules: &[METRIC_NAME],
        targets: &["averageValue"],
        conflict: None,
    },
    Source {
        kind: "Resource",
        field: "resource",
        rules: &[("name", &[Required])],
        targets: &["averageUtilization", "averageValue"],
        conflict: Some("averageValue"),
    },
    Source {
        kind: "ContainerResource",
        field: "containerResource",
        rules: &[
            ("name", &[Required, Text(container_name)]),
            ("container", &[Required, DNS_LABEL]),
        ],
        targets: &["averageUtilization", "averageValue"],
        conflict: Some("averageValue"),
    },
];

fn metric(metric: &At<'_>, faults: &mut Faults) {
    let kind = metric.field("type");
    let kinds = &["ContainerResource", "External", "Object", "Pods", "Resource"];
    table::value(&kind, &[Required, OneOf(kinds)], faults);
    let given: Vec<&Source> = SOURCES.iter().filter(|it| metric.field(it.field).is_set()).collect();
    if let Some(first) = given.first() {
        source(first, &metric.field(first.field), faults);
    }
    for source in SOURCES {
        let at = metric.field(source.field);
        if source.kind == kind.text() && !at.is_set() {
            faults.push(at.required("must be set for a metric of this type"));
        } else if source.kind != kind.text() && at.is_set() && given.len() > 1 {
            faults.push(at.forbidden("must not be set for a metric of another type"));
        }
    }
}

fn source(source: &Source, at: &At<'_>, faults: &mut Faults) {
    table::fields(at, source.rules, faults);
    let target = at.field("target");
    table::value(&target, &[TARGET], faults);
    let names = source.targets.join(" or ");
    match (source.targets.iter().filter(|it| target.field(it).is_set()).count(), source.conflict) {
        (0, _) => {
            faults.push(target.field(source.targets[0]).required(&format!("must set {names}")));
        }
        (2, Some(name)) => {
            faults.push(target.field(name).forbidden(format!("must set either {names}")));
        }
        _ => {}
    }
}
