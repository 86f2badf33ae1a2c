//! Where the output of containers lies: in the pod's directory, or where log collectors look for it. All calls block.
//!
//! ```text
//! /var/log/pods/<namespace>_<pod>_<uid>/<container>/<attempt>.log
//!                                      /.owner              the path of the pod's directory
//! /var/log/containers/<pod>_<namespace>_<container>-<id>.log    a link to that log
//! <pod's directory>/logs                                    a link to the first directory
//! ```
//!
//! The files themselves are there, because a collector in a container could follow no link to the node's directory.
//!
//! Invariant: the place is chosen before a pod's first container starts, and stays whatever later agents are told.

use crate::base::error::ignore_not_found;
use quorate_executor::{Started, TaskConfig, TaskId, remove_tree};
use quorate_seams::OsDisk;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};

const LOGS: &str = "logs";
const OWNER: &str = ".owner";

/// The directory with a pod's logs, if it is outside the pod's own.
pub(crate) fn outside(pod_dir: &Path) -> Option<PathBuf> {
    let (dir, uid) = (fs::read_link(pod_dir.join(LOGS)).ok()?, pod_dir.file_name()?);
    dir.as_os_str().as_bytes().ends_with(uid.as_bytes()).then_some(dir)
}

/// The log file of one run.
pub(crate) fn file(pod_dir: &Path, TaskId { name, attempt, .. }: &TaskId) -> PathBuf {
    match outside(pod_dir) {
        Some(dir) => dir.join(name).join(format!("{attempt}.log")),
        None => pod_dir.join(LOGS).join(format!("{name}-{attempt}.log")),
    }
}

/// Measures a pod's directory together with its logs.
pub(crate) fn measure(pod_dir: &Path, usage: fn(&Path) -> io::Result<u64>) -> io::Result<u64> {
    Ok(usage(pod_dir)?
        .saturating_add(outside(pod_dir).and_then(|dir| usage(&dir).ok()).unwrap_or(0)))
}

/// Creates the directory for the log of a run: below `root`, if that can be written. Returns the log's path.
pub(crate) fn prepare(
    root: Option<&Path>,
    pod_dir: &Path,
    pod: &str,
    task: &TaskId,
) -> io::Result<PathBuf> {
    let claim = |dir: &Path| {
        private_dir(dir)?;
        OsDisk::write_private(&dir.join(OWNER), pod_dir.canonicalize()?.as_os_str().as_bytes())
    };
    OsDisk::create_dir_unsynced(pod_dir)?;
    if let Some(root) = root.filter(|_| pod_dir.join(LOGS).symlink_metadata().is_err()) {
        let dir = root.join(format!("{pod}_{}", task.pod));
        // The link may exist by now, if another container of the pod is starting.
        if let Err(error) = claim(&dir).and_then(|()| symlink(&dir, pod_dir.join(LOGS))) {
            tracing::debug!(dir = %dir.display(), %error, "cannot put a pod's logs there");
        }
    } else if let Some(dir) = outside(pod_dir) {
        // It may have been in memory before a reboot.
        claim(&dir)?;
    }
    let log = file(pod_dir, task);
    OsDisk::create_dir_unsynced(log.parent().unwrap_or(pod_dir)).map(|()| log)
}

/// The names in it are those of all teams' pods.
fn private_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(dir)
}

/// The directory of links that belongs to a pod's directory of logs.
fn links_of(dir: &Path) -> PathBuf {
    dir.parent().unwrap_or(dir).with_file_name("containers")
}

/// Links the log of a run that has started, and unlinks those that are gone.
pub(crate) fn link(task: &TaskConfig, started: &Started) -> io::Result<()> {
    let Some(dir) = outside(&task.pod_dir) else { return Ok(()) };
    if task.id.attempt > 1 {
        unlink(&dir.join(&task.id.name), &links_of(&dir));
    }
    let TaskConfig { pod_name, namespace, id, .. } = task;
    let name = format!("{pod_name}_{namespace}_{}-{}", id.name, container_id(id, started));
    private_dir(&links_of(&dir))?;
    symlink(&task.log_path, links_of(&dir).join(format!("{name:.251}.log")))
}

/// The 64 hexadecimal digits by which logs and metrics name a container.
pub(crate) fn container_id(task: &TaskId, started: &Started) -> String {
    let own = started.external_id.split_once("://").map(|(_, id)| id);
    let own = own.filter(|id| id.len() == 64 && id.bytes().all(|it| it.is_ascii_hexdigit()));
    own.map_or_else(|| task.to_hex(), str::to_owned)
}

/// Removes the links to missing files below a directory.
fn unlink(dir: &Path, links: &Path) {
    for link in fs::read_dir(links).into_iter().flatten().flatten().map(|it| it.path()) {
        if fs::read_link(&link).is_ok_and(|to| to.starts_with(dir) && !to.exists()) {
            // Collectors skip a link that leads nowhere.
            let _ = fs::remove_file(link);
        }
    }
}

fn remove_dir(dir: &Path) -> io::Result<()> {
    ignore_not_found(remove_tree(dir)).inspect(|()| unlink(dir, &links_of(dir)))
}

/// Removes the logs that a pod has outside its directory.
pub(crate) fn remove(pod_dir: &Path) -> io::Result<()> {
    outside(pod_dir).map_or(Ok(()), |dir| remove_dir(&dir))
}

/// Removes the logs of pods whose directories are gone, as with a deleted data directory. `pods` has those of this
/// node, which may have been moved.
pub(crate) fn sweep(root: &Path, pods: &Path) {
    for dir in fs::read_dir(root).into_iter().flatten().flatten().map(|it| it.path()) {
        let owner = fs::read(dir.join(OWNER)).unwrap_or_default();
        let owner = Path::new(OsStr::from_bytes(&owner));
        if owner.file_name().is_some_and(|uid| !pods.join(uid).exists())
            && matches!(owner.try_exists(), Ok(false))
            && let Err(error) = remove_dir(&dir)
        {
            tracing::warn!(dir = %dir.display(), %error, "cannot remove the logs of a former pod");
        }
    }
}
