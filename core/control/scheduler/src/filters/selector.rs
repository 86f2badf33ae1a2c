//! Filter: the pod's node selector.

use crate::{Filter, NodeInfo, PodInfo, Refusal, SchedulerProfile};

/// The node must have every label of `spec.nodeSelector`.
#[derive(Clone, Copy, Debug)]
pub struct NodeSelector;

impl Filter for NodeSelector {
    fn name(&self) -> &'static str {
        "NodeSelector"
    }

    fn filter(&self, pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
        let fits = |(key, value): (&String, &String)| node.labels.get(key) == Some(value);
        if pod.node_selector.iter().all(fits) {
            return Ok(());
        }
        Err(Refusal("node(s) didn't match Pod's node selector".to_owned()))
    }

    fn enable_in(&self, profile: &mut SchedulerProfile) -> bool {
        profile.add_node_filter(*self);
        true
    }
}
