//! The working directory of a task that names none: one of its own, in the pod's directory.
//!
//! A container starts in its image's root. The root of a process is the host's, which a program that
//! serves, scans or cleans its working directory must not get by default.
//!
//! The directory is empty at first unless it gets the files of an artifact, is shared by all runs of the task, and goes with the pod.

use crate::protocol::launch::Launch;
use crate::protocol::private_root::WORK_DIR;
use quorate_executor::{Error, Mount, TaskConfig};
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::{DirBuilderExt, lchown};
use std::path::{Path, PathBuf};

/// Creates a task's own working directory and makes it start there, unless it has asked for another.
pub(crate) fn provide(launch: &mut Launch, spec: &TaskConfig) -> Result<(), Error> {
    // A command such as `bin/server` cannot be meant to lie in an empty directory.
    let is_relative = |command: &String| command.contains('/') && !command.starts_with('/');
    if spec.working_dir.is_some() || launch.argv.first().is_some_and(is_relative) {
        return Ok(());
    }
    launch.cwd = expose(launch, spec)?;
    Ok(())
}

/// Where the node has the directory.
pub(super) fn path(spec: &TaskConfig) -> PathBuf {
    spec.pod_dir.join("work").join(&spec.id.name)
}

/// The task's user, unless that is the agent's.
pub(super) fn other_user(launch: &Launch) -> Option<u32> {
    launch.security.user.filter(|user| *user != rustix::process::geteuid().as_raw())
}

/// Gives the directory to a task, and returns the path at which the task sees it.
pub(super) fn expose(launch: &mut Launch, spec: &TaskConfig) -> Result<PathBuf, Error> {
    if spec.mounts.iter().any(|mount| mount.task_path == Path::new(WORK_DIR)) {
        let reason = format!("{WORK_DIR} is the working directory; mount the volume below it");
        return Err(spec.invalid("mounts", reason));
    }
    if launch.mounts.iter().any(|mount| mount.task_path == Path::new(WORK_DIR)) {
        return Ok(WORK_DIR.into());
    }
    let other_user = other_user(launch);
    let dir = path(spec);
    let failed = |error| Error::io(format!("creating working directory {}", dir.display()), error);
    let dir = make(&dir, other_user, launch.security.group).map_err(failed)?;
    let needs_mount = |mount: &Mount| mount.task_path.starts_with(WORK_DIR) || hides(mount, &dir);
    // Other users cannot enter the node's directory.
    if other_user.is_none() && !spec.confined && !launch.mounts.iter().any(needs_mount) {
        return Ok(dir);
    }
    let read_only = launch.security.read_only_root;
    launch.mounts.push(Mount { host_path: dir, task_path: WORK_DIR.into(), read_only });
    Ok(WORK_DIR.into())
}

/// Creates the directory if it is missing, and returns its canonical path.
fn make(dir: &Path, user: Option<u32>, group: Option<u32>) -> io::Result<PathBuf> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    if user.is_some() {
        lchown(dir, user, group)?;
    }
    dir.canonicalize()
}

/// Whether a mount puts other files in place of a path of the host.
pub(crate) fn hides(mount: &Mount, path: &Path) -> bool {
    mount.host_path != mount.task_path
        && mount.task_path.canonicalize().is_ok_and(|covered| path.starts_with(covered))
}
