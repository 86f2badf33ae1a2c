//! `/configz`: those fields of a `KubeletConfiguration` that this node has a setting for.

use crate::base::capacity::{disk_bytes, least_free};
use crate::context::NodeContext;
use crate::node::admission::AllowedSysctls;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

/// The text of the page. What is not set is left out.
pub(crate) fn page(node: &NodeContext) -> String {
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
        "maxPods": node.capacity("pods").units(),
        "systemReserved": options.resources.reserved,
        "evictionHard": eviction,
        "nodeStatusUpdateFrequency": duration(options.heartbeat),
        "nodeLeaseDurationSeconds": options.lease_duration.as_secs(),
        "crashLoopBackOff": { "maxContainerRestartPeriod": duration(options.restart_back_off.max) },
        "registerWithTaints": options.taints,
        "allowedUnsafeSysctls": AllowedSysctls::new(&options.allowed_unsafe_sysctls).patterns(),
        "staticPodPath": options.manifests.as_deref().map(Path::to_string_lossy),
        "podLogsDir": options.pod_logs_dir.as_deref().map(Path::to_string_lossy),
    });
    if let Value::Object(fields) = &mut config {
        fields.retain(|_, value| ![Value::Null, json!([]), json!({})].contains(value));
    }
    json!({ "kubeletconfig": config }).to_string()
}

/// In a form that Go's `time.ParseDuration` reads.
fn duration(time: Duration) -> String {
    format!("{}s", time.as_secs_f64())
}
