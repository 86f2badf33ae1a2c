//! Additional commands with a terminal.
//!
//! The terminal has to be one of the container's, so the runtime creates it. The runtimes' own relays
//! garble the first or the last output of a short command. Hence the runtime detaches, and a child of
//! the reaper copies between that terminal and the agent's.

use super::{read_pid, receive_terminal};
use crate::exec_request::ExecStatus;
use crate::shim::exec::{Program, Streams};
use crate::shim::sys;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{OFlags, fcntl_setfl, unlink};
use rustix::io::{Errno, read, retry_on_intr, write};
use rustix::process::{
    Pid, WaitOptions, getpid, ioctl_tiocsctty, set_child_subreaper, setsid, waitpid,
};
use rustix::termios::{OptionalActions, tcgetattr, tcgetwinsize, tcsetattr, tcsetwinsize};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::UnixListener;

/// More than a terminal holds. It bounds the output of processes that the command has left running.
const MAX_DRAIN_BYTES: u64 = 1 << 20;

/// The names of a command's console socket and PID file, after the open file that describes it.
pub(super) fn file_names(process: &File) -> [String; 2] {
    ["console", "pid"].map(|name| format!("{name}-{}", process.as_raw_fd()))
}

/// Runs the runtime, and relays until its command exits. Only for a forked process, which then exits.
pub(in crate::shim) fn exec_with_terminal(
    runtime: &Program,
    process: &File,
    streams: &Streams,
    report: &OwnedFd,
) -> io::Result<ExecStatus> {
    let mut mode = tcgetattr(&streams.stdin)?;
    mode.make_raw();
    tcsetattr(&streams.stdin, OptionalActions::Now, &mode)?;
    let keep =
        [streams.stdin.as_fd(), streams.stdout.as_fd(), streams.stderr.as_fd(), report.as_fd()];
    sys::close_all_but(&keep.map(|it| it.as_raw_fd()))?;
    setsid()?;
    ioctl_tiocsctty(&streams.stdin)?;
    let (parent, [socket, pid_file]) = (getpid(), file_names(process));
    set_child_subreaper(Some(parent))?;
    // An earlier command may have had these names.
    let _ = (unlink(&socket), unlink(&pid_file));
    let console = UnixListener::bind(socket)?;
    let Some(child) = sys::fork()? else {
        return Ok(ExecStatus::Failed(runtime.execute(streams, parent, report)));
    };
    let ended = retry_on_intr(|| waitpid(Some(child), WaitOptions::empty()))?;
    let inner = receive_terminal(&console)
        .and_then(|it| Ok(fcntl_setfl(&it, OFlags::NONBLOCK).map(|()| File::from(it))?));
    if let Some((_, failure)) = ended.filter(|(_, status)| status.exit_status() != Some(0)) {
        // crun writes the reason there.
        if let Ok(inner) = inner {
            drain(&inner, &streams.stdin)?;
        }
        return Ok(failure.into());
    }
    relay(&streams.stdin, &inner?, read_pid(&pid_file)?)
}

fn relay(mut outer: &File, inner: &File, command: Pid) -> io::Result<ExecStatus> {
    let signals = [sys::signal_events(libc::SIGCHLD)?, sys::signal_events(libc::SIGWINCH)?];
    let (mut buffer, mut input, mut is_open) = ([0; 4096], Vec::new(), true);
    tcsetwinsize(inner, tcgetwinsize(outer)?)?;
    loop {
        if let Some((_, status)) = waitpid(Some(command), WaitOptions::NOHANG)? {
            return drain(inner, outer).map(|()| status.into());
        }
        let (of_outer, of_inner) = match input.is_empty() {
            true => (PollFlags::IN, PollFlags::IN),
            false => (PollFlags::empty(), PollFlags::IN | PollFlags::OUT),
        };
        let mut fds = Vec::from(signals.each_ref().map(|it| PollFd::new(it, PollFlags::IN)));
        fds.push(PollFd::new(outer, of_outer));
        fds.extend(is_open.then(|| PollFd::new(inner, of_inner)));
        retry_on_intr(|| poll(&mut fds, None))?;
        let [exited, resized, typed] = [0, 1, 2].map(|at| !fds[at].revents().is_empty());
        if exited {
            read(&signals[0], &mut buffer)?;
        }
        if resized {
            read(&signals[1], &mut buffer)?;
            tcsetwinsize(inner, tcgetwinsize(outer)?)?;
        }
        if typed {
            match outer.read(&mut buffer)? {
                // The client has left. The command gets SIGHUP when this process exits.
                0 => return Ok(ExecStatus::Killed(libc::SIGHUP)),
                length => input.extend(&buffer[..length]),
            }
        }
        input.drain(..write(inner, &input).unwrap_or(0));
        match read(inner, &mut buffer) {
            Ok(length @ 1..) => outer.write_all(&buffer[..length])?,
            Err(Errno::AGAIN) => {}
            _ => is_open = false,
        }
    }
}

fn drain(inner: &File, mut outer: &File) -> io::Result<()> {
    let mut rest = Vec::new();
    // A terminal ends with an error.
    let _ = inner.take(MAX_DRAIN_BYTES).read_to_end(&mut rest);
    outer.write_all(&rest)
}
