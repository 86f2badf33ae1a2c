//! `NodeUsage`, the resource usage of a node's pods: the only kind that Kubernetes does not have.
//!
//! Node agents write one object for each node, with the node's name. `kubectl top` and autoscalers
//! read it, so that every member of the control plane can provide the data.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use quorate_resources::Kind;
use quorate_types::Quantity;
use serde::{Deserialize, Serialize};

/// The annotation with the usage of the whole machine, as JSON.
const MACHINE: &str = "quorate.dev/machine-usage";

/// The resource usage of a node's pods.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeUsage {
    /// The name is that of the node.
    pub metadata: ObjectMeta,
    /// When it was measured, in seconds since the Unix epoch.
    #[serde(default)]
    pub measured_at: i64,
    /// The time over which CPU usage was measured, in seconds.
    #[serde(default)]
    pub window_seconds: i64,
    /// The running pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<PodUsage>,
}

/// The resource usage of a pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodUsage {
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub name: String,
    /// The running containers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub containers: Vec<ContainerUsage>,
}

/// The resource usage of a container.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContainerUsage {
    /// Name of the container.
    pub name: String,
    /// Average CPU usage in millionths of a core.
    #[serde(default)]
    pub cpu_micros: u64,
    /// Memory usage in bytes.
    #[serde(default)]
    pub memory_bytes: u64,
}

impl Kind for NodeUsage {
    const GROUP: &'static str = "quorate.dev";
    const VERSION: &'static str = "v1";
    const KIND: &'static str = "NodeUsage";
    const PLURAL: &'static str = "nodeusages";
    const NAMESPACED: bool = false;
}

impl NodeUsage {
    /// The usage of the whole machine, with programs outside pods; `None` if the agent does not report it.
    #[must_use]
    #[doc(hidden)]
    pub fn machine(&self) -> Option<ContainerUsage> {
        serde_json::from_str(self.metadata.annotations.as_ref()?.get(MACHINE)?).ok()
    }

    /// Sets what [`NodeUsage::machine`] returns.
    #[doc(hidden)]
    pub fn set_machine(&mut self, usage: &ContainerUsage) {
        let text = serde_json::json!(usage).to_string();
        self.metadata.annotations.get_or_insert_default().insert(MACHINE.to_owned(), text);
    }
}

impl ContainerUsage {
    /// CPU usage.
    #[must_use]
    pub fn cpu(&self) -> Quantity {
        Quantity::from_milli(i128::from(self.cpu_micros.div_ceil(1000)))
    }

    /// Memory usage.
    #[must_use]
    pub fn memory(&self) -> Quantity {
        Quantity::from_milli(i128::from(self.memory_bytes) * 1000)
    }
}

/// The schema of the kind.
#[cfg(feature = "schemas")]
pub(crate) fn schema() -> serde_json::Value {
    let number = |text: &str| serde_json::json!({ "type": "integer", "format": "int64", "description": text });
    let text = |text: &str| serde_json::json!({ "type": "string", "description": text });
    let list = |text: &str, fields: serde_json::Value| {
        serde_json::json!({ "type": "array", "description": text,
            "items": { "type": "object", "properties": fields } })
    };
    let containers = serde_json::json!({
        "name": text("Name of the container."),
        "cpuMicros": number("Average CPU usage in millionths of a core."),
        "memoryBytes": number("Memory usage in bytes."),
    });
    let pods = serde_json::json!({
        "namespace": text("Namespace of the pod."), "name": text("Name of the pod."),
        "containers": list("The running containers.", containers),
    });
    let metadata = "#/components/schemas/io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";
    serde_json::json!({
        "type": "object",
        "description": "NodeUsage is the resource usage of a node's pods, as measured by the node's agent.",
        "properties": {
            "apiVersion": text("Version of the kind."), "kind": text("The kind."),
            "metadata": { "allOf": [{ "$ref": metadata }] },
            "measuredAt": number("When it was measured, in seconds since the Unix epoch."),
            "windowSeconds": number("The time over which CPU usage was measured, in seconds."),
            "pods": list("The running pods.", pods),
        },
    })
}
