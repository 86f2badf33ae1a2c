//! Frees what an ended pod has written beside its volumes: its working and temporary directories,
//! `/etc/hosts`, termination logs. No limit or quota counts these any more, and its object may stay.
//!
//! Invariant: whatever is not named here goes, so that a new kind of file needs no new rule.

use super::directory::{create_file, names};
use super::fill;
use crate::base::error::ignore_not_found;
use crate::base::pod_logs;
use quorate_executor::Descriptor;
use quorate_seams::spawn_blocking;
use rustix::fs::OFlags;
use std::io;
use std::path::{Path, PathBuf};

/// How much of a termination log is its message, as with a kubelet.
pub(crate) const MAX_MESSAGE_BYTES: u64 = 4096;

/// What happens to the output of containers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Logs {
    Keep,
    Remove,
}

/// Whether a pod's volumes are gone, and so its tasks and mounts. Blocks.
pub(crate) fn is_freed(pod_dir: &Path) -> bool {
    let volumes = Descriptor::open(pod_dir.join("volumes"));
    volumes.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Empties the directory of a pod that [`is_freed`], except for its termination messages.
pub(crate) async fn remove(pod_dir: PathBuf, logs: Logs) {
    let removed = spawn_blocking(move || {
        let mut outcome = Ok(());
        for name in names(&Descriptor::open(&pod_dir)?)? {
            outcome = outcome.and(match name.to_str() {
                Some("logs") if logs == Logs::Keep => Ok(()),
                Some("logs") => {
                    pod_logs::remove(&pod_dir).and_then(|()| fill::remove(&pod_dir.join(name)))
                }
                Some("termination") => truncate_messages(&pod_dir),
                _ => fill::remove(&pod_dir.join(name)),
            });
        }
        outcome
    });
    if let Some(Err(error)) = removed.await.map(ignore_not_found) {
        tracing::warn!(%error, "cannot remove the files of a pod that has ended");
    }
}

fn truncate_messages(pod_dir: &Path) -> io::Result<()> {
    let dir = Descriptor::open(pod_dir)?.exact("termination")?;
    names(&dir)?.iter().try_for_each(|name| {
        let file = create_file(&dir, name, OFlags::NONBLOCK, 0o600)?;
        // Even a short file may have blocks beyond its end.
        file.set_len(file.metadata()?.len().min(MAX_MESSAGE_BYTES))
    })
}
