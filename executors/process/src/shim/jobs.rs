//! The shim for jobs: one process for each executor, which only forks a reaper for each job.
//!
//! A job does not outlive its caller, so it needs no record, lock or log. The caller holds its pipes, and talks to its
//! reaper as a pod's shim would. If the caller dies, that socket closes, and the reaper kills the job.
//!
//! Standard input is a socket to the executor. Each message has a byte for the protocol's version, one for the [`ReaperNamespaces`], and five
//! descriptors: a file with the [`Launch`], the three streams, and the reaper's socket.

use super::exec::{Program, Streams};
use super::reaper;
use super::setup::Inherited;
use super::sys;
use crate::os::context::Context;
use crate::os::seqpacket;
use crate::procfs::kill_descendants;
use crate::protocol::launch::Launch;
use crate::protocol::private_root::ReaperNamespaces;
use crate::protocol::wire::{JOB_VERSION, decode};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::net::SocketType;
use rustix::net::sockopt::socket_type;
use rustix::process::{Pid, WaitOptions, chdir, getpid, set_child_subreaper, setsid, wait};
use rustix::stdio::{dup2_stderr, dup2_stdin, stdin, stdout};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::OwnedFd;

/// Whether standard input is the kind of socket that an executor passes.
pub(super) fn has_socket() -> bool {
    socket_type(stdin()) == Ok(SocketType::SEQPACKET)
}

/// Serves until the executor is gone, and so are its jobs.
pub(super) fn serve() -> io::Result<()> {
    setsid()?;
    sys::close_all_but(&[])?;
    let mut requests = Some(stdin().try_clone_to_owned()?);
    // Standard output is `/dev/null`. The executor waits for the end of standard error.
    dup2_stdin(stdout())?;
    dup2_stderr(stdout())?;
    chdir("/")?;
    sys::ignore_signals();
    set_child_subreaper(Some(getpid()))?;
    let exits = sys::signal_events(libc::SIGCHLD)?;
    let mut reapers = Vec::new();
    while collect(&mut reapers) || requests.is_some() {
        let mut fds: Vec<_> =
            requests.iter().chain([&exits]).map(|fd| PollFd::new(fd, PollFlags::IN)).collect();
        rustix::io::retry_on_intr(|| poll(&mut fds, None))?;
        // This only clears the descriptor. `wait` says which children have exited.
        let _ = rustix::io::read(&exits, &mut [0; 512]);
        let Some(socket) = &requests else { continue };
        let mut message = [0; 2];
        match seqpacket::receive(socket, &mut message) {
            Ok((1.., descriptors)) => {
                reapers.extend(fork(message, descriptors).map(Pid::as_raw_pid));
            }
            Err(Errno::AGAIN | Errno::INTR) => {}
            Ok(_) | Err(_) => requests = None,
        }
    }
    Ok(())
}

/// Collects children, and kills what a reaper that was killed has left. Returns whether there are children left.
fn collect(reapers: &mut Vec<i32>) -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) => {
                let was_reaper = reapers.contains(&pid.as_raw_pid());
                reapers.retain(|reaper| *reaper != pid.as_raw_pid());
                if !was_reaper || status.exit_status() != Some(0) {
                    kill_descendants(getpid().as_raw_pid(), reapers);
                }
            }
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

fn fork([version, namespaces]: [u8; 2], descriptors: Vec<OwnedFd>) -> Option<Pid> {
    let [launch, stdin, stdout, stderr, control] = <[OwnedFd; 5]>::try_from(descriptors).ok()?;
    match sys::fork_into(ReaperNamespaces::from_byte(namespaces)).context("creating its reaper") {
        Ok(Some(reaper)) => return Some(reaper),
        Ok(None) => {}
        Err(error) => {
            reaper::report_failure(&control, &error);
            return None;
        }
    }
    let mut inherited = Inherited::default();
    match prepare(version, launch.into(), &mut inherited) {
        Ok(program) => {
            let streams = Streams { stdin: stdin.into(), stdout, stderr };
            reaper::run(&program, streams, &inherited, None, control)
        }
        Err(error) => {
            reaper::report_failure(&control, &error);
            sys::exit_now(0)
        }
    }
}

fn prepare(version: u8, mut file: File, inherited: &mut Inherited) -> io::Result<Program> {
    if version > JOB_VERSION {
        return Err(io::Error::other("quorate-shim is of an earlier release; replace it"));
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let launch: Launch = decode(&bytes)?;
    inherited.ensure_namespaces(&launch).context("creating its namespaces")?;
    for group in &launch.groups {
        group.make().context("control group")?;
    }
    Program::find(&launch, inherited, None)
}
