//! Where the pods of one controller are.
//!
//! Planning needs for every pod how its siblings are spread. They may be on all nodes, so the
//! counts are kept up to date instead of being computed each time.

use super::Domains;
use super::node_counts::NodeCounts;
use super::node_ids::NodeId;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The pods of one controller on nodes.
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    nodes: NodeCounts,
    /// The number of nodes by how many of the pods they have.
    nodes_with: BTreeMap<i64, usize>,
    /// The number in each zone. `None` if it was not needed since the zones changed.
    zones: Mutex<Option<(Arc<Domains>, Vec<i64>)>>,
}

impl Replicas {
    /// Adds a pod on the node at this position. `zones` are the current zones, if known.
    pub(super) fn add(&mut self, node: NodeId, at: usize, zones: Option<&Arc<Domains>>) {
        let now = self.nodes.add(node);
        self.recount(now - 1, now);
        self.shift(1, at, zones);
    }

    /// Removes a pod on the node at this position.
    pub(super) fn remove(&mut self, node: NodeId, at: usize, zones: Option<&Arc<Domains>>) {
        if let Some(now) = self.nodes.remove(node) {
            self.recount(now + 1, now);
            self.shift(-1, at, zones);
        }
    }

    /// Records that a node's count has changed.
    fn recount(&mut self, before: i64, now: i64) {
        if let Some(nodes) = self.nodes_with.get_mut(&before) {
            *nodes -= 1;
            if *nodes == 0 {
                self.nodes_with.remove(&before);
            }
        }
        if now > 0 {
            *self.nodes_with.entry(now).or_default() += 1;
        }
    }

    fn shift(&mut self, pods: i64, at: usize, zones: Option<&Arc<Domains>>) {
        if let Some((known, counts)) = self.zones.get_mut()
            && zones.is_some_and(|zones| Arc::ptr_eq(known, zones))
        {
            counts[known.of[at]] += pods;
        } else {
            *self.zones.get_mut() = None;
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// The nodes that have some of the pods, with their number.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (NodeId, i64)> {
        self.nodes.iter()
    }

    /// The number on a node.
    pub(crate) fn on(&self, node: NodeId) -> i64 {
        self.nodes.on(node)
    }

    /// The largest number on a node.
    pub(crate) fn most(&self) -> i64 {
        self.nodes_with.last_key_value().map_or(0, |(most, _)| *most)
    }

    /// The number in each zone; the last entry is for nodes without a zone.
    pub(super) fn by_zone(
        &self,
        zones: &Arc<Domains>,
        position: impl Fn(NodeId) -> usize,
    ) -> Vec<i64> {
        if let Some((known, counts)) = &*self.zones.lock()
            && Arc::ptr_eq(known, zones)
        {
            return counts.clone();
        }
        let mut counts = vec![0; zones.count + 1];
        for (node, pods) in self.nodes.iter() {
            counts[zones.of[position(node)]] += pods;
        }
        *self.zones.lock() = Some((Arc::clone(zones), counts.clone()));
        counts
    }
}
