//! Filter: the node is ready and not cordoned.

use crate::{Filter, NodeInfo, PodInfo, Refusal, SchedulerProfile};
use quorate_kinds::{Taint, tolerates};

/// The node must have the condition `Ready` and must not be cordoned, unless the pod tolerates
/// that.
#[derive(Clone, Copy, Debug)]
pub struct Ready;

impl Filter for Ready {
    fn name(&self) -> &'static str {
        "NodeReady"
    }

    fn filter(&self, pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
        if node.unschedulable && !tolerates_cordon(pod) {
            return Err(Refusal("node(s) were unschedulable".to_owned()));
        }
        if !node.ready {
            return Err(Refusal("node(s) were not ready".to_owned()));
        }
        Ok(())
    }

    fn enable_in(&self, profile: &mut SchedulerProfile) -> bool {
        profile.add_node_filter(*self);
        true
    }
}

/// Whether the pod tolerates the taint of cordoned nodes, as the pods of a DaemonSet do.
fn tolerates_cordon(pod: &PodInfo) -> bool {
    let taint = Taint {
        key: "node.kubernetes.io/unschedulable".to_owned(),
        effect: "NoSchedule".to_owned(),
        ..Taint::default()
    };
    pod.tolerations.iter().any(|toleration| tolerates(toleration, &taint))
}
