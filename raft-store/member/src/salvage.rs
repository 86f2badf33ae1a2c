//! Offline salvage: turns what can be read of a member's state and log into a backup.
//!
//! Invariants: the data directory is not changed; all that may be missing is reported; a history with
//! holes is compacted.

use crate::data_dir::lock_if_used;
use crate::error::Error;
use crate::member::{blocking, open_state};
use crate::rebuild::remove;
use quorate_log::Survey;
use quorate_mvcc::{Applied, DigestLog, History, Loss, Machine, Machines, Mvcc};
use quorate_seams::disk::{Unfinished, is_bad_block};
use quorate_seams::{Disk, OsDisk, Seams};
use quorate_types::{ClusterId, LogIndex, Revision};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

/// What [`salvage`] reads, and where it writes.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SalvageOptions {
    /// The directory of the member.
    pub data_dir: PathBuf,
    /// As [`crate::MemberOptions::wal_dir`].
    pub wal_dir: Option<PathBuf>,
    /// The backup, which must not exist yet. Its disk needs room for two copies of the state.
    pub backup: PathBuf,
    /// The machines for commands in the log.
    pub machines: Machines,
}

impl SalvageOptions {
    /// For a member with its log in its directory, and without machines.
    pub fn new(data_dir: impl Into<PathBuf>, backup: impl Into<PathBuf>) -> Self {
        let machines = Machines::default();
        Self { data_dir: data_dir.into(), wal_dir: None, backup: backup.into(), machines }
    }

    /// Adds a machine. The commands for a missing one are reported as lost.
    #[must_use]
    pub fn machine(mut self, machine: Arc<dyn Machine>) -> Self {
        self.machines = self.machines.with(machine);
        self
    }
}

/// What a salvage has found. It displays as one line, and one more for each loss.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SalvageReport {
    /// The revision of the salvaged state.
    pub revision: Revision,
    /// The number of its keys.
    pub keys: u64,
    /// What it lacks; empty if it has all that the member had.
    pub losses: Vec<Loss>,
}

impl SalvageReport {
    /// Whether at most history is lost.
    #[must_use]
    pub fn has_all_current_data(&self) -> bool {
        self.losses.iter().all(Loss::is_history)
    }
}

impl fmt::Display for SalvageReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = if self.losses.is_empty() {
            "nothing is lost"
        } else if self.has_all_current_data() {
            "only history is lost:"
        } else {
            "history is compacted, and:"
        };
        write!(f, "revision {}, {} keys; {verdict}", self.revision, self.keys)?;
        self.losses.iter().try_for_each(|loss| write!(f, "\n- {loss}"))
    }
}

/// A salvaged state, in a directory beside the backup that is removed on drop.
#[derive(Debug)]
pub struct Salvaged {
    report: SalvageReport,
    backup: PathBuf,
    // Field order matters: the state is closed before its files are removed.
    state: Arc<Mvcc>,
    workspace: Workspace,
}

impl Salvaged {
    /// What was found, and what is lost.
    #[must_use]
    pub fn report(&self) -> &SalvageReport {
        &self.report
    }

    /// Writes the backup, for [`crate::restore`]; returns its size in bytes.
    ///
    /// # Errors
    /// The file exists or cannot be written; no partial file is left behind.
    pub async fn write_backup(&self) -> Result<u64, Error> {
        let scratch = self.workspace.0.join("transfer");
        let written = quorate_raft::backup_state(Arc::clone(&self.state), &scratch, &self.backup);
        written.await.map_err(|source| Error::Backup { path: self.backup.clone(), source })
    }

    /// Calls `visit` with the state, to write it in another format. Blocks.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn history<T>(&self, visit: impl FnOnce(&History<'_>) -> T) -> Result<T, Error> {
        let visited = self.state.history(|history| Ok(visit(history)));
        visited.map_err(|source| Error::State { path: self.workspace.state(), source })
    }
}

/// Reads all that can be read of a stopped member's state, and applies all that can be read of its
/// log, committed or not. Either may be damaged or missing.
///
/// ```no_run
/// # use quorate_member::{SalvageOptions, salvage};
/// # async fn run() -> Result<(), quorate_member::Error> {
/// let options = SalvageOptions::new("/var/lib/quorate", "/mnt/salvaged.backup");
/// let salvaged = salvage(options, quorate_seams::Seams::system()).await?;
/// salvaged.write_backup().await?;
/// println!("{}", salvaged.report());
/// # Ok(()) }
/// ```
///
/// # Errors
/// The member runs; its directory has nothing readable, or a newer format; the backup exists, or its
/// disk cannot be written.
pub async fn salvage(options: SalvageOptions, seams: Seams) -> Result<Salvaged, Error> {
    blocking("salvaging", move || {
        let _lock = lock_if_used(&options.data_dir)?;
        let path = log_dir(&options);
        let log = seams.disk.exists(&path).then(|| Survey::read(&*seams.disk, &path));
        let log = log.transpose().map_err(|source| Error::Log { path, source })?;
        let found = assemble(&options, Some(&options.data_dir.join("state")), log.as_ref())?;
        let is_log_complete = |log: &Survey| log.last.is_some() && log.gaps_after(None).is_empty();
        if !found.report.losses.is_empty() && log.as_ref().is_some_and(is_log_complete) {
            let replayed = assemble(&options, None, log.as_ref())?;
            if replayed.report.losses.is_empty() {
                return Ok(replayed);
            }
        }
        Ok(found)
    })
    .await
}

