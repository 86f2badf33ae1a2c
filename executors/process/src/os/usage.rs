//! The resource usage of a task according to `/proc`.
//!
//! All of a task's processes are descendants of its reaper, which also accumulates the CPU time of
//! those that have exited. A process that exits during the measurement may be missing; its CPU time
//! is then included in that of its parent.
//!
//! For tasks without a memory cgroup, the memory usage is an estimate: the private memory of all
//! processes, plus the largest amount of shared memory of a single one.

use crate::procfs::{Process, descendants};
use quorate_executor::Usage;
use std::fs;

/// CPU times of a process, and of its children that it has waited for, in clock ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Times {
    own: u64,
    waited_for: u64,
}

/// The usage of the task with this main process; `None` if that process is gone.
pub(crate) fn of(main: i32) -> Option<Usage> {
    let main = Process::read(main).filter(|process| !process.zombie)?;
    let reaper = main.parent;
    let processes = if is_reaper(reaper) {
        descendants(reaper, &[])
    } else {
        // The reaper was killed. Its processes belong to the shim now, which also has other tasks.
        [vec![main], descendants(main.pid, &[])].concat()
    };
    let living = processes.iter().filter(|process| !process.zombie);
    let mut usage = Usage::default();
    let mut ticks = if is_reaper(reaper) { times(reaper).waited_for } else { 0 };
    let mut most_shared = 0;
    for process in living {
        let Times { own, waited_for } = times(process.pid);
        ticks += own + waited_for;
        let (alone, shared) = resident_bytes(process.pid);
        usage.memory_bytes += alone;
        most_shared = most_shared.max(shared);
        usage.pids += threads(process.pid);
    }
    usage.memory_bytes += most_shared;
    usage.cpu_us = ticks.saturating_mul(1_000_000) / rustix::param::clock_ticks_per_second();
    Some(usage)
}

/// Whether a process is a reaper. A reaper is forked from its shim without an `execve`, so both
/// have the same command line.
fn is_reaper(pid: i32) -> bool {
    let line = |pid: i32| fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let parent = Process::read(pid).map_or(0, |process| process.parent);
    !line(pid).is_empty() && line(pid) == line(parent)
}

/// Each thread takes a process ID.
fn threads(pid: i32) -> u64 {
    fs::read_dir(format!("/proc/{pid}/task")).map_or(1, |threads| threads.count() as u64)
}

fn times(pid: i32) -> Times {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    parse_times(&stat).unwrap_or_default()
}

/// Parses the fields 14 to 17. The process name before them may contain any characters.
fn parse_times(stat: &str) -> Option<Times> {
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(11).map(str::parse::<u64>);
    let mut next = || fields.next()?.ok();
    let (user, system) = (next()?, next()?);
    let (waited_user, waited_system) = (next()?, next()?);
    Some(Times { own: user + system, waited_for: waited_user + waited_system })
}

/// The private memory of a process, and the memory that it may share (files and shared memory).
fn resident_bytes(pid: i32) -> (u64, u64) {
    let statm = fs::read_to_string(format!("/proc/{pid}/statm")).unwrap_or_default();
    let page_size = u64::try_from(rustix::param::page_size()).unwrap_or_default();
    let mut fields = statm.split(' ').skip(1).map(|pages| pages.parse::<u64>().unwrap_or_default());
    let mut next = || fields.next().unwrap_or_default().saturating_mul(page_size);
    let (resident, shared) = (next(), next());
    (resident.saturating_sub(shared), shared)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_past_any_name() {
        let stat = "42 (a) S 1 ) S 7 1 1 0 -1 4194560 0 0 0 0 11 22 33 44 20 0 1 0 5151 0 0 0";
        assert_eq!(parse_times(stat), Some(Times { own: 33, waited_for: 77 }));
        assert_eq!(parse_times("42 (short) S 7"), None);
    }

    #[test]
    fn a_process_that_is_gone_has_no_usage_and_this_one_has() {
        assert_eq!(of(i32::MAX), None);
        let me = i32::try_from(std::process::id()).unwrap();
        let usage = of(me).unwrap();
        assert!(usage.memory_bytes > 0 && usage.pids >= 1, "{usage:?}");
    }
}
