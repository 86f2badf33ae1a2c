//! Why nodes cannot take a pod.

use std::collections::BTreeMap;
use std::fmt;

pub use quorate_planner::Refusal;

/// Why no node can take a pod: the reasons, each with the number of nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unschedulable {
    /// Number of nodes.
    pub(crate) nodes: usize,
    /// Nodes by reason.
    pub(crate) reasons: BTreeMap<Refusal, usize>,
}

impl fmt::Display for Unschedulable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0/{} nodes are available", self.nodes)?;
        quorate_planner::write_refusals(f, &self.reasons)
    }
}
