//! The file by which a member of a fixed set remembers that it was restored.

use super::server::first_revision;
use crate::Error;
use crate::layout::{FORMAT, read_json, write_json};
use quorate_member::REVISION_BUMP;
use quorate_seams::{Seams, WallTime};
use quorate_types::Revision;
use serde::{Deserialize, Serialize};
use std::path::Path;

const FILE: &str = "restore.json";

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct RestoreRecord {
    format: u32,
    /// The first revision after the restore.
    pub(super) revision: Revision,
    /// See [`crate::MemberLauncher::epoch_offset`].
    pub(super) epoch_offset: i64,
}

impl RestoreRecord {
    /// For a store that begins at [`bump`] of its backup's revision.
    pub(super) fn new(revision: Revision, now: WallTime) -> Self {
        let backup = Revision(revision.0 - i64::from(REVISION_BUMP));
        let epoch_offset = first_revision(backup, now).0 - revision.0;
        Self { format: FORMAT, revision, epoch_offset }
    }

    /// `None` if the member in this directory was not restored.
    pub(super) fn read(seams: &Seams, dir: &Path) -> Result<Option<Self>, Error> {
        let path = dir.join(FILE);
        seams.disk.exists(&path).then(|| read_json(seams, &path)).transpose()
    }

    pub(super) fn write(&self, seams: &Seams, dir: &Path) -> Result<(), Error> {
        write_json(seams, &dir.join(FILE), self)
    }
}

/// The first revision after a backup's. It cannot follow the clock, because members restore on their own and must agree.
pub(super) fn bump(backup: Revision) -> Revision {
    Revision(backup.0.saturating_add(REVISION_BUMP.into()))
}
