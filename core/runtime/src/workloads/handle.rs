//! The type [`Workloads`].

use super::machine::{Command, Machine};
use super::rows::{Rows, Tables};
use super::{AllocationStatus, LogOptions, Workload, WorkloadStatus, logs, status};
use crate::error::WORKLOAD;
use crate::{Client, Error, Fence, Instance, Mirror, Placement, Result, Stale};
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_supervisor::{LogChunk, LogPosition};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The largest workload, encoded. A row holds a few versions of it.
const MAX_BYTES: usize = 64 << 10;

/// The workloads of a cluster, on any of its instances. It is cheap to clone.
///
/// It reads from a copy in the instance's memory, which has every change that was made through this instance.
#[derive(Clone)]
pub struct Workloads {
    pub(super) instance: Instance,
    pub(super) client: Client<Machine>,
    pub(super) mirror: Mirror<Tables>,
    /// Has no items, and only tells which instances have a supervisor.
    pub(super) members: Placement<u64, ()>,
    /// Set once no instance of release 0.5 has been found.
    pub(super) is_upgraded: Arc<AtomicBool>,
}

impl Workloads {
    /// Creates a workload, or changes the one of its name. Returns when that is stored, before anything has started.
    /// If nothing changes, nothing is written.
    ///
    /// # Errors
    /// [`Error::Setting`] if it is invalid, or has secrets while the instance stores rows without
    /// [`encryption`](crate::InstanceBuilder::encryption). Or the store does not answer.
    #[quorate_macros::boxed]
    pub async fn apply(&self, workload: &Workload) -> Result<()> {
        let invalid = |reason| Error::setting(WORKLOAD, format!("{:?}: {reason}", workload.name()));
        let now = self.instance.clock().wall().as_secs();
        let mut stored = Box::new(workload.clone());
        stored.program.set_of_release_0_5(false);
        if let Some(fault) = stored.fault(now).or_else(|| self.fault_here(workload)) {
            return Err(invalid(fault));
        }
        stored.program.set_of_release_0_5(self.allows_release_0_5().await?);
        let command = Command::Apply(stored).into();
        self.client.execute(command).await?.map_err(invalid)?;
        Ok(self.mirror.sync().await.map(drop)?)
    }

    /// Stops a workload, and then deletes it with its logs. Returns when that is stored. Does nothing if there is none.
    ///
    /// # Errors
    /// The store does not answer.
    #[quorate_macros::boxed]
    pub async fn remove(&self, name: &str) -> Result<()> {
        self.client.execute(Command::Remove(name.to_owned()).into()).await??;
        Ok(self.mirror.sync().await.map(drop)?)
    }

    /// The same workloads, which it changes only while a fence holds: that of a reconciler, or of a grant.
    #[must_use]
    pub fn fenced(&self, fence: impl Into<Fence>) -> Self {
        Self { client: self.client.fenced(fence), ..self.clone() }
    }

    /// The status of a workload; `None` if there is none.
    ///
    /// # Errors
    /// This instance is cut off, so its copy may be out of date.
    pub fn status(&self, name: &str) -> Result<Option<WorkloadStatus>> {
        Ok(status::status(&self.rows()?, name, self.cluster()))
    }

    /// The status of each workload, sorted by name.
    ///
    /// # Errors
    /// As for [`status`](Self::status).
    pub fn statuses(&self) -> Result<Vec<WorkloadStatus>> {
        Ok(self.statuses_in(&self.rows()?))
    }

    /// Where the healthy replicas of a workload have the port of this name, sorted. An instance that is cut off returns
    /// what it last knew.
    #[must_use]
    pub fn endpoints(&self, name: &str, port: &str) -> Vec<SocketAddr> {
        status::endpoints(&self.last_known(), name, port, self.cluster())
    }

    /// Waits until a status or an endpoint may have changed since this handle last returned from here. Cancel-safe.
    pub async fn changed(&mut self) {
        self.mirror.changed().await;
    }

    /// Waits until the status of a workload fulfils a condition, and returns it. It has no time limit.
    ///
    /// # Errors
    /// There is no such workload, or the instance has stopped.
    pub async fn wait_for(
        &self,
        name: &str,
        mut condition: impl FnMut(&WorkloadStatus) -> bool,
    ) -> Result<WorkloadStatus> {
        let mut own = self.clone();
        loop {
            match own.status(name) {
                Ok(Some(status)) if condition(&status) => return Ok(status),
                Ok(None) => return Err(Error::other(format!("there is no workload {name:?}"))),
                Ok(Some(_)) | Err(_) => own.changed_unless_stopped().await?,
            }
        }
    }

