//! Records what the engine does not: the signals sent to containers, and with older versions of
//! Podman why a start has failed.
//!
//! There is one small file per stopped container. It is written before the signal is sent and
//! removed with the container. If it is missing or damaged, no signal is known to have been sent.

use crate::engine::{Container, Phase};
use quorate_executor::{Error, TaskId, record};
use quorate_seams::sync::Mutex;
use serde::{Deserialize, Serialize};
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The signals sent to a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StopRecord {
    /// The stop signal was sent, or was about to be sent.
    pub(crate) termed: bool,
    /// The stop signal, if it is not SIGTERM. Earlier releases sent only SIGTERM.
    #[serde(default)]
    pub(crate) signal: Option<i32>,
    /// The engine has not confirmed the stop signal, so the next request to stop repeats it.
    /// Records of earlier releases lack this.
    #[serde(default)]
    pub(crate) unsent: bool,
    /// SIGKILL was sent, or was about to be sent.
    pub(crate) killed: bool,
    /// The end of the grace period as wall time in milliseconds since the Unix epoch. Wall time,
    /// because it must survive the agent, and the monotonic clock does not.
    pub(crate) grace_ends_ms: Option<i64>,
}

/// Why the container with this id did not start.
#[derive(Debug, Serialize, Deserialize)]
struct FailedStart {
    id: String,
    reason: String,
}

/// The records of one node.
#[derive(Clone, Debug)]
pub(crate) struct Journal {
    dir: PathBuf,
    /// The timer of a grace period and a request to stop may update one record at the same time.
    updating: Arc<Mutex<()>>,
}

impl Journal {
    /// Opens the records in a directory, which is created for this user only.
    pub(crate) fn open(dir: &Path) -> Result<Self, Error> {
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(dir);
        made.map_err(|error| {
            Error::io(format!("creating the directory {}", dir.display()), error)
        })?;
        Ok(Self { dir: dir.to_owned(), updating: Arc::default() })
    }

    /// The record of a task, if there is one.
    pub(crate) fn read(&self, task: &TaskId) -> Option<StopRecord> {
        record::read(&self.path(task)).ok()?
    }

    /// Updates the record of a task.
    pub(crate) fn note(
        &self,
        task: &TaskId,
        change: impl FnOnce(&mut StopRecord),
    ) -> Result<StopRecord, Error> {
        let _turn = self.updating.lock();
        let mut note = self.read(task).unwrap_or_default();
        change(&mut note);
        let path = self.path(task);
        let written = record::write(&path, &note);
        written.map_err(|error| Error::io(format!("writing {}", path.display()), error))?;
        Ok(note)
    }

    /// Records why a task's container did not start. If this fails, it may be started again.
    pub(crate) fn note_failed_start(&self, task: &TaskId, container: &Container, reason: &str) {
        let failed = FailedStart { id: container.id.clone(), reason: reason.to_owned() };
        if let Err(error) = record::write(&self.failure_path(task), &failed) {
            tracing::warn!(%task, %error, "cannot record the failed start of a container");
        }
    }

    /// A task's container with the reason of its failed start, if that was recorded.
    pub(crate) fn complete(&self, task: &TaskId, mut container: Container) -> Container {
        if container.phase == Phase::Created
            && let Ok(Some(FailedStart { id, reason })) = record::read(&self.failure_path(task))
            && id == container.id
        {
            container.error = reason;
        }
        container
    }

    /// Deletes the records of a task.
    pub(crate) fn forget(&self, task: &TaskId) -> Result<(), Error> {
        [self.path(task), self.failure_path(task)].iter().try_for_each(|path| {
            let removed = record::remove(path);
            removed.map_err(|error| Error::io(format!("removing {}", path.display()), error))
        })
    }

    fn failure_path(&self, task: &TaskId) -> PathBuf {
        self.path(task).with_extension("failed")
    }

    fn path(&self, task: &TaskId) -> PathBuf {
        self.dir.join(format!("{}.stop", crate::names::container(task)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::support::spec;

    #[test]
    fn concurrent_updates_all_count() {
        let dir = tempfile::tempdir().unwrap();
        let (journal, task) = (Journal::open(dir.path()).unwrap(), spec("web").id);
        let count = || {
            for _ in 0..100 {
                journal.note(&task, |note| *note.grace_ends_ms.get_or_insert(0) += 1).unwrap();
            }
        };
        std::thread::scope(|scope| drop([scope.spawn(count), scope.spawn(count)]));
        assert_eq!(journal.read(&task).unwrap().grace_ends_ms, Some(200));
    }

    #[test]
    fn stop_records_merge_persist_and_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let task = spec("web").id;
        let open = || Journal::open(&dir.path().join("notes")).unwrap();
        assert_eq!(open().read(&task), None);
        open().note(&task, |note| note.termed = true).unwrap();
        open().note(&task, |note| note.grace_ends_ms = Some(5)).unwrap();
        let expected = StopRecord { termed: true, grace_ends_ms: Some(5), ..StopRecord::default() };
        assert_eq!(open().read(&task), Some(expected));
        let text = fs::read_to_string(open().path(&task)).unwrap();
        fs::write(open().path(&task), text.replace(":5}", ":7}")).unwrap();
        assert_eq!(open().read(&task), None, "a flipped bit is noticed");
        fs::write(open().path(&task), r#"{"termed":true,"killed":false,"grace_ends_ms":5}"#)
            .unwrap();
        assert_eq!(open().read(&task), Some(expected), "as the first release wrote it");
        fs::write(open().path(&task), "{").unwrap();
        assert_eq!(open().read(&task), None, "a torn note says nothing");
        open().forget(&task).unwrap();
        open().forget(&task).unwrap();
        assert_eq!(fs::read_dir(dir.path().join("notes")).unwrap().count(), 0);
    }
}
