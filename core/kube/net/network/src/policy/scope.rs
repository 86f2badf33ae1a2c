//! Which pods of a [`view`](super::view) each node needs: the [`Audiences`] of one snapshot, by node. Pure.

use super::audience::{Audiences, NodeNames};
use quorate_reconcile::Snapshot;
use quorate_resources::derived::Multimap;
use quorate_types::ObjectKey;
use std::collections::BTreeSet;

/// The pods that each node has to know to enforce policies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeScopes {
    /// Those that all nodes need.
    common: BTreeSet<ObjectKey>,
    /// By node.
    own: Multimap<String, ObjectKey>,
    /// The peers of policies, by the nodes of the pods that these select.
    peers: Multimap<NodeNames, ObjectKey>,
}

impl NodeScopes {
    /// Reads them from a snapshot. If there are no policies, no other objects are read.
    #[must_use]
    pub fn read(snapshot: &Snapshot) -> Self {
        let audiences = Audiences::read(snapshot);
        let mut scopes = Self::default();
        for (pod, _) in audiences.sources.peers.parts() {
            let audience = audiences.of(pod);
            if let Some(node) = audience.own {
                scopes.own.insert(node, pod.clone());
            }
            if audience.is_everybody {
                scopes.common.insert(pod.clone());
            }
            for nodes in audience.others {
                scopes.peers.insert(nodes, pod.clone());
            }
        }
        scopes
    }

    /// The pods of a node.
    pub fn own(&self, node: &str) -> impl Iterator<Item = &ObjectKey> + use<'_> {
        self.own.get(node)
    }

    /// The further pods that these nodes need, some of them several times.
    pub fn others<'s>(
        &'s self,
        nodes: &'s BTreeSet<String>,
    ) -> impl Iterator<Item = &'s ObjectKey> {
        let groups = self.peers.keys().filter(|selected| !selected.is_disjoint(nodes));
        self.common.iter().chain(groups.flat_map(|selected| self.peers.get(selected)))
    }
}
