//! Starts a pod's shim, at most one at a time.
//!
//! The agent calls this on a blocking thread. It takes the pod's lock, settles what a dead shim
//! left behind, and binds the socket. The shim inherits both descriptors, so the socket accepts
//! connections even before the shim runs.
//!
//! Invariant: the command uses no `pre_exec`, working directory or other user. Therefore std starts
//! the shim with `posix_spawn`, whose cost does not grow with the agent's memory.

use super::lock::PodLock;
use super::offline::settle;
use crate::options::shim_command;
use crate::protocol::convert::unreachable;
use crate::protocol::records::{Records, SOCKET};
use crate::shim::CGROUP_VARIABLE;
use quorate_executor::Error;
use quorate_seams::Clock;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The file to which a shim writes its errors.
const ERRORS: &str = "shim.log";

/// Whether the pod has a shim now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ensured {
    Ready,
    /// The shim is gone, but some of its processes are still being killed. Retry soon.
    Dying,
}

/// Makes sure that a pod has a shim. A new one joins `cgroup`.
pub(crate) fn ensure(
    records: &Records,
    program: &Path,
    cgroup: Option<&Path>,
    clock: &dyn Clock,
) -> Result<Ensured, Error> {
    let dir = records.dir();
    let Some(lock) = lock_or_make(dir)? else { return Ok(occupied(dir)) };
    let failed = |error| Error::io(format!("preparing {}", dir.display()), error);
    if settle(records, clock).map_err(failed)? > 0 {
        return Ok(Ensured::Dying);
    }
    let listener = bind(dir).map_err(failed)?;
    let errors = OpenOptions::new()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(dir.join(ERRORS))
        .map_err(failed)?;
    let mut command = shim_command(program);
    command.env(CGROUP_VARIABLE, cgroup.unwrap_or(Path::new("")));
    launch(dir, command, listener, lock, errors)?;
    Ok(Ensured::Ready)
}

/// Another process holds the lock: a shim that is listening, or the reapers of a dead one.
fn occupied(dir: &Path) -> Ensured {
    let connected = in_dir(dir).and_then(|(_held, path)| UnixStream::connect(path));
    if connected.is_ok() { Ensured::Ready } else { Ensured::Dying }
}

fn lock_or_make(dir: &Path) -> Result<Option<PodLock>, Error> {
    let failed = |error| Error::io(format!("locking {}", dir.display()), error);
    loop {
        match DirBuilder::new().mode(0o700).create(dir) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(failed(error));
            }
            _ => {}
        }
        match PodLock::take(dir) {
            // A shim that was shutting down has just removed the directory.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            other => return other.map_err(failed),
        }
    }
}

fn bind(dir: &Path) -> io::Result<UnixListener> {
    let (_held, path) = in_dir(dir)?;
    match std::fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    UnixListener::bind(path)
}

/// A short path to the socket, regardless of the length of the directory's path. It is valid while
/// the returned file is open.
pub(crate) fn in_dir(dir: &Path) -> io::Result<(File, PathBuf)> {
    let flags = i32::try_from(rustix::fs::OFlags::DIRECTORY.bits()).map_err(io::Error::other)?;
    let held = OpenOptions::new().read(true).custom_flags(flags).open(dir)?;
    let path = PathBuf::from(format!("/proc/self/fd/{}/{SOCKET}", held.as_raw_fd()));
    Ok((held, path))
}

fn launch(
    dir: &Path,
    mut command: Command,
    listener: UnixListener,
    lock: PodLock,
    errors: File,
) -> Result<(), Error> {
    let program = PathBuf::from(command.get_program());
    let status = command
        .arg(dir)
        .stdin(Stdio::from(OwnedFd::from(listener)))
        .stdout(Stdio::from(lock.into_fd()))
        .stderr(Stdio::from(errors))
        .spawn()
        // The spawned process starts the shim in the background and exits immediately.
        .and_then(|mut child| child.wait())
        .map_err(|error| {
            unreachable(format!("cannot start the shim {}: {error}", program.display()))
        })?;
    if status.success() {
        return Ok(());
    }
    let said = std::fs::read_to_string(dir.join(ERRORS)).unwrap_or_default();
    let said = said.lines().last().unwrap_or("no error output");
    Err(unreachable(format!("the shim {} ended with {status}: {said}", program.display())))
}
