//! The pods of the scenarios.

use super::{MEASURED, PRIORITY};
use crate::Outcome;
use quorate::json;
use quorate::resources::Object;
use quorate::serde_json::Value;

/// The prefix of the initial pods' namespaces.
pub(super) const INITIAL_NAMESPACE_PREFIX: &str = "before-";

const HOST: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// The properties of a pod.
#[derive(Clone, Copy)]
pub(crate) struct Template {
    /// The value of the label `color`; empty for no label.
    color: &'static str,
    cpu: &'static str,
    /// The fields of the spec, except the container.
    spec: fn() -> Value,
}

pub(super) const PLAIN: Template = Template { color: "", cpu: "100m", spec: || json!({}) };
pub(super) const ANTI_AFFINITY: Template = Template {
    color: "green",
    spec: || json!({ "affinity": { "podAntiAffinity": { REQUIRED: [term("green", HOST)] } } }),
    ..PLAIN
};
pub(super) const AFFINITY: Template = Template {
    color: "blue",
    spec: || json!({ "affinity": { "podAffinity": { REQUIRED: [term("blue", ZONE)] } } }),
    ..PLAIN
};
pub(super) const PREFERRED_AFFINITY: Template = Template {
    color: "red",
    spec: || json!({ "affinity": { "podAffinity": { PREFERRED: [weighted("red")] } } }),
    ..PLAIN
};
pub(super) const PREFERRED_ANTI_AFFINITY: Template = Template {
    color: "yellow",
    spec: || json!({ "affinity": { "podAntiAffinity": { PREFERRED: [weighted("yellow")] } } }),
    ..PLAIN
};
/// Anti-affinity to pods with a label in any namespace.
pub(super) const NAMESPACE_SELECTOR: Template = Template {
    color: "green",
    spec: || {
        let devops = json!({ "matchLabels": { "team": "devops" } });
        let term = json!({ "labelSelector": color("green"), "topologyKey": HOST,
            "namespaceSelector": devops });
        json!({ "affinity": { "podAntiAffinity": { REQUIRED: [term] } } })
    },
    ..PLAIN
};
pub(super) const NODE_AFFINITY: Template = Template {
    spec: || {
        let zones = json!({ "key": ZONE, "operator": "In", "values": ["zone1", "zone2"] });
        let terms = json!({ "nodeSelectorTerms": [{ "matchExpressions": [zones] }] });
        json!({ "affinity": { "nodeAffinity": { REQUIRED: terms } } })
    },
    ..PLAIN
};
pub(super) const SPREAD: Template =
    Template { color: "blue", spec: || spread("DoNotSchedule"), ..PLAIN };
pub(super) const PREFERRED_SPREAD: Template =
    Template { color: "blue", spec: || spread("ScheduleAnyway"), ..PLAIN };
/// Four of these leave too little of a node for one of [`HIGH_PRIORITY`].
pub(super) const LOW_PRIORITY: Template =
    Template { cpu: "900m", spec: || json!({ "terminationGracePeriodSeconds": 0 }), ..PLAIN };
pub(super) const HIGH_PRIORITY: Template =
    Template { cpu: "3", spec: || json!({ "priorityClassName": PRIORITY }), ..PLAIN };
/// Requests more than any node has.
pub(super) const TOO_LARGE: Template = Template { cpu: "9", ..HIGH_PRIORITY };

impl Template {
    /// The pod, without a name.
    pub(super) fn pod(&self) -> Outcome<Object> {
        let resources = json!({ "requests": { "cpu": self.cpu, "memory": "500Mi" } });
        let mut spec = (self.spec)();
        spec["containers"] = json!([{ "name": "pause", "image": "registry.k8s.io/pause:3.10",
            "ports": [{ "containerPort": 80 }], "resources": resources }]);
        let mut pod = json!({ "apiVersion": "v1", "kind": "Pod", "spec": spec });
        if !self.color.is_empty() {
            pod["metadata"] = json!({ "labels": { "color": self.color } });
        }
        Ok(Object::from_value(pod)?)
    }
}

fn color(color: &str) -> Value {
    json!({ "matchLabels": { "color": color } })
}

/// An affinity term for pods of this color, both measured and initial ones.
fn term(of: &str, topology: &str) -> Value {
    let namespaces = [format!("{INITIAL_NAMESPACE_PREFIX}0"), MEASURED.to_owned()];
    json!({ "labelSelector": color(of), "topologyKey": topology, "namespaces": namespaces })
}

fn weighted(of: &str) -> Value {
    json!({ "weight": 1, "podAffinityTerm": term(of, HOST) })
}

fn spread(otherwise: &str) -> Value {
    json!({ "topologySpreadConstraints": [{ "maxSkew": 5, "topologyKey": ZONE,
        "whenUnsatisfiable": otherwise, "labelSelector": color("blue") }] })
}
