//! Limits of the store: how much history it keeps, and how large it may grow.

use super::ClusterBuilder;
use crate::Error;
use quorate_store::AutoCompaction;
use std::time::Duration;

/// With less, the buffers of the database alone would take a large part of the quota.
const MIN_QUOTA_BYTES: u64 = 16 * 1024 * 1024;

impl ClusterBuilder {
    pub(super) fn check_limits(&self) -> Result<(), Error> {
        let fail = |field, reason: &str| Err(Error::Builder { field, reason: reason.to_owned() });
        match self.history.kept {
            AutoCompaction::Periodic(time) if time < Duration::from_secs(1) => {
                return fail("history", "must be a second or longer, so that watches can continue");
            }
            AutoCompaction::Revision(..1) => {
                return fail("history_revisions", "must be 1 or more");
            }
            _ => {}
        }
        if self.history.quota < MIN_QUOTA_BYTES {
            return fail("quota", "must be 16 MiB or more");
        }
        Ok(())
    }

    /// How long the store keeps old revisions of its objects: 5 minutes by default, as in Kubernetes.
    ///
    /// An interrupted watch or paginated list can resume within that time. After it, the client must list again, which
    /// caches do automatically. The store may keep up to twice as much history, and keeps less when it is nearly full.
    #[must_use]
    pub fn history(mut self, time: Duration) -> Self {
        self.history.kept = AutoCompaction::Periodic(time);
        self
    }

    /// Keeps this number of revisions, regardless of their age; see [`Self::history`]. The limit is enforced every five
    /// minutes.
    #[must_use]
    pub fn history_revisions(mut self, revisions: u64) -> Self {
        self.history.kept = AutoCompaction::Revision(i64::try_from(revisions).unwrap_or(i64::MAX));
        self
    }

    /// The size that the store may reach on each member's disk, without the Raft log: 2 GiB by default, as in etcd.
    /// Every object counts twice: once as the current value and once in the history.
    ///
    /// A full store rejects new objects until some are deleted; running pods are not affected.
    #[must_use]
    pub fn quota(mut self, bytes: u64) -> Self {
        self.history.quota = bytes;
        self
    }
}
