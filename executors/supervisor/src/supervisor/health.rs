//! How the supervisor's machine is doing: its executors, and its disk.

use super::node::{Backend, Node};
use crate::logs::on_disk;
use futures::future::join_all;
use quorate_executor::Health;
use quorate_seams::timeout;
use std::fmt::Display;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);

/// How a supervisor's machine is doing.
#[derive(Clone, Debug)]
pub struct NodeHealth {
    /// The kind of each executor, and whether programs can be started with it.
    pub executors: Vec<(String, bool)>,
    /// What an operator has to mend.
    pub problems: Vec<String>,
}

impl Node {
    pub(super) async fn health(self: &Arc<Self>) -> NodeHealth {
        let of_disk = self.probe_disk().await;
        let mut answers = Vec::new();
        for Backend { executor, .. } in &self.backends {
            answers.push(timeout(&*self.clock, HEALTH_TIMEOUT, executor.health()));
        }
        let mut health =
            NodeHealth { executors: Vec::new(), problems: Vec::from_iter(of_disk.clone()) };
        for (backend, answer) in self.backends.iter().zip(join_all(answers).await) {
            let kind = backend.executor.kind();
            health
                .executors
                .push((kind.to_owned(), answer == Some(Health::Healthy) && of_disk.is_none()));
            if let Some(Health::Unhealthy(reason)) = answer {
                health.problems.push(format!("the executor {kind} does not work: {reason}"));
            }
            let strays = backend.strays.lock();
            if !strays.is_empty() {
                let list = strays.join(", ");
                health.problems.push(format!("the executor {kind} runs programs of which the supervisor has no record: {list}"));
            }
        }
        health
    }

    /// Makes the supervisor refuse programs until its directory can be written again. Returns the reason.
    pub(super) fn note_disk_error(&self, error: &dyn Display) -> String {
        let dir = self.directory.path.display();
        self.disk_problem
            .lock()
            .insert(format!("the disk of the supervisor's directory {dir} fails: {error}"))
            .clone()
    }

    /// If a start has failed for a disk, makes the supervisor refuse programs until its next check, and returns the reason.
    pub(super) fn note_start_error(&self, error: &quorate_executor::Error) -> Option<String> {
        let quorate_executor::Error::Io { source, .. } = error else { return None };
        let is_of_disk = matches!(
            source.kind(),
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::ReadOnlyFilesystem
        );
        is_of_disk
            .then(|| self.disk_problem.lock().insert(format!("a disk fails: {error}")).clone())
    }

    /// Why no program can be recorded. It writes only if the disk has failed, or looks full.
    async fn probe_disk(self: &Arc<Self>) -> Option<String> {
        let known = self.disk_problem.lock().clone();
        if known.is_none() && !(self.directory.is_real() && is_disk_full(&self.directory.path)) {
            return None;
        }
        let node = Arc::clone(self);
        match on_disk(move || node.directory.try_writing()).await {
            Err(error) => Some(self.note_disk_error(&error)),
            // It may be an executor's disk, which only the next start tries again.
            Ok(()) => self.disk_problem.lock().take(),
        }
    }
}

/// Whether the disk of a directory has no room for the few small files that record a task.
fn is_disk_full(dir: &Path) -> bool {
    const RECORD_BYTES: u64 = 64 << 10;
    rustix::fs::statvfs(dir).is_ok_and(|disk| {
        let blocks =
            if rustix::process::geteuid().is_root() { disk.f_bfree } else { disk.f_bavail };
        // Some file systems report no size, or no number of files.
        let lacks_bytes = disk.f_blocks > 0 && blocks.saturating_mul(disk.f_frsize) < RECORD_BYTES;
        lacks_bytes || (disk.f_files > 0 && disk.f_ffree == 0)
    })
}
