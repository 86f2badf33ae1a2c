//! Holds the deadline of a container that an engine runs: one process for each, which outlives the program.
//!
//! Standard input is the locked [directory](crate::protocol::container_deadline) with the deadline. The watchdog finds the
//! container's processes by their control groups, so it needs neither the program nor the engine.
//!
//! Invariant: it never ends by choice while the container runs. If it is asked to terminate, or its record is removed, it
//! kills the container first.

use super::setup::protect;
use super::sys;
use super::watchdog::Watchdog;
use crate::os::context::Context;
use crate::procfs::Process;
use crate::protocol::container_deadline::{DeadlineRecord, KILLED, RECORD, is_member};
use quorate_executor::record;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};
use rustix::process::{Signal, fchdir, setsid};
use rustix::stdio::{dup2_stderr, stdin, stdout};
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

/// How often to look whether the record has been removed.
const CHECK_INTERVAL: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };
/// How often to look for processes after the deadline.
const KILL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
/// For how many of these intervals a start that the engine has not confirmed may still take effect: ten minutes.
const START_INTERVALS: u32 = 6000;
/// The roots of the hierarchies by which systemd tracks processes.
const ROOT_GROUPS: [&str; 3] =
    ["/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"];

/// The group of all watchdogs, in each of these.
const OWN_GROUP: &str = "quorate-watchdogs";

/// Whether standard input is a directory, as an executor passes it.
pub(super) fn has_directory() -> bool {
    fstat(stdin()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_dir())
}

/// Starts the watchdog in the background. Whatever can fail is done before that.
pub(super) fn start() -> io::Result<()> {
    fchdir(stdin())?;
    let record = read().context("reading the deadline")?;
    sys::close_all_but(&[])?;
    leave_unit()?;
    protect();
    sys::ignore_signals();
    let timer = Watchdog::new(record.deadline)?;
    let terminate = sys::signal_events(libc::SIGTERM)?;
    setsid()?;
    if sys::fork()?.is_some() {
        return Ok(());
    }
    // Standard output is `/dev/null`. The executor waits for the end of standard error.
    let _ = dup2_stderr(stdout());
    wait(timer, &terminate);
    kill(&record.container, &terminate);
    sys::exit_now(0)
}

fn read() -> io::Result<DeadlineRecord> {
    record::decode(&fs::read(RECORD)?)
}

/// Leaves the program's unit of systemd, whose processes are all killed when it stops.
fn leave_unit() -> io::Result<()> {
    let own = fs::read_to_string("/proc/self/cgroup")?;
    if !own.contains(".service") && !own.contains(".scope") {
        return Ok(());
    }
    // In a system container, the root is an inner group of the machine, where no process may be.
    for root in
        ROOT_GROUPS.into_iter().map(Path::new).filter(|root| root.join("cgroup.procs").exists())
    {
        let group = root.join(OWN_GROUP);
        let joined =
            fs::create_dir_all(&group).and_then(|()| fs::write(group.join("cgroup.procs"), "0"));
        joined.context(group.display())?;
    }
    Ok(())
}

/// Returns when the container has to end.
fn wait(mut timer: Watchdog, terminate: &OwnedFd) {
    loop {
        match read() {
            // If this fails, the earlier deadline counts.
            Ok(record) => drop(timer.extend(record.deadline)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return,
            Err(_) => {}
        }
        if timer.has_expired() {
            return;
        }
        let mut fds = [PollFd::new(terminate, PollFlags::IN), PollFd::new(&timer, PollFlags::IN)];
        if poll(&mut fds, Some(&CHECK_INTERVAL)).is_ok() && !fds[0].revents().is_empty() {
            return;
        }
    }
}

/// Kills the container's processes until there are none, and none can appear.
fn kill(container: &str, terminate: &OwnedFd) {
    let mut waited = 0_u32;
    loop {
        let is_terminated =
            poll(&mut [PollFd::new(terminate, PollFlags::IN)], Some(&Timespec::default())) == Ok(1);
        let may_appear =
            read().is_ok_and(|it| !it.has_started) && waited < START_INTERVALS && !is_terminated;
        let found = members(container);
        if found.as_ref().is_ok_and(Vec::is_empty) && !may_appear {
            return;
        }
        for process in found.into_iter().flatten() {
            // Without this file, the exit shows a code instead of the signal.
            let _ = File::create(KILLED);
            process.signal(Signal::KILL);
        }
        waited = waited.saturating_add(1);
        let _ = poll(&mut [], Some(&KILL_INTERVAL));
    }
}

/// Each process is identified before its groups are read, so that no successor with its ID gets the signal.
fn members(container: &str) -> io::Result<Vec<Process>> {
    let pids =
        fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let all = pids.filter_map(Process::read);
    Ok(all.filter(|it| is_member(it.pid, container)).collect())
}
