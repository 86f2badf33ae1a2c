//! Filter: the pod tolerates the node's taints.

use crate::{Filter, NodeInfo, PodInfo, Refusal, SchedulerProfile};
use quorate_kinds::{Taint, tolerates};

/// The pod must tolerate every `NoSchedule` and `NoExecute` taint.
#[derive(Clone, Copy, Debug)]
pub struct Taints;

impl Filter for Taints {
    fn name(&self) -> &'static str {
        "TaintToleration"
    }

    fn filter(&self, pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
        let repels = |taint: &&Taint| {
            matches!(taint.effect.as_str(), "NoSchedule" | "NoExecute")
                && !pod.tolerations.iter().any(|toleration| tolerates(toleration, taint))
        };
        match node.taints.iter().find(repels) {
            None => Ok(()),
            Some(taint) => {
                let value = taint.value.as_deref().unwrap_or("");
                let text = format!("node(s) had untolerated taint {{{}: {value}}}", taint.key);
                Err(Refusal(text))
            }
        }
    }

    fn enable_in(&self, profile: &mut SchedulerProfile) -> bool {
        profile.add_node_filter(*self);
        true
    }
}
