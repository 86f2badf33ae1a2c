//! The events that a kubelet records when the conditions of its node change.

use crate::context::NodeContext;
use crate::lifecycle::status::ContainerEvent;
use quorate_kinds::k8s_openapi::api::core::v1::NodeStatus;

/// Each condition, with the reasons for becoming false and true.
const REASONS: [(&str, [&str; 2]); 4] = [
    ("MemoryPressure", ["NodeHasSufficientMemory", "NodeHasInsufficientMemory"]),
    ("DiskPressure", ["NodeHasNoDiskPressure", "NodeHasDiskPressure"]),
    ("PIDPressure", ["NodeHasSufficientPID", "NodeHasInsufficientPID"]),
    ("Ready", ["NodeNotReady", "NodeReady"]),
];

pub(super) fn record_changes(node: &NodeContext, before: &NodeStatus, now: &NodeStatus) {
    let name = &node.options.node_name;
    for (type_, reasons) in REASONS {
        let holds = |of: &NodeStatus| {
            Some(of.conditions.iter().flatten().find(|it| it.type_ == type_)?.status == "True")
        };
        if let Some(is) = holds(now).filter(|is| Some(*is) != holds(before)) {
            let reason = reasons[usize::from(is)];
            let message = format!("Node {name} status is now: {reason}");
            node.events.record_of_node(name, ContainerEvent::normal("", reason, message));
        }
    }
    let [former, boot] =
        [before, now].map(|of| of.node_info.as_ref().map_or("", |it| it.boot_id.as_str()));
    if !former.is_empty() && former != boot {
        let message = format!("Node {name} has been rebooted, boot id: {boot}");
        node.events.record_of_node(name, ContainerEvent::warning("", "Rebooted", message));
    }
}
