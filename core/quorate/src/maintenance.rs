//! Maintenance of a long-running cluster: disk space, history, backups, members.
//!
//! Place: on top of the store members in this process, which carry out each operation. History is compacted and space
//! is freed automatically; these functions are for operators who want to inspect the store, or cannot wait.

use crate::cluster::{LocalMember, LocalMembers};
use crate::{Cluster, Error};
use quorate_embedded::{MemberLauncher, RunningMember};
use quorate_network::ClusterRange;
use quorate_resources::Objects;
use quorate_store::{Error as StoreError, RangeRequest};
use quorate_types::{MemberId, Revision};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use tokio::sync::Mutex;

#[cfg(feature = "raft")]
mod durable;
#[cfg(feature = "raft")]
mod members;

/// Inspects and changes the store of a cluster: disk space, history, backups and members. See [`Cluster::maintenance`].
#[derive(Clone, Copy, Debug)]
pub struct Maintenance<'a> {
    upkeep: &'a StoreHandle,
}

/// The parts of a cluster that maintenance needs. It does not keep members running.
#[derive(Clone)]
pub(crate) struct StoreHandle {
    seats: Weak<Mutex<BTreeMap<MemberId, LocalMember>>>,
    launcher: Arc<dyn MemberLauncher>,
    objects: Objects,
    range: ClusterRange,
}

impl fmt::Debug for StoreHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreHandle").field("members", &self.launcher.ids()).finish_non_exhaustive()
    }
}

impl StoreHandle {
    pub(crate) fn new(
        seats: &LocalMembers,
        launcher: &Arc<dyn MemberLauncher>,
        objects: &Objects,
        range: ClusterRange,
    ) -> Self {
        let (seats, launcher) = (Arc::downgrade(seats), Arc::clone(launcher));
        Self { seats, launcher, objects: objects.clone(), range }
    }

    pub(crate) fn maintenance(&self) -> Maintenance<'_> {
        Maintenance { upkeep: self }
    }

    /// The members of this process.
    pub(crate) async fn running(&self) -> Vec<Arc<dyn RunningMember>> {
        let Some(seats) = self.seats.upgrade() else { return Vec::new() };
        seats.lock().await.values().map(|seat| seat.member.clone()).collect()
    }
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

impl Cluster {
    /// Disk space, history, backups and members of the cluster.
    ///
    /// ```no_run
    /// # async fn run(cluster: quorate::Cluster) -> Result<(), quorate::Error> {
    /// let maintenance = cluster.maintenance();
    /// for size in maintenance.sizes().await? {
    ///     println!("member {}: {} of {} bytes", size.member, size.bytes, size.quota);
    /// }
    /// maintenance.backup("/backups/monday").await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn maintenance(&self) -> Maintenance<'_> {
        self.upkeep.maintenance()
    }
}

impl Maintenance<'_> {
    /// The store's leader, as far as this process knows.
    pub(crate) fn leader(&self) -> Option<MemberId> {
        self.upkeep.objects.store().status().leader
    }

    /// Compacts all history now, and returns the oldest revision that can still be read. Interrupted watches and
    /// paginated lists must start again.
    ///
    /// # Errors
    /// The store has no leader that answers.
    pub async fn compact(&self) -> Result<Revision, Error> {
        let store = self.upkeep.objects.store();
        let now = store.range(RangeRequest::key("/quorate")).await?.revision;
        match store.compact(now).await {
            Ok(()) => Ok(now),
            Err(StoreError::Compacted { compacted, .. }) => Ok(compacted),
            Err(error) => Err(error.into()),
        }
    }
}