    /// What the latest run of an allocation has written so far, to both of its streams. It comes from the allocation's
    /// instance; if that does not answer within ten seconds, the last item is a transient error.
    #[must_use]
    pub fn logs(
        &self,
        allocation: &AllocationStatus,
        options: LogOptions,
    ) -> BoxStream<'static, Result<Bytes>> {
        logs::read(&self.instance, allocation, options, false)
    }

    /// Like [`logs`](Self::logs), but goes on with new output, across restarts of the program, until the allocation has ended. A stop of
    /// its instance ends it with a transient error.
    #[must_use]
    pub fn follow_logs(
        &self,
        allocation: &AllocationStatus,
        options: LogOptions,
    ) -> BoxStream<'static, Result<Bytes>> {
        logs::read(&self.instance, allocation, options, true)
    }

    /// The output of an allocation up to now, in chunks that say where they end. It begins just after a position that an earlier
    /// chunk of the allocation had, and goes on across rotations and restarts. Without a position, it begins where the
    /// options say. If output after the position may have been deleted, the last item is an error that is not transient.
    #[must_use]
    pub fn log_chunks(
        &self,
        allocation: &AllocationStatus,
        after: Option<LogPosition>,
        options: LogOptions,
    ) -> BoxStream<'static, Result<LogChunk>> {
        logs::read_chunks(&self.instance, allocation, after, options, false)
    }

    /// Like [`log_chunks`](Self::log_chunks), but goes on with new output until the allocation has ended.
    #[must_use]
    pub fn follow_log_chunks(
        &self,
        allocation: &AllocationStatus,
        after: Option<LogPosition>,
        options: LogOptions,
    ) -> BoxStream<'static, Result<LogChunk>> {
        logs::read_chunks(&self.instance, allocation, after, options, true)
    }

    #[quorate_macros::boxed]
    async fn changed_unless_stopped(&mut self) -> Result<()> {
        tokio::select! {
            biased;
            () = self.instance.stopped() => Err(Error::Stopped),
            () = self.mirror.changed() => Ok(()),
        }
    }

    fn fault_here(&self, workload: &Workload) -> Option<String> {
        let settings = &self.instance.shared.settings;
        if workload.program.has_secrets()
            && settings.data_dir.is_some()
            && settings.encryption.as_ref().is_none_or(|keys| !keys.seals())
        {
            return Some(
                "its secrets and logins would be stored as plain text: set `encryption`, with a key first".to_owned(),
            );
        }
        match serde_json::to_vec(workload) {
            Ok(bytes) if bytes.len() > MAX_BYTES => {
                Some(format!("it has more than {MAX_BYTES} bytes"))
            }
            Ok(_) => None,
            Err(error) => Some(error.to_string()),
        }
    }

    /// Whether rows have to keep the form that release 0.5 knows.
    pub(super) async fn allows_release_0_5(&self) -> Result<bool> {
        if self.is_upgraded.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let allows =
            quorate_machine::unstable::allows_release_0_5(&*self.instance.unguarded_store())
                .await?;
        self.is_upgraded.store(!allows, Ordering::Relaxed);
        Ok(allows)
    }

    pub(super) fn statuses_in(&self, rows: &Rows) -> Vec<WorkloadStatus> {
        let names = rows.workloads.iter().map(|(name, _)| name);
        names.filter_map(|name| status::status(rows, name, self.cluster())).collect()
    }

    pub(super) fn rows(&self) -> Result<Rows> {
        Ok(self.mirror.snapshot()?.into())
    }

    pub(super) fn last_known(&self) -> Rows {
        self.mirror.snapshot().unwrap_or_else(Stale::into_snapshot).into()
    }

    pub(super) fn cluster(&self) -> u64 {
        self.instance.cluster_id().0
    }

    /// Sends a command of the leader or of a node. Returns whether it was applied.
    pub(super) async fn send(&self, command: Command) -> bool {
        let outcome = self.client.execute(command.into()).await;
        match &outcome {
            Err(error) if !error.is_transient() && !is_election(error) => {
                tracing::warn!(%error, "cannot write the state of workloads");
            }
            Err(error) => tracing::debug!(%error, "cannot write the state of workloads"),
            Ok(Err(reason)) => tracing::debug!(reason, "a change of workloads is out of date"),
            Ok(Ok(())) => {}
        }
        matches!(outcome, Ok(Ok(())))
    }
}

impl fmt::Debug for Workloads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Workloads").field(&self.instance.name()).finish()
    }
}

/// Whether an error that is not transient comes with an ordinary change of leader.
fn is_election(error: &quorate_machine::Error) -> bool {
    use quorate_machine::Error::{Fenced, Store};
    matches!(error, Fenced { .. } | Store(quorate_store::Error::Indeterminate { .. }))
}
