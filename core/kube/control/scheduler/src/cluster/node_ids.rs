//! Node ids that stay the same while other nodes come and go.

use std::collections::HashMap;

/// The id of a node. It is reused only after the node was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeId(usize);

/// Maps node ids to positions in the list of nodes and back.
#[derive(Debug, Default)]
pub(super) struct NodeIds {
    by_name: HashMap<String, NodeId>,
    /// By position.
    at: Vec<NodeId>,
    /// By id.
    positions: Vec<usize>,
    unused: Vec<NodeId>,
}

impl NodeIds {
    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.by_name.get(name).map(|id| self.positions[id.0])
    }

    pub(super) fn position_of(&self, id: NodeId) -> usize {
        self.positions[id.0]
    }

    pub(super) fn id(&self, position: usize) -> NodeId {
        self.at[position]
    }

    pub(super) fn insert(&mut self, position: usize, name: String) {
        let id = self.unused.pop().unwrap_or_else(|| {
            self.positions.push(0);
            NodeId(self.positions.len() - 1)
        });
        self.at.insert(position, id);
        self.by_name.insert(name, id);
        self.renumber(position);
    }

    pub(super) fn remove(&mut self, position: usize, name: &str) {
        self.unused.push(self.at.remove(position));
        self.by_name.remove(name);
        self.renumber(position);
    }

    fn renumber(&mut self, from: usize) {
        for (position, id) in self.at.iter().enumerate().skip(from) {
            self.positions[id.0] = position;
        }
    }
}
