//! Online backups to a file or a directory, and restoring one into a new cluster.

use crate::data_dir::DataDir;
use crate::error::Error;
use crate::member::{Member, blocking, open_state};
use crate::platform::Platform;
use crate::restoring;
use quorate_log::{Identity, RaftLog};
use quorate_mvcc::{Loader, Mvcc};
use quorate_raft::{ClusterMember, Restored};
use quorate_seams::Seams;
use quorate_types::{ClusterId, MemberId, Revision};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

impl Member {
    /// Writes everything that this member has applied to a new file, with a checksum for each
    /// block; returns the size in bytes. The member keeps serving meanwhile.
    ///
    /// # Errors
    /// The file exists or cannot be written; no partial file is left behind.
    pub async fn backup(&self, path: impl Into<PathBuf> + Send) -> Result<u64, Error> {
        let path = path.into();
        let written = self.inner.core.consensus().backup(&path).await;
        written.map_err(|source| Error::Backup { path, source })
    }

    /// Writes the same bytes as [`Member::backup`] to any writer: a pipe, a socket, an upload.
    /// Returns the writer, flushed, and the number of bytes.
    ///
    /// # Errors
    /// The writer failed; discard what it has received.
    pub async fn backup_to<W: Write + Send + 'static>(
        &self,
        writer: W,
    ) -> Result<(W, u64), std::io::Error> {
        self.inner.core.consensus().backup_to(writer).await
    }

    /// Writes everything that this member has applied into a new directory, file by file, with a
    /// checksum for each; returns the total size in bytes. The member keeps serving meanwhile.
    ///
    /// # Errors
    /// The directory exists or cannot be written; no partial directory is left behind.
    pub async fn backup_directory(&self, path: impl Into<PathBuf> + Send) -> Result<u64, Error> {
        let path = path.into();
        let written = self.inner.core.consensus().backup_directory(&path).await;
        written.map_err(|source| Error::Backup { path, source })
    }
}

/// The member of a new cluster that a backup is restored to.
#[derive(Clone, Debug)]
pub struct Restore {
    /// Id of the new cluster. It may be the old one: the restored members begin a new lineage once
    /// a majority of them runs, and refuse all former members.
    pub cluster: ClusterId,
    /// The member whose data directory is created.
    pub id: MemberId,
    /// All members of the new cluster. Restore the same backup for each of them.
    pub members: Vec<ClusterMember>,
    /// Sizes of the raft log; start the member with the same ones.
    pub log: quorate_log::Options,
}

impl Restore {
    /// A member with the default log sizes.
    #[must_use]
    pub fn new(cluster: ClusterId, id: MemberId, members: Vec<ClusterMember>) -> Self {
        Self { cluster, id, members, log: quorate_log::Options::default() }
    }
}

/// A distance for [`restore_at`] that is greater than the number of changes between a backup and
/// its restoration. The same is usual for restoring the etcd of a Kubernetes cluster.
pub const REVISION_BUMP: u32 = 1_000_000_000;

/// Creates the data directory of a member of a new cluster from a backup file or directory. Keys,
/// revisions and leases are preserved. Afterwards, start every member with the new cluster id.
///
/// # Errors
/// The backup is not one or is damaged, or the directory is in use or not empty. A directory left
/// behind by a failed restore can be removed.
pub async fn restore(
    backup: impl Into<PathBuf> + Send,
    data_dir: impl Into<PathBuf> + Send,
    as_member: Restore,
    seams: Seams,
) -> Result<(), Error> {
    restore_at(backup, |last| last, data_dir, as_member, seams).await.map(drop)
}

/// As [`restore`], at the revision that `first` returns for that of the backup. Returns the
/// revision at which the new cluster begins.
///
/// A later revision than the backup's compacts all history. Clients that have seen later revisions
/// of the old cluster then do not mistake new changes for those: they are told to read everything
/// again. Restore all members at the same revision.
///
/// # Errors
/// As [`restore`].
pub async fn restore_at(
    backup: impl Into<PathBuf> + Send,
    first: impl FnOnce(Revision) -> Revision + Send + 'static,
    data_dir: impl Into<PathBuf> + Send,
    as_member: Restore,
    seams: Seams,
) -> Result<Revision, Error> {
    restore_on(None, (backup.into(), data_dir.into()), first, as_member, seams).await
}

