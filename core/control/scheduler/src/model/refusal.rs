//! Why nodes cannot take a pod.

use std::collections::BTreeMap;
use std::fmt;

/// Why a node cannot take a pod, as `kubectl describe pod` shows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Refusal(pub String);

/// Why no node can take a pod: the reasons, each with the number of nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unschedulable {
    /// Number of nodes.
    pub nodes: usize,
    /// Nodes by reason.
    pub reasons: BTreeMap<Refusal, usize>,
}

impl fmt::Display for Unschedulable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0/{} nodes are available", self.nodes)?;
        let mut separator = ": ";
        for (reason, count) in &self.reasons {
            write!(f, "{separator}{count} {}", reason.0)?;
            separator = ", ";
        }
        f.write_str(".")
    }
}
