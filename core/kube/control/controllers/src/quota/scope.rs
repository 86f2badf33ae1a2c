//! Decides to which objects a quota with scopes applies. Pure.

use crate::objects::{amounts, field};
use quorate_resources::pod::view::{self, WeightedPodAffinityTerm};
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
            ("Pod", "PriorityClass") => {
                self.chooses(view::spec(object).priority_class_name().unwrap_or_default())
            }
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
    view::spec(pod).active_deadline_seconds().is_some()
}

/// Only CPU and memory decide a pod's quality of service, and an amount of zero is none.
fn is_best_effort(pod: &Object) -> bool {
    let mut all = amounts::requests(pod).into_iter().chain(amounts::limits(pod));
    !all.any(|(name, amount)| matches!(name.as_str(), "cpu" | "memory") && amount > Quantity::ZERO)
}

fn has_cross_namespace_affinity(pod: &Object) -> bool {
    let affinity = view::spec(pod).affinity();
    let both = [affinity.pod_affinity(), affinity.pod_anti_affinity()];
    let mut terms = both.into_iter().flat_map(|rules| {
        let required = rules.required_during_scheduling_ignored_during_execution();
        let preferred = rules.preferred_during_scheduling_ignored_during_execution();
        required.chain(preferred.map(WeightedPodAffinityTerm::pod_affinity_term))
    });
    terms.any(|term| term.namespaces().next().is_some() || term.namespace_selector().is_set())
}
