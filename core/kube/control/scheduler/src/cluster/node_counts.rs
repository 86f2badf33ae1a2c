//! How many pods of some kind there are on each node.

use super::node_ids::NodeId;

/// The nodes that have such pods, each with their number.
///
/// A sorted vector: planning reads all entries for every pod, but changes only one at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeCounts(Vec<(NodeId, i64)>);

impl NodeCounts {
    pub(super) fn sum<'c>(parts: impl Iterator<Item = &'c Self>) -> Self {
        let mut all: Vec<(NodeId, i64)> = parts.flat_map(Self::iter).collect();
        all.sort_unstable();
        let nodes = all.chunk_by(|a, b| a.0 == b.0);
        Self(nodes.map(|node| (node[0].0, node.iter().map(|(_, count)| count).sum())).collect())
    }

    /// Adds one pod on this node. Returns the new count.
    pub(super) fn add(&mut self, node: NodeId) -> i64 {
        let at = self.place(node).unwrap_or_else(|at| {
            self.0.insert(at, (node, 0));
            at
        });
        self.0[at].1 += 1;
        self.0[at].1
    }

    /// Removes one pod on this node. Returns the new count; `None` if it was zero.
    pub(super) fn remove(&mut self, node: NodeId) -> Option<i64> {
        let at = self.place(node).ok()?;
        self.0[at].1 -= 1;
        let left = self.0[at].1;
        if left == 0 {
            self.0.remove(at);
        }
        Some(left)
    }

    fn place(&self, node: NodeId) -> Result<usize, usize> {
        self.0.binary_search_by_key(&node, |(node, _)| *node)
    }

    /// The number of pods on a node.
    pub(super) fn on(&self, node: NodeId) -> i64 {
        self.place(node).map_or(0, |at| self.0[at].1)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (NodeId, i64)> {
        self.0.iter().copied()
    }
}
