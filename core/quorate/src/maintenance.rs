//! Maintenance of a long-running cluster: disk space, history, backups, members.
//!
//! It works on top of the store members in this process, which carry out each operation. History is compacted and space
//! is freed automatically; these functions are for operators who want to inspect the store, or cannot wait.

use crate::Error;
use crate::members::StoreHandle;
use quorate_store::{Error as StoreError, RangeRequest};
use quorate_types::{MemberId, Revision};

#[cfg(feature = "raft")]
mod durable;
#[cfg(feature = "raft")]
mod members;

/// Inspects and changes the store of a cluster: disk space, history, backups and members. See
/// [`Cluster::maintenance`](crate::Cluster::maintenance).
#[derive(Clone, Copy, Debug)]
pub struct Maintenance<'a> {
    pub(crate) handle: &'a StoreHandle,
}

/// The size of the store on one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreSize {
    /// The member.
    pub member: MemberId,
    /// Size of its state, on disk and in buffers.
    pub bytes: u64,
    /// The quota: the size that its state may reach.
    pub quota: u64,
    /// Whether the member rejects writes that would make the store grow.
    pub full: bool,
}

impl Maintenance<'_> {
    /// The store's leader, as far as this process knows.
    pub(crate) fn leader(&self) -> Option<MemberId> {
        self.handle.objects.store().status().leader
    }

    /// Compacts all history now, and returns the oldest revision that can still be read. Interrupted watches and
    /// paginated lists must start again.
    ///
    /// # Errors
    /// The store has no leader that answers.
    pub async fn compact(&self) -> Result<Revision, Error> {
        let store = self.handle.objects.store();
        let now = store.range(RangeRequest::key("/quorate")).await?.revision;
        match store.compact(now).await {
            Ok(()) => Ok(now),
            Err(StoreError::Compacted { compacted, .. }) => Ok(compacted),
            Err(error) => Err(error.into()),
        }
    }
}
