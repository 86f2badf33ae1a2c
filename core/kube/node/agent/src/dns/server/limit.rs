//! A limit that clients share: each gets at most half of what the others leave.

use quorate_seams::sync::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// Clones share it.
#[derive(Clone, Debug)]
pub(super) struct FairLimit(Arc<Mutex<Counts>>);

#[derive(Debug)]
struct Counts {
    free: usize,
    held: BTreeMap<IpAddr, usize>,
}

/// Counts for a client until it is dropped.
pub(super) struct Permit(FairLimit, IpAddr);

impl FairLimit {
    pub(super) fn new(all: usize) -> Self {
        Self(Arc::new(Mutex::new(Counts { free: all, held: BTreeMap::new() })))
    }

    pub(super) fn try_acquire(&self, client: IpAddr) -> Option<Permit> {
        let mut counts = self.0.lock();
        if counts.held.get(&client).copied().unwrap_or(0) >= counts.free {
            return None;
        }
        counts.free -= 1;
        *counts.held.entry(client).or_default() += 1;
        Some(Permit(self.clone(), client))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Self(FairLimit(counts), client) = self;
        let mut counts = counts.lock();
        counts.free += 1;
        if let Some(held) = counts.held.remove(client).filter(|held| *held > 1) {
            counts.held.insert(*client, held - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_greedy_client_leaves_half_for_others() {
        let limit = FairLimit::new(16);
        let take = |host| -> Vec<Permit> {
            (0..100).filter_map(|_| limit.try_acquire([127, 0, 0, host].into())).collect()
        };
        assert_eq!([1, 2, 3].map(take).each_ref().map(Vec::len), [8, 4, 2]);
        assert!(limit.0.lock().held.is_empty());
        assert_eq!(take(3).len(), 8);
    }
}
