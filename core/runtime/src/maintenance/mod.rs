//! Disk space, history, integrity and backups of the store.

#[cfg(feature = "raft")]
mod backup;
#[cfg(feature = "raft")]
mod durable;
#[cfg(feature = "client")]
mod fetch;
#[cfg(feature = "raft")]
mod transfer;

#[cfg(feature = "client")]
pub(crate) use fetch::BackupSource;
#[cfg(feature = "raft")]
pub(crate) use {backup::take_backups, transfer::serve_backups};

use crate::{Instance, Result};
use quorate_embedded::RunningMember;
use quorate_store::{Error as StoreError, RangeRequest};
use quorate_types::{MemberId, Revision};
use std::sync::Arc;

/// Inspects the store, and frees space in it. History is compacted and space is freed
/// automatically, so this is for operators who cannot wait.
#[derive(Clone, Copy, Debug)]
pub struct Maintenance<'a> {
    instance: &'a Instance,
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

impl StoreSize {
    #[doc(hidden)]
    #[must_use]
    pub fn new(member: MemberId, bytes: u64, quota: u64, full: bool) -> Self {
        Self { member, bytes, quota, full }
    }
}

/// # Maintenance
impl Instance {
    /// Disk space, history and integrity of the store.
    #[must_use]
    pub fn maintenance(&self) -> Maintenance<'_> {
        Maintenance { instance: self }
    }
}

impl Maintenance<'_> {
    /// Compacts all history now, and returns the oldest revision that can still be read.
    ///
    /// # Errors
    /// The store has no leader that answers.
    pub async fn compact(&self) -> Result<Revision> {
        let store = self.instance.unguarded_store();
        let now = store.range(RangeRequest::key("/quorate")).await?.revision;
        match store.compact(now).await {
            Ok(()) => Ok(now),
            Err(StoreError::Compacted { compacted, .. }) => Ok(compacted),
            Err(error) => Err(error.into()),
        }
    }

    /// The members in this process.
    #[doc(hidden)]
    #[must_use]
    pub fn running(&self) -> Vec<Arc<dyn RunningMember>> {
        self.instance.backend().map(|backend| backend.members()).unwrap_or_default()
    }

    /// One of them that knows a leader, if possible.
    #[doc(hidden)]
    pub fn any(&self) -> Result<Arc<dyn RunningMember>, StoreError> {
        let members = self.running().into_iter();
        members
            .min_by_key(|member| member.store().status().leader.is_none())
            .ok_or_else(|| StoreError::unavailable("no member of the store runs in this process"))
    }
}
