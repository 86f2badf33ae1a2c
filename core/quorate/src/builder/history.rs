//! Limits of the store: how much history it keeps, and how large it may grow.

use super::ClusterBuilder;
use quorate_store::AutoCompaction;
use std::time::Duration;

impl ClusterBuilder {
    /// How long the store keeps old revisions of its objects: 5 minutes by default, as in Kubernetes.
    ///
    /// An interrupted watch or paginated list can resume within that time. After it, the client must list again, which
    /// caches do automatically. The store may keep up to twice as much history, and keeps less when it is nearly full.
    #[must_use]
    pub fn history(mut self, time: Duration) -> Self {
        self.store.limits.kept = AutoCompaction::Periodic(time);
        self
    }

    /// Keeps this number of revisions, regardless of their age; see [`Self::history`]. The limit is enforced every five
    /// minutes.
    #[must_use]
    pub fn history_revisions(mut self, revisions: u64) -> Self {
        self.store.limits.kept =
            AutoCompaction::Revision(i64::try_from(revisions).unwrap_or(i64::MAX));
        self
    }

    /// The size that the store may reach on each member's disk, without the Raft log: 2 GiB by default, as in etcd.
    /// Every object counts twice: once as the current value and once in the history.
    ///
    /// A full store rejects new objects until some are deleted; running pods are not affected.
    #[must_use]
    pub fn quota(mut self, bytes: u64) -> Self {
        self.store.limits.quota = bytes;
        self
    }
}
