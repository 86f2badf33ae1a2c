//! Finds processes through `/proc`, and kills all descendants of a process.
//!
//! Reapers, shims and the agent (for processes without a shim) use this. Invariant: a signal only
//! reaches the process that was observed, even if its process ID has been reused meanwhile. For
//! that, the start time is compared after opening a pidfd.

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::collections::HashSet;
use std::fs;
use std::io;
use std::os::fd::OwnedFd;

/// Maximum number of rounds for stopping new descendants, before those that are stopped are killed
/// anyway.
const FREEZE_ROUNDS: usize = 64;

/// A process according to `/proc/<pid>/stat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    pub pid: i32,
    pub parent: i32,
    session: i32,
    /// Start time in clock ticks since boot. Together with the process ID, it identifies a process.
    pub ticks: u64,
    /// Whether it has exited but its parent has not collected it yet.
    pub zombie: bool,
}

impl Process {
    fn parse(stat: &str) -> Option<Self> {
        let (head, tail) = (stat.split_once(' ')?.0, stat.rsplit_once(") ")?.1);
        let mut fields = tail.split(' ');
        let (state, parent) = (fields.next()?, fields.next()?);
        Some(Self {
            pid: head.parse().ok()?,
            parent: parent.parse().ok()?,
            session: fields.nth(1)?.parse().ok()?,
            ticks: fields.nth(15)?.parse().ok()?,
            zombie: matches!(state, "Z" | "X"),
        })
    }

