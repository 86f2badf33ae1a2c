//! Disk space, backups, integrity and metrics of members that keep their state on disk.

use super::Maintenance;
use crate::{Error, StoreSize};
use quorate_embedded::{RunningMember, raft_member};
use quorate_member::{Alarm, Integrity};
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;

impl Maintenance<'_> {
    /// The size and quota of the store on each member in this process. Empty if the store is kept in memory.
    ///
    /// # Errors
    /// A member cannot read its state.
    pub async fn sizes(&self) -> Result<Vec<StoreSize>, Error> {
        Ok(self.inner().sizes().await?)
    }

    /// Frees the disk space of deleted objects and compacted history, on one member of this process after the other.
    /// Members also do this automatically once it is worthwhile. Reads and writes continue.
    ///
    /// # Errors
    /// A member cannot write its state.
    pub async fn defragment(&self) -> Result<(), Error> {
        Ok(self.inner().defragment().await?)
    }

    /// Writes a backup of the whole store to a new file, and returns its size in bytes. Reads and writes continue. Only
    /// the file's owner can read it (mode 0600): it may contain Secrets.
    /// [`Offline::restore`](crate::Offline::restore) creates a cluster from it. A server that does not
    /// [have a majority](Self::has_majority) gives what it has, which may lack the latest changes.
    ///
    /// ```no_run
    /// # async fn example(cluster: quorate::Cluster) -> quorate::Result<()> {
    /// let bytes = cluster.maintenance().backup("/backups/monday").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The file exists or cannot be written, or the store is kept in memory. After an error, no file is left behind.
    pub async fn backup(&self, file: impl Into<PathBuf> + Send) -> Result<u64, Error> {
        Ok(self.handle.instance.backup_without_quorum(file).await?)
    }

    /// Like [`Self::backup`], but to a writer. Returns the writer, flushed, and the size in bytes.
    ///
    /// # Errors
    /// The writer failed, and what it has received is not a usable backup; or the store is kept in memory.
    pub async fn backup_to<W: Write + Send + 'static>(&self, writer: W) -> Result<(W, u64), Error> {
        Ok(self.inner().backup_to(writer).await?)
    }

    /// Compares the data of all members, including those in other processes. Each member reads its whole history for
    /// this, so do not call it often.
    ///
    /// # Errors
    /// No leader answers, or the store is kept in memory.
    pub async fn verify(&self) -> Result<Integrity, Error> {
        Ok(self.inner().verify().await?)
    }

    /// Whether this process hears from a leader that a majority follows. Without that, nothing can be written.
    pub async fn has_majority(&self) -> bool {
        self.inner().has_majority()
    }

    /// The alarms of all members. [`AlarmKind::NoSpace`](quorate_member::AlarmKind::NoSpace) is cleared automatically
    /// once there is space.
    pub async fn alarms(&self) -> Vec<Alarm> {
        self.inner().alarms()
    }

    /// The metrics of all members in this process in Prometheus' text format, each with the label `member`. Empty if
    /// the store is kept in memory.
    ///
    /// # Errors
    /// A member cannot read its state.
    pub async fn metrics(&self) -> Result<String, Error> {
        Ok(self.inner().metrics().await?)
    }

    pub(crate) fn any(&self) -> Result<Arc<dyn RunningMember>, quorate_store::Error> {
        self.inner().any()
    }

    /// Fails if the store is kept in memory and cannot be backed up.
    pub(crate) fn check_copyable(&self) -> Result<(), Error> {
        Ok(raft_member(&self.any()?, "backed up").map(drop)?)
    }
}
