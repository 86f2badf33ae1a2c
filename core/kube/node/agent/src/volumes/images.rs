//! The files of image volumes. All pods with the same image share one copy, in
//! `image-volumes/<executor>-<digest>/files`, to which their volumes are links.
//!
//! Invariants: `files` is complete and durable before it gets its name, and loses that name before it is deleted. It
//! stays for as long as a pod has a link to it, whatever happens to the image or the agent.

use super::directory::{names, target};
use super::fill::{own_dir, remove, remove_in};
use super::path_of;
use crate::base::error::{BoxError, if_exists, ignore_not_found};
use quorate_executor::{Descriptor, SharedExecutor, is_plain_name};
use quorate_seams::{OsDisk, disk, spawn_blocking};
use rustix::fs::{Mode, chmod, symlinkat};
use rustix::io::Errno;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use tokio::sync::Mutex;

const STORE: &str = "image-volumes";
const FILES: &str = "files";

/// The copies of images on a node.
#[derive(Debug)]
pub(crate) struct ImageVolumes {
    node_dir: PathBuf,
    /// A copy is locked while it is made, linked to or removed.
    locks: quorate_seams::sync::Mutex<BTreeMap<OsString, Weak<Mutex<()>>>>,
    /// Numbers the temporary directories, since a copy that was cancelled may still be writing to its own.
    copies: AtomicU64,
    /// Held while unused copies are removed. Otherwise two pods could each leave their copy to the other.
    removing: Mutex<()>,
}

impl ImageVolumes {
    pub(super) fn new(node_dir: PathBuf) -> Self {
        Self {
            node_dir,
            locks: quorate_seams::sync::Mutex::default(),
            copies: AtomicU64::new(0),
            removing: Mutex::default(),
        }
    }

    /// Whether a pod has this volume already. If not, prepares its directory for [`Self::provide`].
    ///
    /// # Errors
    /// The disk cannot be written.
    pub(crate) async fn is_provided(pod_dir: &Path, volume: &str) -> io::Result<bool> {
        let all = pod_dir.join("volumes");
        let link = path_of(pod_dir, volume);
        blocking(move || own_dir(&all).map(|_| Descriptor::open(link).is_ok())).await
    }

    /// Gives a pod's volume the files of an image that the executor has pulled. It can be cancelled at any time.
    ///
    /// # Errors
    /// The executor cannot copy them, or the disk cannot be written.
    pub(crate) async fn provide(
        &self,
        (pod_dir, volume): (&Path, &str),
        executor: &SharedExecutor,
        (image, digest): (&str, &str),
    ) -> Result<(), BoxError> {
        let name = format!("{}-{}", executor.kind(), digest.replace(':', "-"));
        if !is_plain_name(&name, 255) {
            return Err(format!("its executor has named {digest:?} as its digest").into());
        }
        let turn = self.lock(OsStr::new(&name)).lock_owned().await;
        let dir = self.node_dir.join(STORE).join(name);
        let scratch = dir.join(format!("tmp-{}", self.copies.fetch_add(1, Ordering::Relaxed)));
        let fresh = scratch.join(FILES);
        let files = dir.join(FILES);
        let is_missing = blocking({
            let files = files.clone();
            let scratch = scratch.clone();
            move || prepare(&files, &scratch)
        })
        .await?;
        if is_missing && let Err(error) = executor.copy_volume(image, digest, &fresh).await {
            blocking(move || remove(&scratch)).await?;
            return Err(error.into());
        }
        let all = pod_dir.join("volumes");
        let volume = volume.to_owned();
        // The thread has the lock, because it goes on if this is cancelled.
        let finish = move || {
            let _turn = turn;
            if is_missing {
                disk::sync_file_system(&fresh)?;
                disk::rename(&OsDisk, &fresh, &files)?;
                remove_scratch(&dir)?;
            }
            link(&Descriptor::open(files)?.real_path()?, &Descriptor::open(all)?, &volume)
        };
        Ok(blocking(finish).await?)
    }

    /// Removes the copies to which no pod has a link.
    ///
    /// # Errors
    /// The disk fails.
    pub(super) async fn remove_unused(&self) -> io::Result<()> {
        let _removing = self.removing.lock().await;
        let store = self.node_dir.join(STORE);
        let listed = store.clone();
        let all = blocking(move || if_exists(Descriptor::open(listed).and_then(|it| names(&it))));
        let all = all.await?.unwrap_or_default();
        let lock = |name: OsString| Some((self.lock(&name).try_lock_owned().ok()?, name));
        let mut idle: Vec<_> = all.into_iter().filter_map(lock).collect();
        if idle.is_empty() {
            return Ok(());
        }
        let pods = self.node_dir.join("pods");
        blocking(move || {
            // None of these can get a link from now on.
            let used = linked(&pods)?;
            idle.retain(|(_, name)| !used.contains(name));
            for (_turn, name) in idle {
                let dir = store.join(name);
                let aside = dir.join("removed");
                remove(&aside)?;
                ignore_not_found(disk::rename(&OsDisk, &dir.join(FILES), &aside))?;
                remove(&dir)?;
            }
            Ok(())
        })
        .await
    }

    fn lock(&self, name: &OsStr) -> Arc<Mutex<()>> {
        let mut locks = self.locks.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        locks.get(name).and_then(Weak::upgrade).unwrap_or_else(|| {
            let lock = Arc::new(Mutex::new(()));
            locks.insert(name.to_owned(), Arc::downgrade(&lock));
            lock
        })
    }
}

/// Returns whether `files` is missing. If so, `scratch` gets an empty directory of that name.
fn prepare(files: &Path, scratch: &Path) -> io::Result<bool> {
    if if_exists(Descriptor::open(files))?.is_some() {
        return Ok(false);
    }
    remove(scratch)?;
    chmod(own_dir(&scratch.join(FILES))?.proc_path(), Mode::from_raw_mode(0o755))?;
    Ok(true)
}

/// Removes what this copy and interrupted ones have left beside the files.
fn remove_scratch(dir: &Path) -> io::Result<()> {
    let dir = Descriptor::open(dir)?;
    for name in names(&dir)?.iter().filter(|name| *name != FILES) {
        if let Err(error) = remove_in(&dir, name) {
            tracing::warn!(%error, "cannot remove the temporary files of an image volume");
        }
    }
    Ok(())
}

/// Makes a volume a link to these files, unless another container of the pod was quicker.
fn link(files: &Path, volumes: &Descriptor, volume: &str) -> io::Result<()> {
    // The node's directory has moved.
    if target(volumes, volume).is_some_and(|former| Descriptor::open(former).is_err()) {
        remove_in(volumes, OsStr::new(volume))?;
    }
    match symlinkat(files, volumes, volume) {
        Ok(()) | Err(Errno::EXIST) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// The names of the copies to which the volumes of these pods are links.
fn linked(pods: &Path) -> io::Result<BTreeSet<OsString>> {
    let mut used = BTreeSet::new();
    let Some(pods) = if_exists(Descriptor::open(pods))? else { return Ok(used) };
    for pod in names(&pods)? {
        let volumes = match pods.exact(Path::new(&pod).join("volumes")) {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                continue;
            }
            volumes => volumes?,
        };
        for volume in if_exists(names(&volumes))?.unwrap_or_default() {
            let files = target(&volumes, volume);
            used.extend(files.and_then(|it| Some(it.parent()?.file_name()?.to_owned())));
        }
    }
    Ok(used)
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await.unwrap_or_else(|| Err(io::Error::other("a call panicked")))
}
