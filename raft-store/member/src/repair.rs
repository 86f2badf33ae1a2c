//! What the only member of a cluster does about a damaged state that its log cannot rebuild: it
//! copies what is readable, and goes on with the copy if that lacks nothing but history.
//!
//! Invariants: the damaged state is replaced only by one with the same keys, leases and users;
//! nobody reads a history with holes; once the copy has its name, the next start completes the swap.

use crate::error::Error;
use crate::member::{blocking, open_state};
use crate::rebuild::set_aside;
use crate::salvage::Workspace;
use quorate_log::RaftLog;
use quorate_mvcc::{DigestLog, Loss, Mvcc};
use quorate_raft::Rebuild;
use quorate_seams::{OsDisk, disk};
use std::io;
use std::path::{Path, PathBuf};

/// The directory next to the state that holds a complete copy, until that takes its place.
const REPAIRED_STATE_DIR: &str = "repaired-state";
/// Bytes of the log that are read at a time.
const READ_BYTES: usize = 4 * 1024 * 1024;

/// Repairs the state in `path`. Returns `false`, and leaves it as it is, if more than history is lost.
pub(crate) async fn repair(
    path: &Path,
    options: quorate_mvcc::Options,
    digests: DigestLog,
    (raft, log): (&quorate_raft::Options, &RaftLog),
) -> Result<bool, Error> {
    let repair = Repair {
        path: path.to_owned(),
        log: log.clone(),
        workspace: Workspace::create(raft.scratch.join("repair"))?,
    };
    let copy = move || Ok((repair.copy(options, digests)?, repair));
    let ((applied, losses), repair) = blocking("repairing the state", copy).await?;
    for loss in &losses {
        tracing::warn!("in the damaged state, {loss}");
    }
    // Only the copy may be able to tell who the members are.
    let rebuild = Rebuild::new(raft, log);
    if !losses.iter().all(Loss::is_history) || !rebuild.is_alone(&applied).await? {
        return Ok(false);
    }
    blocking("repairing the state", move || repair.commit()).await?;
    let history = if losses.is_empty() { "intact" } else { "compacted" };
    tracing::warn!("the state is repaired: no current value is lost, and its history is {history}");
    Ok(true)
}

/// Puts a repaired state in the place of the damaged one, if there is one. Blocks.
pub(crate) fn finish(path: &Path) -> Result<(), Error> {
    let repaired = path.with_file_name(REPAIRED_STATE_DIR);
    if !repaired.exists() {
        return Ok(());
    }
    set_aside(path)?;
    disk::rename(&OsDisk, &repaired, path).map_err(Error::io(repaired))
}

struct Repair {
    path: PathBuf,
    log: RaftLog,
    workspace: Workspace,
}

impl Repair {
    fn copy(
        &self,
        options: quorate_mvcc::Options,
        digests: DigestLog,
    ) -> Result<(quorate_mvcc::Applied, Vec<Loss>), Error> {
        let failed = |source| Error::State { path: self.workspace.state(), source };
        let state = open_state(&self.workspace.state(), options, None)?;
        state.guard_replay(digests);
        let purged = self.log.state().purged.map(|id| id.index);
        let mut losses = self.workspace.salvage(&state, &self.path, purged)?;
        if losses.iter().all(Loss::is_history) {
            // Before the compaction, which would refuse transactions that read old revisions.
            losses.extend(self.replay(&state).map_err(Error::io(&self.path))?);
        }
        if !losses.is_empty() {
            // A watch can begin at the compacted revision, so that must be one without changes.
            state.bump_revision(1).map_err(failed)?;
        }
        state.flush().map_err(failed)?;
        Ok((state.applied(), losses))
    }

    /// Applies the rest of the log, all of which the only member is going to commit.
    fn replay(&self, state: &Mvcc) -> Result<Vec<Loss>, io::Error> {
        let held = self.log.state();
        let mut at = held.purged.map_or(0, |id| id.index.0 + 1);
        let end = held.last.map_or(0, |id| id.index.0 + 1);
        let mut losses = Vec::new();
        while at < end {
            for entry in self.log.read_bounded(at..end, READ_BYTES).map_err(io::Error::other)? {
                at = entry.id.index.0 + 1;
                losses.extend(quorate_raft::replay(state, &entry)?);
            }
        }
        Ok(losses)
    }

    fn commit(self) -> Result<(), Error> {
        let repaired = self.path.with_file_name(REPAIRED_STATE_DIR);
        disk::rename(&OsDisk, &self.workspace.state(), &repaired).map_err(Error::io(repaired))?;
        finish(&self.path)
    }
}
