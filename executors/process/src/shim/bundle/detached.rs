//! Additional commands in a container.
//!
//! The runtime detaches, and a child of the reaper waits for the command. In the foreground, runc would
//! also wait for whatever the command leaves in the background.

use super::{console, read_pid};
use crate::protocol::exec_request::ExecStatus;
use crate::shim::exec::{Program, Streams};
use crate::shim::sys;
use rustix::fs::unlink;
use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Pid, WaitOptions, getpid, set_child_subreaper, setsid, waitpid};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

/// The names of a command's console socket and PID file, after the open file that describes it.
pub(super) fn file_names(process: &File) -> [String; 2] {
    ["console", "pid"].map(|name| format!("{name}-{}", process.as_raw_fd()))
}

/// Runs the runtime, and waits until its command exits. Only for a forked process, which then exits.
pub(in crate::shim) fn exec_in_container(
    runtime: &Program,
    process: &File,
    tty: bool,
    streams: &Streams,
    report: &OwnedFd,
) -> io::Result<ExecStatus> {
    let keep =
        [streams.stdin.as_fd(), streams.stdout.as_fd(), streams.stderr.as_fd(), report.as_fd()];
    sys::close_all_but(&keep.map(|it| it.as_raw_fd()))?;
    setsid()?;
    let (parent, [socket, pid_file]) = (getpid(), file_names(process));
    set_child_subreaper(Some(parent))?;
    // An earlier command may have had these names.
    let _ = (unlink(&socket), unlink(&pid_file));
    let listener = tty.then(|| console::listen(&streams.stdin, &socket)).transpose()?;
    let Some(child) = sys::fork()? else {
        return Ok(ExecStatus::Failed(runtime.execute(streams, parent, report)));
    };
    match (wait(child)?, listener.as_ref().map(console::accept)) {
        (ExecStatus::Exited(0), None) => wait(read_pid(&pid_file)?),
        (ExecStatus::Exited(0), Some(inner)) => {
            console::relay(&streams.stdin, &inner?, read_pid(&pid_file)?)
        }
        // crun writes the reason there.
        (failure, Some(Ok(inner))) => console::drain(&inner, &streams.stdin).map(|()| failure),
        (failure, _) => Ok(failure),
    }
}

fn wait(child: Pid) -> io::Result<ExecStatus> {
    let ended = retry_on_intr(|| waitpid(Some(child), WaitOptions::empty()))?;
    Ok(ended.ok_or(Errno::CHILD)?.1.into())
}
