//! The program's side of the deadline of a container that an engine runs.

use crate::options::{ShimCommand, shim_command};
use crate::protocol::container_deadline::{DeadlineRecord, KILLED, RECORD, is_member};
use crate::shim::WATCHDOG;
use quorate_executor::{record, remove_tree};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use rustix::thread::{CapabilitySet, capabilities};
use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

/// The latest deadline, in a century. A timer does not take every duration.
const MAX_DEADLINE: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// The deadline of one container, as a time of `CLOCK_BOOTTIME`. Calls block, and must not overlap.
#[derive(Clone, Debug)]
pub struct ContainerDeadline {
    dir: PathBuf,
}

impl ContainerDeadline {
    /// Whether this program can start watchdogs, and these may kill any process.
    #[must_use]
    pub fn is_possible() -> bool {
        rustix::process::geteuid().is_root()
            && capabilities(None).is_ok_and(|own| own.effective.contains(CapabilitySet::KILL))
            && ShimCommand::beside().is_ready().is_ok()
    }

    /// Whether a watchdog would find this process as one of the container.
    #[must_use]
    pub fn can_find(pid: i32, container: &str) -> bool {
        is_member(pid, container)
    }

    /// The deadline that is kept in this directory, which need not exist.
    #[must_use]
    pub fn at(dir: PathBuf) -> Self {
        Self { dir }
    }

    /// Sets the deadline of a container that has not been started. A watchdog runs when this returns.
    pub fn set(&self, container: &str, deadline: Duration) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        let deadline = deadline.min(MAX_DEADLINE);
        self.write(&DeadlineRecord {
            container: container.to_owned(),
            deadline,
            has_started: false,
        })
    }

    /// Notes that the container has been started.
    pub fn confirm(&self) -> io::Result<()> {
        self.update(|record| record.has_started = true)
    }

    /// Postpones the deadline, unless it is later already. Replaces a watchdog that has been killed.
    pub fn extend(&self, deadline: Duration) -> io::Result<()> {
        self.update(|record| record.deadline = record.deadline.max(deadline.min(MAX_DEADLINE)))
    }

    /// Whether a deadline has been set.
    #[must_use]
    pub fn exists(&self) -> bool {
        self.dir.join(RECORD).exists()
    }

    /// Whether the watchdog has killed the container.
    #[must_use]
    pub fn has_killed(&self) -> bool {
        self.dir.join(KILLED).exists()
    }

    /// Removes the deadline. Its watchdog kills what is left of the container, and ends.
    pub fn remove(&self) -> io::Result<()> {
        if self.dir.exists() { remove_tree(&self.dir) } else { Ok(()) }
    }

    fn update(&self, change: impl FnOnce(&mut DeadlineRecord)) -> io::Result<()> {
        let mut record = record::decode(&std::fs::read(self.dir.join(RECORD))?)?;
        change(&mut record);
        self.write(&record)
    }

    fn write(&self, record: &DeadlineRecord) -> io::Result<()> {
        record::write(&self.dir.join(RECORD), record)?;
        let lock = File::open(&self.dir)?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => return Ok(()),
            locked => locked?,
        }
        let program = ShimCommand::beside().program();
        // The spawned process starts the watchdog in the background and exits immediately.
        let output = shim_command(&program)
            .arg(WATCHDOG)
            .arg(&self.dir)
            .stdin(lock)
            .stdout(Stdio::null())
            .output()?;
        if output.status.success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&output.stderr);
        let reason = format!(
            "the shim {} holds no deadline; is it of this release? {}",
            program.display(),
            said.trim()
        );
        Err(io::Error::new(io::ErrorKind::Unsupported, reason))
    }
}
