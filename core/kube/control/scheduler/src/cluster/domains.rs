//! Topology domains: nodes with the same value of a label.

use crate::NodeInfo;
use std::collections::HashMap;

/// The label of zones, over which the pods of a controller are spread by default.
pub(crate) const ZONE: &str = "topology.kubernetes.io/zone";

/// The domain of each node for one label. All nodes without the label share the last domain.
#[derive(Clone, Debug)]
pub(crate) struct Domains {
    /// By the node's position.
    pub(crate) of: Vec<usize>,
    /// The number of domains, without that of nodes that lack the label.
    pub(crate) count: usize,
    /// Whether every node has the label.
    pub(crate) is_complete: bool,
}

impl Domains {
    pub(super) fn of_label(label: &str, nodes: &[NodeInfo]) -> Self {
        let mut numbers: HashMap<&str, usize> = HashMap::new();
        let found: Vec<Option<usize>> = nodes
            .iter()
            .map(|node| {
                let value = node.labels.get(label)?;
                let next = numbers.len();
                Some(*numbers.entry(value.as_str()).or_insert(next))
            })
            .collect();
        let (count, is_complete) = (numbers.len(), found.iter().all(Option::is_some));
        let of = found.into_iter().map(|domain| domain.unwrap_or(count)).collect();
        Self { of, count, is_complete }
    }

    /// Whether each node is a domain of its own.
    pub(crate) fn are_nodes(&self) -> bool {
        self.count == self.of.len()
    }

    /// Whether a node has the label.
    pub(crate) fn has(&self, at: usize) -> bool {
        self.of[at] < self.count
    }
}
