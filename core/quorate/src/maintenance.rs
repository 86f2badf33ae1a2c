//! Maintenance of a long-running cluster: disk space, history, backups, members.
//!
//! The cluster's instance carries out each operation, with the members in this process. History is compacted and space
//! is freed automatically; these functions are for operators who want to inspect the store, or cannot wait.

use crate::Error;
use quorate_embedded::MemberLauncher;
use quorate_runtime::Instance;
use quorate_types::{MemberId, Revision};
use std::fmt;
use std::sync::Arc;

#[cfg(feature = "raft")]
mod durable;
#[cfg(feature = "raft")]
mod members;

/// Inspects and changes the store of a cluster: disk space, history, backups and members. See
/// [`Handle::maintenance`](crate::Handle::maintenance).
#[derive(Clone, Copy, Debug)]
pub struct Maintenance<'a> {
    pub(crate) handle: &'a StoreHandle,
}

/// The parts of a cluster that maintenance needs. It does not keep members running.
#[derive(Clone)]
pub(crate) struct StoreHandle {
    pub(crate) instance: Instance,
    pub(crate) launcher: Arc<dyn MemberLauncher>,
}

impl fmt::Debug for StoreHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreHandle").field("members", &self.launcher.ids()).finish_non_exhaustive()
    }
}

impl Maintenance<'_> {
    /// The store's leader, as far as this process knows.
    pub(crate) fn leader(&self) -> Option<MemberId> {
        self.handle.instance.store().status().leader
    }

    /// Compacts all history now, and returns the oldest revision that can still be read. Interrupted watches and
    /// paginated lists must start again.
    ///
    /// # Errors
    /// The store has no leader that answers.
    pub async fn compact(&self) -> Result<Revision, Error> {
        Ok(self.inner().compact().await?)
    }

    fn inner(&self) -> quorate_runtime::Maintenance<'_> {
        self.handle.instance.maintenance()
    }
}
