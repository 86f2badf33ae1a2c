//! Filter: the pod's node affinity.

use crate::placement::NodeTerm;
use crate::{Filter, NodeInfo, PodInfo, Refusal, SchedulerProfile};

/// At least one required term of `spec.affinity.nodeAffinity` must match the node.
#[derive(Clone, Copy, Debug)]
pub struct NodeAffinity;

impl Filter for NodeAffinity {
    fn name(&self) -> &'static str {
        "NodeAffinity"
    }

    fn filter(&self, pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
        match &pod.placement.nodes {
            Some(terms) if !terms.iter().any(|term| term.matches(node)) => {
                Err(Refusal("node(s) didn't match Pod's node affinity".to_owned()))
            }
            _ => Ok(()),
        }
    }

    fn enable_in(&self, profile: &mut SchedulerProfile) -> bool {
        profile.add_node_filter(*self);
        true
    }
}

/// Filter: the node affinity that a profile adds to its pods' own.
#[derive(Clone, Debug)]
pub(crate) struct AddedAffinity(pub(crate) Vec<NodeTerm>);

impl Filter for AddedAffinity {
    fn name(&self) -> &'static str {
        "NodeAffinity"
    }

    fn filter(&self, _: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
        if self.0.iter().any(|term| term.matches(node)) {
            return Ok(());
        }
        Err(Refusal("node(s) didn't match scheduler-enforced node affinity".to_owned()))
    }
}
