//! Decides to which objects a quota with scopes applies. Pure.

use crate::objects::{amounts, field};
use quorate_resources::{KindInfo, Object};
use quorate_types::Quantity;
use serde_json::Value;

/// Where a claim names the class that it wants, has, or is changing to.
const ATTRIBUTES_CLASSES: [&str; 3] = [
    "/spec/volumeAttributesClassName",
    "/status/currentVolumeAttributesClassName",
    "/status/modifyVolumeStatus/targetVolumeAttributesClassName",
];

/// A condition on pods or claims.
#[derive(Clone, Debug)]
pub(super) struct Scope {
    name: String,
    operator: String,
    values: Vec<String>,
}

impl Scope {
    pub(super) fn all_of(quota: &Object) -> Vec<Self> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let exists =
            |name: &Value| Self { name: text(name), operator: "Exists".to_owned(), values: vec![] };
        let mut scopes: Vec<Self> = field::items(quota, "/spec/scopes").map(exists).collect();
        let rules = field::items(quota, "/spec/scopeSelector/matchExpressions");
        scopes.extend(rules.map(|rule| Self {
            name: text(&rule["scopeName"]),
            operator: text(&rule["operator"]),
            values: rule["values"].as_array().into_iter().flatten().map(text).collect(),
        }));
        scopes
    }

    /// Whether the scope matches an object.
    pub(super) fn holds(&self, info: &KindInfo, object: &Object) -> bool {
        let text = |pointer: &str| field::text(object, pointer);
        match (info.kind.as_str(), self.name.as_str()) {
            _ if !info.group.is_empty() => false,
            ("Pod", "Terminating") => has_deadline(object),
            ("Pod", "NotTerminating") => !has_deadline(object),
            ("Pod", "BestEffort") => is_best_effort(object),
            ("Pod", "NotBestEffort") => !is_best_effort(object),
            ("Pod", "PriorityClass") => self.chooses(text("/spec/priorityClassName")),
            ("Pod", "CrossNamespacePodAffinity") => has_cross_namespace_affinity(object),
            ("PersistentVolumeClaim", "VolumeAttributesClass") => {
                match ATTRIBUTES_CLASSES.map(text) {
                    ["", "", ""] => self.chooses(""),
                    classes => classes.iter().any(|it| !it.is_empty() && self.chooses(it)),
                }
            }
            _ => false,
        }
    }

    fn chooses(&self, value: &str) -> bool {
        let listed = self.values.iter().any(|one| one == value);
        match self.operator.as_str() {
            "In" => listed,
            "NotIn" => !listed,
            "Exists" => !value.is_empty(),
            _ => value.is_empty(),
        }
    }
}

pub(super) fn has_deadline(pod: &Object) -> bool {
    pod.pointer("/spec/activeDeadlineSeconds").is_some()
}

/// Only CPU and memory decide a pod's quality of service, and an amount of zero is none.
fn is_best_effort(pod: &Object) -> bool {
    let mut all = amounts::requests(pod).into_iter().chain(amounts::limits(pod));
    !all.any(|(name, amount)| matches!(name.as_str(), "cpu" | "memory") && amount > Quantity::ZERO)
}

fn has_cross_namespace_affinity(pod: &Object) -> bool {
    let items = |kind: &str, when: &str| {
        let list = format!("/spec/affinity/{kind}/{when}DuringSchedulingIgnoredDuringExecution");
        field::items(pod, &list)
    };
    let mut terms = ["podAffinity", "podAntiAffinity"].into_iter().flat_map(|kind| {
        items(kind, "required").chain(items(kind, "preferred").map(|it| &it["podAffinityTerm"]))
    });
    terms.any(|term| !term["namespaces"][0].is_null() || !term["namespaceSelector"].is_null())
}