/// As [`restore_at`], in a simulation if there is a platform.
///
/// # Errors
/// As [`restore`].
#[doc(hidden)]
pub async fn restore_on(
    platform: Option<Arc<dyn Platform>>,
    (backup, data_dir): (PathBuf, PathBuf),
    first: impl FnOnce(Revision) -> Revision + Send + 'static,
    as_member: Restore,
    seams: Seams,
) -> Result<Revision, Error> {
    blocking("restoring", move || {
        let failed = |source| Error::Backup { path: backup.clone(), source };
        // Opened before anything is created, so that a wrong file name leaves nothing behind.
        std::fs::File::open(&backup).map_err(failed)?;
        fill(&data_dir, &as_member, &seams, platform.as_deref(), |state, dir| {
            let (cluster, members) = (as_member.cluster, &as_member.members);
            let restored = quorate_raft::restore(&backup, state, &dir.transfer(), cluster, members);
            let restored = restored.map_err(failed)?;
            let first = first(state.revision());
            if first > state.revision() {
                let bumped = state.bump_revision_to(first);
                bumped.map_err(|source| Error::State { path: dir.state(), source })?;
            }
            Ok((state.revision(), restored))
        })
    })
    .await
}

/// Creates the data directory of a member of a new cluster from any other source: `load` receives
/// an empty state and fills it. Afterwards, start every member with the new cluster id.
///
/// # Errors
/// [`Error::Load`] if `load` fails; the directory is in use or not empty. A directory left behind
/// by a failed restore can be removed.
pub async fn restore_with<T: Send + 'static>(
    load: impl FnOnce(Loader<'_>) -> Result<T, LoadFailure> + Send + 'static,
    data_dir: impl Into<PathBuf> + Send,
    as_member: Restore,
    seams: Seams,
) -> Result<T, Error> {
    let data_dir = data_dir.into();
    blocking("restoring", move || {
        fill(&data_dir, &as_member, &seams, None, |state, dir| {
            let failed = |source| Error::Load { path: data_dir.clone(), source };
            let empty = state.load().map_err(|error| failed(error.into()))?;
            let loaded = load(empty).map_err(failed)?;
            let restored =
                quorate_raft::bootstrap_state(state, as_member.cluster, &as_member.members);
            Ok((loaded, restored.map_err(Error::io(dir.state()))?))
        })
    })
    .await
}

/// The error of a `load` function that could not fill a state.
pub type LoadFailure = Box<dyn std::error::Error + Send + Sync>;

fn fill<T>(
    data_dir: &Path,
    to: &Restore,
    seams: &Seams,
    platform: Option<&dyn Platform>,
    fill: impl FnOnce(&Mvcc, &DataDir) -> Result<(T, Restored), Error>,
) -> Result<T, Error> {
    if !to.members.iter().any(|member| member.id == to.id) {
        let reason = format!("members do not contain member {:x} itself: add it", to.id.0);
        return Err(Error::Options { reason });
    }
    restoring::begin(&*seams.disk, data_dir)?;
    let mut dir = DataDir::open(&seams.disk, data_dir, to.cluster, to.id, false)?;
    restoring::clear(&*seams.disk, data_dir, &dir)?;
    let state = open_state(&dir.state(), quorate_mvcc::Options::default(), platform)?;
    let (filled, restored) = fill(&state, &dir)?;
    let restored = restored.at(seams.clock.wall(), to.id).map_err(Error::io(data_dir))?;
    begin_log(&dir, to, &restored, seams)?;
    dir.record_restore(&seams.disk)?;
    restoring::finish(&*seams.disk, data_dir)?;
    Ok(filled)
}

/// Creates an empty log that continues after the restored state.
fn begin_log(dir: &DataDir, to: &Restore, from: &Restored, seams: &Seams) -> Result<(), Error> {
    let path = dir.log();
    let identity = Identity { cluster: to.cluster, member: to.id };
    let failed = |source| Error::Log { path: path.clone(), source };
    let with = quorate_log::Options { birth: seams.random.next_u64(), ..to.log };
    let log = RaftLog::open(seams.disk.clone(), &path, identity, with).map_err(failed)?;
    let (done, durable) = mpsc::channel();
    let told = done.clone();
    // A send fails only after this function has returned with an error.
    log.save_vote(from.vote.clone(), Box::new(move |result| drop(told.send(result))))
        .and_then(|()| log.purge(from.last, Box::new(move |result| drop(done.send(result)))))
        .map_err(failed)?;
    // This waits for both writes, also in a simulation, which has no other thread.
    log.close();
    durable.into_iter().try_for_each(|result| result.map_err(failed))
}
