//! Creates a new cluster from the data of an etcd.

use super::error::Error;
use super::file::SnapshotFile;
use super::schema::*;
use super::wal;
use bytes::Bytes;
use quorate_member::{AuthTables, Loaded, Loader, Restore, restore_with};
use quorate_seams::Seams;
use quorate_types::Revision;
use std::path::PathBuf;

/// What was imported and what was not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Imported {
    /// Number of changes and leases, and the revision.
    pub loaded: Loaded,
    /// Number of users.
    pub users: usize,
    /// Number of roles.
    pub roles: usize,
    /// Number of alarms of the old cluster's members, which are not imported.
    pub alarms_dropped: usize,
}

/// Distance between the revision of the imported data and that of the new cluster. The history up
/// to there is compacted. Clients that have seen later revisions of the old cluster then do not
/// mistake new changes for those.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RevisionBump(pub u32);

/// Creates the data directory of a member of a new cluster from the data of an etcd: the whole
/// history, leases, users and roles. Afterwards, start every member with the new cluster id.
/// `bump` is etcd's `--bump-revision` with `--mark-compacted`.
///
/// # Errors
/// [`quorate_member::Error::Load`] with an [`Error`] inside if the data is invalid, or if the
/// database of a data directory lags behind its log; the directory is in use or not empty. A
/// directory left behind by a failed import can be removed.
pub async fn import(
    from: SnapshotFile,
    bump: RevisionBump,
    data_dir: impl Into<PathBuf> + Send,
    as_member: Restore,
    seams: Seams,
) -> Result<Imported, quorate_member::Error> {
    restore_with(move |loader| Ok(load(&from, bump, loader)?), data_dir, as_member, seams).await
}

fn load(
    from: &SnapshotFile,
    RevisionBump(bump): RevisionBump,
    mut loader: Loader<'_>,
) -> Result<Imported, Error> {
    let meta = meta(from)?;
    if let Some(data_dir) = &from.data_dir {
        wal::check(data_dir, meta.index)?;
    }
    let failed = |source| Error::Load { path: from.path.clone(), source };
    let auth = auth(from)?;
    loader.auth(&auth).map_err(failed)?;
    from.each(LEASE, &mut |key, value| {
        let lease = decode_lease(value).filter(|lease| lease.id.0.to_be_bytes() == key);
        let lease =
            lease.ok_or_else(|| from.content(LEASE, key, "not a valid lease with this id"))?;
        loader.lease(lease).map_err(failed)
    })?;
    let mut last = Revision(1);
    from.each(KEY, &mut |key, value| {
        last = decode_revision(key).unwrap_or(last);
        loader.change(key, value).map_err(failed)
    })?;
    let begun = match bump {
        0 => meta.scheduled,
        bump => Revision(last.0.saturating_add(bump.into())).max(meta.scheduled),
    };
    let mut alarms_dropped = 0;
    from.each(ALARM, &mut |_, _| {
        alarms_dropped += 1;
        Ok(())
    })?;
    let loaded = loader.finish(meta.finished, begun).map_err(failed)?;
    Ok(Imported { loaded, users: auth.users.len(), roles: auth.roles.len(), alarms_dropped })
}

#[derive(Default)]
struct Meta {
    index: u64,
    finished: Revision,
    scheduled: Revision,
}

fn meta(from: &SnapshotFile) -> Result<Meta, Error> {
    let mut meta = Meta::default();
    from.each(META, &mut |key, value| {
        let revision = || {
            decode_revision(value).ok_or_else(|| from.content(META, key, "not a valid revision"))
        };
        match key {
            CONSISTENT_INDEX => {
                let index = decode_number(value);
                meta.index = index.ok_or_else(|| from.content(META, key, "not a valid number"))?;
            }
            FINISHED_COMPACTION => meta.finished = revision()?,
            SCHEDULED_COMPACTION => meta.scheduled = revision()?,
            _ => {}
        }
        Ok(())
    })?;
    Ok(meta)
}

fn auth(from: &SnapshotFile) -> Result<AuthTables, Error> {
    let mut tables = AuthTables::default();
    from.each(AUTH, &mut |key, value| {
        match key {
            AUTH_ENABLED => tables.enabled = value == [1],
            AUTH_REVISION => {
                let revision = decode_number(value);
                tables.revision =
                    revision.ok_or_else(|| from.content(AUTH, key, "not a valid number"))?;
            }
            _ => {}
        }
        Ok(())
    })?;
    let copy = Bytes::copy_from_slice;
    from.each(AUTH_USERS, &mut |name, user| {
        tables.users.insert(copy(name), copy(user));
        Ok(())
    })?;
    from.each(AUTH_ROLES, &mut |name, role| {
        tables.roles.insert(copy(name), copy(role));
        Ok(())
    })?;
    Ok(tables)
}
