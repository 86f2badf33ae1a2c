//! The address ranges of the node's cluster. A file remembers them, because the agent needs them
//! before a server answers.

use quorate_executor::record;
use quorate_network::DeclaredCidrs;
use quorate_network::policy::is_complete;
use quorate_reconcile::SyncingCache;
use quorate_seams::{Disk, Seams, disk};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Nodes of clusters with default ranges do not have it.
const FILE: &str = "cluster-cidrs.json";
/// Pause after a range could not be saved.
pub(crate) const SAVE_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The ranges that were last saved; `None` if the file is damaged.
pub(crate) fn load(disk: &dyn Disk, dir: &Path) -> io::Result<Option<DeclaredCidrs>> {
    let path = dir.join(FILE);
    if !disk.exists(&path) {
        return Ok(Some(DeclaredCidrs::default()));
    }
    match record::decode(&disk::read(disk, &path)?) {
        Ok(annotations) => Ok(Some(DeclaredCidrs::from_annotations(&annotations))),
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "ignoring a damaged record of the cluster's address ranges");
            Ok(None)
        }
    }
}

/// Saves the ranges, unless the file says the same.
pub(crate) fn save(disk: &dyn Disk, dir: &Path, cidrs: &DeclaredCidrs) -> io::Result<()> {
    if load(disk, dir)?.as_ref() == Some(cidrs) {
        return Ok(());
    }
    disk::replace(disk, &dir.join(FILE), &record::encode(&cidrs.annotations())?)
}

/// Saves the ranges whenever they change. Runs for as long as it is polled.
pub(crate) async fn follow(cache: SyncingCache, dir: PathBuf, seams: Seams) {
    let (mut changes, mut is_stale) = (cache.wait_for_sync().await.changes(), true);
    loop {
        while is_stale
            && is_complete(changes.seen())
            && let Err(error) = save(&*seams.disk, &dir, &DeclaredCidrs::read(changes.seen()))
        {
            tracing::error!(dir = %dir.display(), %error, "cannot save the cluster's address ranges, trying again");
            seams.clock.sleep(SAVE_RETRY_INTERVAL).await;
        }
        let Some(update) = changes.next().await else { return };
        is_stale = update.changes.iter().any(DeclaredCidrs::concerns);
    }
}