    /// Reads the process with this ID; `None` if there is none.
    pub fn read(pid: i32) -> Option<Self> {
        // The kernel may cut the name of a program within a character.
        Self::parse(&String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/stat")).ok()?))
    }

    /// Whether this process still exists and has not exited.
    pub fn lives(pid: i32, ticks: u64) -> bool {
        Self::read(pid).is_some_and(|process| process.ticks == ticks && !process.zombie)
    }

    /// Opens a pidfd for exactly this process; `None` if it is gone.
    fn open(&self) -> Option<OwnedFd> {
        let fd = pidfd_open(Pid::from_raw(self.pid)?, PidfdFlags::empty()).ok()?;
        Self::read(self.pid).filter(|now| now.ticks == self.ticks).map(|_| fd)
    }

    /// Sends a signal. Does nothing if the process is gone or may not be signalled by this user.
    pub fn signal(&self, signal: Signal) {
        if let Some(fd) = self.open() {
            // The process may be gone, or this user may not signal it. The caller checks again
            // anyway.
            let _ = pidfd_send_signal(&fd, signal);
        }
    }
}

/// The descendants of a process, without the subtrees of the `except` processes. While processes
/// fork and exit, some may be missing, so repeat the call until the result is empty.
pub fn descendants(root: i32, except: &[i32]) -> Vec<Process> {
    let mut table = None;
    walk(root, except, |parent| match children(parent) {
        Ok(children) => children,
        // This kernel does not list children, so scan all processes of the machine once.
        Err(_) => {
            table.get_or_insert_with(scan).iter().copied().filter(|p| p.parent == parent).collect()
        }
    })
}

fn walk(root: i32, except: &[i32], mut children: impl FnMut(i32) -> Vec<Process>) -> Vec<Process> {
    let (mut found, mut parents) = (Vec::new(), vec![root]);
    while let Some(parent) = parents.pop() {
        for child in children(parent) {
            if !except.contains(&child.pid) {
                parents.push(child.pid);
                found.push(child);
            }
        }
    }
    found
}

/// The children of all threads of a process; empty if the process is gone. Fails if the kernel does
/// not list children.
fn children(parent: i32) -> io::Result<Vec<Process>> {
    let Ok(threads) = fs::read_dir(format!("/proc/{parent}/task")) else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for thread in threads.flatten() {
        match fs::read_to_string(thread.path().join("children")) {
            Ok(pids) => {
                let pids = pids.split_whitespace().filter_map(|pid| pid.parse().ok());
                found.extend(pids.filter_map(Process::read));
            }
            Err(_) if !thread.path().exists() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

/// All processes.
fn scan() -> Vec<Process> {
    list().unwrap_or_default()
}

fn list() -> io::Result<Vec<Process>> {
    let pids =
        fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    Ok(pids.filter_map(Process::read).collect())
}

/// Kills the descendants of a process. One call may not be enough, so repeat it until there are none.
pub fn kill_descendants(root: i32, except: &[i32]) {
    kill_all(|| descendants(root, except));
}

/// The living processes of the session that a process has begun, with their descendants. Empty if the leader's ID belongs to
/// a later process by now.
///
/// # Errors
/// The processes cannot be listed.
pub fn session_of(leader: i32, ticks: Option<u64>) -> io::Result<Vec<Process>> {
    let all = list()?;
    if all.iter().any(|it| it.pid == leader && ticks.is_some_and(|ticks| ticks != it.ticks)) {
        return Ok(Vec::new());
    }
    let mut found: Vec<_> = all.iter().copied().filter(|it| it.session == leader).collect();
    let outside = |parent| {
        all.iter().copied().filter(|it| it.parent == parent && it.session != leader).collect()
    };
    found.extend(found.clone().iter().flat_map(|member| walk(member.pid, &[], outside)));
    found.retain(|process| !process.zombie);
    Ok(found)
}

/// Kills a command with its descendants, and the sessions that they have created, where its orphans
/// are. Only a daemon escapes, which has left both its parent and its session.
pub fn kill_command(command: Process) {
    kill_all(|| family(command, scan()));
}

fn family(command: Process, mut rest: Vec<Process>) -> Vec<Process> {
    let is_command = |it: &mut Process| (it.pid, it.ticks) == (command.pid, command.ticks);
    let mut pending: Vec<_> = rest.extract_if(.., is_command).collect();
    // Any other session is the command's, although its leader may have exited, as with crun.
    let parent = rest.iter().find(|it| it.pid == command.parent);
    let inherited = parent.map_or(command.session, |it| it.session);
    let mut found = Vec::new();
    while let Some(next) = pending.pop() {
        let session = (next.session != inherited).then_some(next.session);
        pending
            .extend(rest.extract_if(.., |it| it.parent == next.pid || Some(it.session) == session));
        found.push(next);
    }
    found
}

/// Stops processes until no new ones appear, so that none can escape by forking, and then kills them.
pub fn kill_all(find: impl Fn() -> Vec<Process>) {
    let mut seen = HashSet::new();
    let mut stopped = Vec::new();
    for _ in 0..FREEZE_ROUNDS {
        let mut fresh = find();
        fresh.retain(|process| seen.insert((process.pid, process.ticks)));
        if fresh.is_empty() {
            break;
        }
        fresh.iter().for_each(|process| process.signal(Signal::STOP));
        stopped.extend(fresh);
    }
    // The processes are looked up again instead of being held by descriptors, because there may be
    // more of them than this process can have open files.
    stopped.iter().for_each(|process| process.signal(Signal::KILL));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_name_cannot_forge_fields() {
        let rest = "S 7 1 9 0 -1 4194560 0 0 0 0 0 0 0 0 20 0 1 0 5151 0 0 0";
        let process = Process::parse(&format!("42 (evil) Z 1 ) {rest}")).unwrap();
        assert_eq!(process, Process { pid: 42, parent: 7, session: 9, ticks: 5151, zombie: false });
    }

    #[test]
    fn descendants_are_transitive_and_stop_at_the_excepted() {
        let process = |pid, parent| Process { pid, parent, session: 0, ticks: 0, zombie: false };
        let all = [process(2, 1), process(3, 2), process(4, 3), process(5, 2), process(6, 1)];
        let pids = |root, except: &[i32]| {
            let children = |parent| all.iter().copied().filter(|p| p.parent == parent).collect();
            let mut pids: Vec<_> = walk(root, except, children).iter().map(|p| p.pid).collect();
            pids.sort_unstable();
            pids
        };
        assert_eq!(pids(2, &[]), [3, 4, 5]);
        assert_eq!(pids(2, &[3]), [5]);
        assert_eq!(pids(4, &[]), [0; 0]);
    }

    #[test]
    fn a_command_s_family_has_only_the_sessions_that_it_has_created() {
        let all =
            [(1, 0, 1), (2, 1, 1), (3, 2, 9), (4, 1, 9), (5, 4, 5), (6, 1, 1), (7, 1, 7)].map(
                |(pid, parent, session)| Process { pid, parent, session, ticks: 0, zombie: false },
            );
        assert_eq!(family(all[1], all.into()), all[1..5]);
        assert!(family(Process { ticks: 1, ..all[1] }, all.into()).is_empty());
    }

    #[test]
    fn children_and_their_children_are_found_whatever_the_kernel_lists() {
        let me = i32::try_from(std::process::id()).unwrap();
        let mut child = std::process::Command::new("/bin/sh")
            .args(["-c", "cat; exit 0"])
            .stdin(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let pid = i32::try_from(child.id()).unwrap();
        let listed = |process: Process| (process.pid, process.parent);
        assert!(descendants(me, &[]).into_iter().map(listed).any(|found| found == (pid, me)));
        assert!(scan().into_iter().map(listed).any(|found| found == (pid, me)));
        assert!(!descendants(me, &[pid]).into_iter().any(|process| process.pid == pid));
        drop(child.stdin.take());
        child.wait().unwrap();
    }

    #[test]
    fn this_process_lives_under_its_own_start_time_only() {
        let me = i32::try_from(std::process::id()).unwrap();
        let ticks = Process::read(me).unwrap().ticks;
        assert!(Process::lives(me, ticks));
        assert!(!Process::lives(me, ticks + 1));
    }
}
