//! The filters that depend only on a node itself, and not on its pods.

use super::runtime_class;
use crate::placement::NodeTerm;
use crate::{NodeInfo, PodInfo, Refusal};
use quorate_kinds::{Taint, tolerates};

#[derive(Clone, Debug)]
pub(crate) enum NodeCheck {
    Ready,
    Taints,
    NodeSelector,
    NodeAffinity,
    RuntimeClass,
    /// The node affinity that a profile adds to its pods' own.
    AddedAffinity(Vec<NodeTerm>),
}

impl NodeCheck {
    pub(crate) const DEFAULT: [Self; 5] =
        [Self::Ready, Self::Taints, Self::NodeSelector, Self::NodeAffinity, Self::RuntimeClass];

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Ready => "NodeReady",
            Self::Taints => "TaintToleration",
            Self::NodeSelector => "NodeSelector",
            Self::NodeAffinity | Self::AddedAffinity(_) => "NodeAffinity",
            Self::RuntimeClass => "RuntimeClass",
        }
    }

    pub(crate) fn filter(&self, pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
        match self {
            Self::Ready => ready(pod, node),
            Self::Taints => taints(pod, node),
            Self::NodeSelector => selector(pod, node),
            Self::NodeAffinity => affinity(pod, node),
            Self::RuntimeClass => runtime_class::check(pod, node),
            Self::AddedAffinity(terms) if terms.iter().any(|term| term.matches(node)) => Ok(()),
            Self::AddedAffinity(_) => {
                Err(Refusal("node(s) didn't match scheduler-enforced node affinity".to_owned()))
            }
        }
    }
}

/// The node must have the condition `Ready` and must not be cordoned, unless the pod tolerates
/// that.
fn ready(pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
    if node.unschedulable && !tolerates_cordon(pod) {
        return Err(Refusal("node(s) were unschedulable".to_owned()));
    }
    if !node.ready {
        return Err(Refusal("node(s) were not ready".to_owned()));
    }
    Ok(())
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

/// The pod must tolerate every `NoSchedule` and `NoExecute` taint.
fn taints(pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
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

/// The node must have every label of `spec.nodeSelector`.
fn selector(pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
    let fits = |(key, value): (&String, &String)| node.labels.get(key) == Some(value);
    if pod.node_selector.iter().all(fits) {
        return Ok(());
    }
    Err(Refusal("node(s) didn't match Pod's node selector".to_owned()))
}

/// At least one required term of `spec.affinity.nodeAffinity` must match the node.
fn affinity(pod: &PodInfo, node: &NodeInfo) -> Result<(), Refusal> {
    match &pod.placement.nodes {
        Some(terms) if !terms.iter().any(|term| term.matches(node)) => {
            Err(Refusal("node(s) didn't match Pod's node affinity".to_owned()))
        }
        _ => Ok(()),
    }
}
