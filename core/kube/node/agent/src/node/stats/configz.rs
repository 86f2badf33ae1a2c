//! `/configz`: those fields of a `KubeletConfiguration` that this node has a setting for.

use crate::NodeResources;
use crate::base::capacity::{disk_bytes, least_free};
use crate::context::NodeContext;
use quorate_kinds::k8s_openapi::api::core::v1::Taint;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

/// The settings of an agent that are not among its options.
pub(crate) struct Settings<'a> {
    pub(crate) resources: &'a NodeResources,
    pub(crate) taints: &'a [Taint],
    pub(crate) unsafe_sysctls: &'a [String],
    pub(crate) logs_dir: Option<&'a Path>,
}

impl Settings<'_> {
    /// The text of the page. What is not set is left out.
    pub(crate) fn page(&self, node: &NodeContext) -> String {
        let options = &node.options;
        let (disk, _) = disk_bytes(&options.dir);
        let mut eviction = json!({ "nodefs.available": least_free(disk).to_string() });
        if let Some(limits) = &options.memory_pressure {
            let bytes = i64::try_from(limits.least_available_bytes).unwrap_or(i64::MAX);
            eviction["memory.available"] = json!(quorate_types::Quantity::from_units(bytes));
        }
        let mut config = json!({
            "address": options.host_ip(),
            "port": options.port,
            "authentication": { "anonymous": { "enabled": false } },
            "clusterDomain": crate::dns::DOMAIN,
            "maxPods": options.capacity.pods,
            "systemReserved": self.resources.reserved,
            "evictionHard": eviction,
            "nodeStatusUpdateFrequency": duration(options.heartbeat),
            "nodeLeaseDurationSeconds": options.lease_duration.as_secs(),
            "crashLoopBackOff": { "maxContainerRestartPeriod": duration(options.restart_back_off.max) },
            "registerWithTaints": self.taints,
            "allowedUnsafeSysctls": self.unsafe_sysctls,
            "staticPodPath": options.manifests.as_deref().map(Path::to_string_lossy),
            "podLogsDir": self.logs_dir.map(Path::to_string_lossy),
        });
        if let Value::Object(fields) = &mut config {
            fields.retain(|_, value| ![Value::Null, json!([]), json!({})].contains(value));
        }
        json!({ "kubeletconfig": config }).to_string()
    }
}

/// In a form that Go's `time.ParseDuration` reads.
fn duration(time: Duration) -> String {
    format!("{}s", time.as_secs_f64())
}
