//! What a starting member does about a state that is damaged, or older than its log allows: it moves
//! the files aside and builds a new state, see [`Rebuild`].
//!
//! Invariants: nothing is moved before it is certain that the state can be rebuilt; only the files
//! of the latest damage are kept; a crash at any point leaves the old state or an empty one, and
//! the next start rebuilds either.

use crate::error::Error;
use quorate_log::RaftLog;
use quorate_mvcc::{Applied, Inspection};
use quorate_raft::{FetchedState, Options, Rebuild, Transport};
use quorate_seams::{Clock, OsDisk, disk};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// The directory next to the state that holds the files of a damaged one.
const DAMAGED_STATE_DIR: &str = "damaged-state";

/// A state that is ready to be replaced.
#[derive(Debug)]
pub(crate) struct Replacement {
    /// The state of another member; `None` if the log has every entry.
    pub(crate) fetched: Option<FetchedState>,
    /// Whether the old state has files that are worth keeping.
    keep: bool,
}

/// Decides whether the state in `path` must be replaced, and fetches another one if the log is not
/// enough.
pub(crate) async fn replacement(
    path: &Path,
    found: Inspection,
    (options, log): (&Options, &RaftLog),
    transport: &dyn Transport,
    clock: &dyn Clock,
) -> Result<Option<Replacement>, Error> {
    let rebuild = Rebuild::new(options, log);
    let keep = found.damage.is_some() || found.bytes > 0;
    let damage = match found.damage {
        Some(damage) => damage,
        None if rebuild.log_continues(&found.applied) => return Ok(None),
        None => "it is missing, or older than the first entry of the log".to_owned(),
    };
    // Replaying the log might lead to the same difference.
    let from_log = !found.has_diverged && rebuild.log_continues(&Applied::default());
    let source = if from_log { "the log" } else { "another member, if there is one" };
    tracing::warn!(
        "the state in {} is damaged: {damage}; rebuilding it from {source}",
        path.display()
    );
    let mut fetched = None;
    if !from_log {
        let lost = |source| Error::StateLost { path: path.to_owned(), damage, source };
        fetched = Some(rebuild.fetch(&found.applied, transport, clock).await.map_err(lost)?);
    }
    Ok(Some(Replacement { fetched, keep }))
}

impl Replacement {
    /// For a state that the repair of the log has fetched, in place of the one that was found.
    pub(crate) fn by(fetched: FetchedState, found: &Inspection) -> Self {
        Self { fetched: Some(fetched), keep: found.damage.is_some() }
    }

    /// Takes the old state out of the way. Blocks.
    pub(crate) fn clear(&self, state: &Path) -> Result<(), Error> {
        let aside = state.with_file_name(DAMAGED_STATE_DIR);
        if !state.exists() {
            return Ok(());
        }
        // An empty state, left by an interrupted rebuild, must not displace the damaged one. It is
        // renamed too, because removing a directory is not atomic.
        let to = if self.keep { aside } else { state.with_extension("old") };
        remove(&to).map_err(Error::io(&to))?;
        disk::rename(&OsDisk, state, &to).map_err(Error::io(state))?;
        if !self.keep {
            return remove(&to).map_err(Error::io(&to));
        }
        tracing::warn!("the damaged files are in {}; they can be deleted", to.display());
        Ok(())
    }
}

/// Moves a damaged state out of the way, and keeps its files. Blocks.
pub(crate) fn set_aside(state: &Path) -> Result<(), Error> {
    Replacement { fetched: None, keep: true }.clear(state)
}

pub(crate) fn remove(dir: &Path) -> Result<(), io::Error> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
