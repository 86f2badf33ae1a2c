//! How many replicas items should have. A policy may give each its own number, which takes decoding it.

use crate::context::Context;
use crate::item::Item;
use crate::keys::MAX_REPLICAS;
use bytes::Bytes;
use std::collections::BTreeMap;

pub(crate) enum ReplicaCounts {
    Uniform(usize),
    Own(BTreeMap<Bytes, usize>),
}

impl ReplicaCounts {
    /// An item whose number is unknown should have the replicas that it has.
    pub(crate) fn of(&self, key: &[u8], item: &Item) -> usize {
        match self {
            _ if item.row.is_none() => 0,
            Self::Uniform(replicas) => *replicas,
            Self::Own(counts) => counts.get(key).copied().unwrap_or(item.grants.len()),
        }
    }
}

impl Context {
    /// It runs the application's code, so the view must not be borrowed.
    pub(crate) fn replica_counts(&self) -> ReplicaCounts {
        if let Some(replicas) = self.item_type.policy.uniform_replicas() {
            return ReplicaCounts::Uniform(replicas);
        }
        let items = self.view.borrow().items.clone();
        let counts = items.into_iter().filter_map(|(key, item)| {
            let replicas = self.replicas_of(&key, &item)?;
            Some((key, replicas.min(MAX_REPLICAS)))
        });
        ReplicaCounts::Own(counts.collect())
    }

    /// The number that an item asks for, which may be above the limit. `None` if it is unknown.
    pub(crate) fn asked_replicas(&self, key: &[u8]) -> Option<usize> {
        let item = self.view.borrow().item(key);
        self.item_type.policy.uniform_replicas().or_else(|| self.replicas_of(key, &item))
    }

    /// Says that an item asks for more replicas than it can get, if it does.
    pub(crate) fn excess_replicas(&self, key: &[u8]) -> Option<String> {
        let asked = self.asked_replicas(key).filter(|asked| *asked > MAX_REPLICAS)?;
        Some(format!("it asks for {asked} replicas, the limit is {MAX_REPLICAS}"))
    }

    fn replicas_of(&self, key: &[u8], item: &Item) -> Option<usize> {
        self.item_type.replicas(&self.item_type.candidate(key, item).ok()??)
    }
}
