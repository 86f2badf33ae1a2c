//! Operations on a pod whose shim is gone.
//!
//! The agent uses this on a blocking thread while it holds the pod's lock. Invariants: a task that
//! was started counts as exited only after all its processes are proven to be gone. A full disk, on which
//! exits cannot be recorded, does not prevent tasks from being observed and removed.

use super::lock::PodLock;
use super::survivors::Survivors;
use crate::protocol::convert;
use crate::protocol::records::{Records, Stored, lost};
use quorate_executor::{Error, Found, Observed, TaskId};
use quorate_seams::Clock;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

/// How often a directory is checked for files that FUSE or NFS has yet to delete, and the pause between two checks.
const MAX_REMOVAL_POLLS: usize = 100;
const REMOVAL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Writes exit records for the tasks of a dead shim that have none. Returns the number of tasks
/// whose processes are still alive. These processes are killed, so a later call can settle their
/// tasks.
pub(crate) fn settle(records: &Records, clock: &dyn Clock) -> io::Result<usize> {
    let (mut open, mut written) = (0, Ok(()));
    for task in records.list()? {
        let Some(stored) = records.load(&task)? else { continue };
        if let Some(started_ms) = ended_unrecorded(records, &task, &stored) {
            let exit = records.exit(&task, &lost(started_ms, clock.wall().as_millis()));
            written = written.and(exit);
        } else if matches!(stored, Stored::Started(_)) {
            open += 1;
        }
    }
    written.map(|()| open)
}

/// When a task was started that has ended without an exit record; zero if that is unknown. Kills
/// the task if it is still alive.
fn ended_unrecorded(records: &Records, task: &TaskId, stored: &Stored) -> Option<i64> {
    match stored {
        Stored::Started(run) => {
            let survivors = Survivors {
                groups: records.groups(task),
                leader: run.process.map(|(pid, _)| pid),
                ticks: run.process.map(|(_, ticks)| ticks),
            };
            (!survivors.kill()).then_some(run.started_ms)
        }
        Stored::Lost => Some(0),
        Stored::Created(_) | Stored::Exited(_) => None,
    }
}

/// A pod without a shim.
pub(crate) enum Offline {
    /// No process supervises the pod, so its records are correct as long as the lock is held. If
    /// exits could not be recorded, `unrecorded_ms` is the time at which they were found.
    Settled { records: Records, lock: PodLock, unrecorded_ms: Option<i64> },
    /// The runtime directory does not exist.
    Gone,
    /// The shim is gone, but not all of its processes.
    Dying,
}

impl Offline {
    /// Takes over a pod.
    pub(crate) fn take(records: Records, clock: &dyn Clock) -> Result<Self, Error> {
        let failed = |error| Error::io(format!("reading {}", records.dir().display()), error);
        let lock = match PodLock::take(records.dir()) {
            Ok(Some(lock)) => lock,
            Ok(None) => return Ok(Self::Dying),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::Gone),
            Err(error) => return Err(failed(error)),
        };
        let unrecorded_ms = settle(&records, clock).err().map(|_| clock.wall().as_millis());
        Ok(Self::Settled { records, lock, unrecorded_ms })
    }

    /// The state of a task.
    pub(crate) fn observe(&self, task: &TaskId) -> Observed {
        match self {
            Self::Settled { records, unrecorded_ms, .. } => {
                match load(records, task, *unrecorded_ms) {
                    Ok(stored) => convert::settled(stored, task),
                    Err(error) => {
                        Observed::Unreachable(format!("reading the record of {task}: {error}"))
                    }
                }
            }
            Self::Gone => Observed::Absent,
            Self::Dying => Observed::Unreachable(dying()),
        }
    }

    /// All tasks of the pod, for a listing without a shim.
    pub(crate) fn found(&self, records: &Records) -> Result<Vec<Found>, Error> {
        let tasks = records
            .list()
            .map_err(|error| Error::io(format!("listing {}", records.dir().display()), error))?;
        Ok(tasks.into_iter().map(|task| Found { observed: self.observe(&task), task }).collect())
    }

    /// Removes a task. It does not have to be stopped: without supervision, it is dead or being
    /// killed.
    pub(crate) fn remove(self, task: &TaskId) -> Result<(), Error> {
        match (self.observe(task), self) {
            (Observed::Absent, _) => Ok(()),
            (Observed::Created | Observed::Exited(_), Self::Settled { records, .. }) => {
                records.remove(task).map_err(|error| Error::io(format!("removing {task}"), error))
            }
            _ => Err(convert::unreachable(dying())),
        }
    }

    /// Removes the pod's runtime directory.
    pub(crate) fn remove_pod(self) -> Result<(), Error> {
        match self {
            Self::Gone => Ok(()),
            Self::Dying => Err(convert::unreachable(dying())),
            Self::Settled { records, lock, unrecorded_ms } => {
                for task in records.list().unwrap_or_default() {
                    if matches!(load(&records, &task, unrecorded_ms), Ok(Some(Stored::Started(_))))
                    {
                        return Err(Error::still_runs(&task));
                    }
                }
                let removed = records.remove_all();
                drop(lock);
                removed.and_then(|()| remove_emptied(records.dir())).map_err(|error| {
                    Error::io(format!("removing {}", records.dir().display()), error)
                })
            }
        }
    }
}

/// Removes a directory whose files were deleted while they were open. FUSE and NFS finish that shortly after the files
/// are closed.
#[allow(clippy::disallowed_methods, reason = "a blocking thread waits for the kernel")]
fn remove_emptied(dir: &Path) -> io::Result<()> {
    for _ in 0..MAX_REMOVAL_POLLS {
        match fs::remove_dir(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => {
                std::thread::sleep(REMOVAL_POLL_INTERVAL);
            }
            other => return other,
        }
    }
    Err(io::ErrorKind::DirectoryNotEmpty.into())
}

/// The record of a task, completed by an exit that could not be recorded.
fn load(
    records: &Records,
    task: &TaskId,
    unrecorded_ms: Option<i64>,
) -> io::Result<Option<Stored>> {
    let stored = records.load(task)?;
    let started_ms = stored.as_ref().and_then(|stored| ended_unrecorded(records, task, stored));
    let exit = started_ms.zip(unrecorded_ms).map(|(started, finished)| lost(started, finished));
    Ok(exit.map(Stored::Exited).or(stored))
}

fn dying() -> String {
    "the pod's shim is gone and its tasks are being killed; observe again soon".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_executor::ExitCause;
    use quorate_seams::SystemClock;
    use quorate_types::Uid;

    #[test]
    fn on_a_full_disk_a_lost_task_has_exited_and_can_be_removed() {
        let (root, clock) = (tempfile::tempdir().unwrap(), SystemClock::shared());
        let task = TaskId { pod: Uid::from_stored("pod"), name: "web".into(), attempt: 0 };
        let records = Records::new(root.path().join("pod"), task.pod.clone());
        fs::create_dir(records.dir()).unwrap();
        fs::write(records.dir().join("web.0.task"), "torn").unwrap();
        // An exit record is written to this file first. With a directory in its place, that fails.
        fs::create_dir(records.dir().join("web.0.exit.tmp")).unwrap();
        assert!(settle(&records, &*clock).is_err());
        let take = || Offline::take(records.clone(), &*clock).unwrap();
        let Observed::Exited(record) = take().observe(&task) else { panic!() };
        assert_eq!(record.cause, ExitCause::ExecutorLost);
        take().remove(&task).unwrap();
        assert_eq!(take().observe(&task), Observed::Absent);
        take().remove_pod().unwrap();
        assert!(!records.dir().exists());
    }
}
