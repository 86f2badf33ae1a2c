//! The file by which a member remembers a restore or a forced cluster, where the store's revisions do not follow the clock.
//!
//! A forced member knows its revision only once it has applied its log. So the record is marked before the log is changed,
//! and completed by the next start, before anything else uses the store.

use super::peer_member::PeerMember;
use super::server::first_revision;
use crate::layout::{FORMAT, read_json, write_json};
use crate::{Error, MemberSettings, RunningMember};
use quorate_member::{MemberOptions, REVISION_BUMP, force_new_cluster, owner};
use quorate_seams::{Seams, WallTime};
use quorate_store::RangeRequest;
use quorate_types::Revision;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;

const FILE: &str = "restore.json";

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct RestoreRecord {
    format: u32,
    /// The first revision after the restore; [`Revision::NONE`] if there has been none.
    pub(super) revision: Revision,
    /// See [`crate::MemberLauncher::epoch_offset`].
    pub(super) epoch_offset: i64,
    /// Whether a new cluster may have been forced since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_forced: bool,
}

impl RestoreRecord {
    /// For a store that begins at [`bump`] of its backup's revision.
    pub(super) fn new(revision: Revision, now: WallTime) -> Self {
        let backup = Revision(revision.0 - i64::from(REVISION_BUMP));
        let epoch_offset = first_revision(backup, now).0 - revision.0;
        Self { format: FORMAT, revision, epoch_offset, is_forced: false }
    }

    /// `None` if the member in this directory was not restored.
    pub(super) fn read(seams: &Seams, dir: &Path) -> Result<Option<Self>, Error> {
        let path = dir.join(FILE);
        seams.disk.exists(&path).then(|| read_json(seams, &path)).transpose()
    }

    pub(super) fn write(&self, seams: &Seams, dir: &Path) -> Result<(), Error> {
        write_json(seams, &dir.join(FILE), self)
    }

    /// The record of a member that has just started, which is stopped if this fails. After [`force_in_place`], it waits
    /// until the member is ready.
    pub(super) async fn of_started(
        member: &PeerMember,
        settings: &MemberSettings,
    ) -> Result<Option<Self>, Error> {
        let record = Self::complete(member, settings).await;
        if record.is_err() {
            member.kill().await;
        }
        record
    }

    async fn complete(
        member: &PeerMember,
        settings: &MemberSettings,
    ) -> Result<Option<Self>, Error> {
        let MemberSettings { layout, seams, .. } = settings;
        let dir = layout.only_member();
        let Some(mut record) = Self::read(seams, &dir)? else { return Ok(None) };
        if std::mem::take(&mut record.is_forced) {
            member.ready(Duration::MAX).await?;
            // If there are other members, forcing has failed or was interrupted, and their grants hold.
            if member.core().members().len() == 1 {
                let last = member.store().range(RangeRequest::key("/")).await?.revision;
                let last_epoch = Revision(last.0.saturating_add(record.epoch_offset));
                record.revision = last.next();
                record.epoch_offset = first_revision(last_epoch, seams.clock.wall()).0 - last.0;
            }
            record.write(seams, &dir)?;
        }
        Ok((record.revision != Revision::NONE).then_some(record))
    }
}

/// Makes a stopped member the only one of its cluster, in its own directory.
pub(super) async fn force_in_place(
    options: MemberOptions,
    url: String,
    seams: &Seams,
) -> Result<(), Error> {
    let id = options.id;
    let dir = &options.data_dir;
    let found = owner(&seams.disk, dir).map_err(|error| Error::member(id, error))?;
    // Any other directory is refused below, and stays as it is.
    if found == Some((options.cluster, id)) {
        let former = RestoreRecord::read(seams, dir)?.unwrap_or_default();
        RestoreRecord { format: FORMAT, is_forced: true, ..former }.write(seams, dir)?;
    }
    force_new_cluster(options, url, seams.clone()).await.map_err(|error| Error::member(id, error))
}

/// The first revision after a backup's. It cannot follow the clock, because members restore on their own and must agree.
pub(super) fn bump(backup: Revision) -> Revision {
    Revision(backup.0.saturating_add(REVISION_BUMP.into()))
}
