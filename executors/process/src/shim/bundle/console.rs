//! Additional commands with a terminal.
//!
//! The terminal has to be one of the container's, so the runtime creates it. The runtimes' own relays
//! garble the first or the last output of a short command. Hence the runtime detaches, and a child of
//! the reaper copies between that terminal and the agent's.

use super::receive_terminal;
use crate::protocol::exec_request::ExecStatus;
use crate::shim::sys;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::io::{Errno, read, retry_on_intr, write};
use rustix::process::{Pid, WaitOptions, ioctl_tiocsctty, waitpid};
use rustix::termios::{OptionalActions, tcgetattr, tcgetwinsize, tcsetattr, tcsetwinsize};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixListener;

/// More than a terminal holds. It bounds the output of processes that the command has left running.
const MAX_DRAIN_BYTES: u64 = 1 << 20;

/// Takes control of the agent's terminal, and opens the socket for the container's.
pub(super) fn listen(outer: &File, socket: &str) -> io::Result<UnixListener> {
    let mut mode = tcgetattr(outer)?;
    mode.make_raw();
    tcsetattr(outer, OptionalActions::Now, &mode)?;
    ioctl_tiocsctty(outer)?;
    UnixListener::bind(socket)
}

pub(super) fn accept(console: &UnixListener) -> io::Result<File> {
    let inner = receive_terminal(console)?;
    fcntl_setfl(&inner, OFlags::NONBLOCK)?;
    Ok(inner.into())
}

/// Copies in both directions until the command exits.
pub(super) fn relay(mut outer: &File, inner: &File, command: Pid) -> io::Result<ExecStatus> {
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

pub(super) fn drain(inner: &File, mut outer: &File) -> io::Result<()> {
    let mut rest = Vec::new();
    // A terminal ends with an error.
    let _ = inner.take(MAX_DRAIN_BYTES).read_to_end(&mut rest);
    outer.write_all(&rest)
}