fn log_dir(options: &SalvageOptions) -> PathBuf {
    options.wal_dir.clone().unwrap_or_else(|| options.data_dir.join("log"))
}

/// Builds a state from a damaged one, a log, or both.
fn assemble(
    options: &SalvageOptions,
    damaged: Option<&Path>,
    log: Option<&Survey>,
) -> Result<Salvaged, Error> {
    let backup = options.backup.clone();
    let name = Unfinished::new(&backup).map(|unfinished| unfinished.temporary().to_owned());
    let name = name.map_err(|source| Error::Backup { path: backup.clone(), source })?;
    let workspace = Workspace::create(name)?;
    let failed = |source| Error::State { path: workspace.state(), source };
    let with = quorate_mvcc::Options { machines: options.machines.clone(), ..Default::default() };
    let state = open_state(&workspace.state(), with, None)?;
    if let Some(log) = log {
        state.guard_replay(workspace.digests(&options.data_dir, log)?);
    }
    let mut losses = Vec::new();
    if let Some(damaged) = damaged {
        // An older state does no harm as long as the log continues it.
        let needed = match log {
            Some(log) if log.last.is_some() => log.intact_after,
            _ => Some(LogIndex(u64::MAX)),
        };
        losses = workspace.salvage(&state, damaged, needed)?;
    }
    if !losses.contains(&Loss::Position) {
        let dir = log_dir(options);
        losses.extend(replay(&state, log, &dir).map_err(Error::io(&dir))?);
    }
    if state.applied().index.is_none() {
        if state.revision() <= Revision(1) {
            let nothing = io::Error::other("it has neither a readable state nor a readable log");
            return Err(Error::io(&options.data_dir)(nothing));
        }
        // A backup needs a position and a cluster. A restore replaces both.
        let applied = Applied { index: Some(LogIndex(0)), ..Applied::default() };
        state.bootstrap(ClusterId(0), applied).map_err(failed)?;
    }
    if !losses.is_empty() {
        state.bump_revision(1).map_err(failed)?;
    }
    let report = SalvageReport { revision: state.revision(), keys: state.key_count(), losses };
    Ok(Salvaged { report, backup, state, workspace })
}

/// Applies the entries that the state lacks.
fn replay(state: &Mvcc, log: Option<&Survey>, dir: &Path) -> Result<Vec<Loss>, io::Error> {
    let mut losses = Vec::new();
    if let Some(log) = log {
        for entry in log.entries_after(state.applied().index) {
            losses.extend(quorate_raft::replay(state, entry)?);
        }
        for gap in log.gaps_after(state.applied().index) {
            losses
                .push(Loss::Entries { first: LogIndex(*gap.start()), last: LogIndex(*gap.end()) });
        }
    }
    if !log.is_some_and(|log| log.is_end_known && log.last.is_some()) {
        let reason = format!(
            "the log in {} is missing or has lost its end, and may have had entries after {}",
            dir.display(),
            state.applied().index.unwrap_or_default()
        );
        losses.push(Loss::File { reason });
    }
    Ok(losses)
}

/// A directory for a new state and the copy of a damaged one, which is removed on drop.
#[derive(Debug)]
pub(crate) struct Workspace(PathBuf);

impl Workspace {
    pub(crate) fn create(path: PathBuf) -> Result<Self, Error> {
        remove(&path).and_then(|()| OsDisk.create_dir_all(&path)).map_err(Error::io(&path))?;
        Ok(Self(path))
    }

    /// The directory for the new state.
    pub(crate) fn state(&self) -> PathBuf {
        self.0.join("state")
    }

    /// A copy of a member's digests, by which a replay notices that a machine has changed.
    fn digests(&self, data_dir: &Path, log: &Survey) -> Result<DigestLog, Error> {
        let path = self.0.join("digests");
        if let Err(error) = std::fs::copy(data_dir.join("digests"), &path)
            && error.kind() != io::ErrorKind::NotFound
            && !is_bad_block(&error)
        {
            return Err(Error::io(data_dir)(error));
        }
        let last = log.last.map(|id| id.index);
        let opened = DigestLog::open(Arc::new(OsDisk), path.clone(), log.incarnation, last);
        opened.map_err(|source| Error::State { path, source })
    }

    /// As [`Mvcc::salvage`].
    pub(crate) fn salvage(
        &self,
        state: &Mvcc,
        damaged: &Path,
        needed: Option<LogIndex>,
    ) -> Result<Vec<Loss>, Error> {
        let scratch = self.0.join("damaged");
        let losses = state.salvage(damaged, &scratch, needed);
        let losses = losses.map_err(|error| Error::io(damaged)(io::Error::other(error)))?;
        remove(&scratch).map_err(Error::io(scratch))?;
        Ok(losses)
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        if let Err(error) = remove(&self.0) {
            tracing::warn!(%error, "cannot remove the temporary directory {}", self.0.display());
        }
    }
}
