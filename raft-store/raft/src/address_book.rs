//! Addresses and log incarnations of the members, from the newest membership that this member
//! knows.
//!
//! openraft creates a connection once for each term of leadership and never updates the node that
//! it was created for. Without this, a member whose address changed, or whose incarnation was
//! recorded later, would still be called with the old values.

use crate::types::Node;
use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;

/// The members' addresses and the incarnations of their logs.
#[derive(Debug, Default)]
pub(crate) struct AddressBook(Mutex<BTreeMap<u64, Node>>);

impl AddressBook {
    /// Adopts the nodes of a membership. A known incarnation is never forgotten.
    pub(crate) fn update<'a>(&self, nodes: impl Iterator<Item = (&'a u64, &'a Node)>) {
        let mut known = self.0.lock();
        for (id, node) in nodes {
            let entry = known.entry(*id).or_default();
            let incarnation =
                if node.incarnation == 0 { entry.incarnation } else { node.incarnation };
            *entry = Node { incarnation, ..node.clone() };
        }
    }

    /// The node of a member; `otherwise` if no membership has contained it yet.
    pub(crate) fn get(&self, id: u64, otherwise: &Node) -> Node {
        let known = self.0.lock();
        known.get(&id).unwrap_or(otherwise).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_address_counts_and_an_incarnation_stays() {
        let node = |addr: &str, incarnation| Node { incarnation, ..Node::at(addr) };
        let addresses = AddressBook::default();
        assert_eq!(addresses.get(1, &node("a:1", 0)), node("a:1", 0));
        addresses.update([(&1, &node("a:1", 7))].into_iter());
        addresses.update([(&1, &node("b:1", 0))].into_iter());
        assert_eq!(addresses.get(1, &node("a:1", 0)), node("b:1", 7));
    }
}
