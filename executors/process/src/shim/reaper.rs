//! The reaper: a process between the shim and a task that acts as subreaper for the task's
//! descendants.
//!
//! All orphans of the task become its children, so descendants can be attributed and found no
//! matter how they became daemons. When the main process has exited, or on request, the reaper
//! kills everything that is left. It reports the exit only when all processes are gone. When the
//! shim dies, its socket closes, and the reaper kills everything as well, as it does at the task's
//! deadline.

use super::bundle::{Bundle, Starting, exec_in_container};
use super::drain::Drain;
use super::exec::{Program, Streams};
use super::file_mounts::FileMounts;
use super::pod_namespaces::NodePids;
use super::setup::Inherited;
use super::sys;
use super::watchdog::Watchdog;
use crate::cgroup::Group;
use crate::os::context::Context;
use crate::os::{scm_rights, seqpacket};
use crate::procfs::{Process, descendants, kill_command, kill_descendants};
use crate::protocol::exec_request::{ExecRequest, ExecStatus, MAX_REQUEST_BYTES};
use crate::protocol::launch::Launch;
use crate::protocol::private_root::ReaperNamespaces;
use crate::protocol::records::lost;
use quorate_executor::{ExitCause, ExitRecord};
use quorate_seams::{Monotonic, SharedClock, SystemClock};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{SendFlags, send};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{Pid, WaitOptions, WaitStatus, getpid, set_child_subreaper, wait, waitpid};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};

/// Interval for checking whether killed processes are gone.
const EXIT_POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 10_000_000 };

/// The shim's orders to a reaper, which consist of one byte. Longer messages are an
/// [`ExecRequest`].
pub(crate) const TERMINATE: u8 = b'T';
pub(crate) const KILL: u8 = b'K';
/// With this bit, the others are the number of a signal for the main process.
pub(crate) const SIGNAL: u8 = 0x80;

/// Maximum length of a report in bytes. It may contain a few paths.
pub(super) const MAX_REPORT: usize = 32 * 1024;

/// Maximum length in bytes of the reason for a failed start, so that a pipe takes it in one piece.
const MAX_REASON: usize = 4096;

/// The reaper's reports to the shim, one per message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Report {
    /// The program is running.
    Started {
        pid: i32,
        /// Always true. An agent of release 0.5 sends no [`SIGNAL`] to a job without it.
        #[serde(default)]
        signals: bool,
    },
    /// The program could not be executed, for this reason.
    Failed(String),
    /// The main process and all its descendants have exited.
    Ended(Status),
}

/// How a process ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(super) code: Option<i32>,
    pub(super) signal: Option<i32>,
    /// It succeeded, without having been asked to stop, while descendants still ran.
    pub(super) left_processes: bool,
}

impl Status {
    /// The exit of a task whose control groups still exist.
    pub(crate) fn record(self, launch: &Launch, started_ms: i64, finished_ms: i64) -> ExitRecord {
        let Self { code, signal, .. } = self;
        if code.is_none() && signal.is_none() {
            return lost(started_ms, finished_ms);
        }
        // A program that exited by itself did not run out of memory, even if one of its children was killed. But a
        // shell exits with this code if its last command was killed.
        let killed = signal == Some(libc::SIGKILL) || code == Some(128 + libc::SIGKILL);
        let cause = match launch.groups.iter().find_map(Group::oom_kill_limit) {
            Some(limit) if killed => ExitCause::OutOfMemory { limit_bytes: Some(limit) },
            _ => ExitCause::Normal,
        };
        ExitRecord { code, signal, cause, started_ms, finished_ms }
    }
}

impl From<WaitStatus> for Status {
    fn from(status: WaitStatus) -> Self {
        Self {
            code: status.exit_status(),
            signal: status.terminating_signal(),
            left_processes: false,
        }
    }
}

impl From<WaitStatus> for ExecStatus {
    fn from(status: WaitStatus) -> Self {
        let killed = status.terminating_signal().map(Self::Killed);
        killed.unwrap_or_else(|| Self::Exited(status.exit_status().unwrap_or(-1)))
    }
}

/// Forks the reaper of a task, which forks the task. Returns the reaper's process ID and the shim's
/// end of the socket between them.
pub(super) fn fork(
    program: &Program,
    streams: Streams,
    inherited: &Inherited,
    watchdog: Option<&Watchdog>,
) -> io::Result<(Pid, OwnedFd)> {
    let (ours, theirs) = seqpacket::pair()?;
    let fork = || match sys::fork_into(program.reaper_namespaces())? {
        Some(pid) => Ok((pid, ours)),
        None => run(program, streams, inherited, watchdog, theirs),
    };
    match program.pid_namespace() {
        Some(namespace) => namespace.visit(fork),
        None => fork(),
    }
}

/// Makes this process the reaper of a task.
pub(super) fn run(
    program: &Program,
    streams: Streams,
    inherited: &Inherited,
    watchdog: Option<&Watchdog>,
    control: OwnedFd,
) -> ! {
    let outcome =
        Reaper::begin(program, streams, inherited, watchdog, control).and_then(Reaper::run);
    sys::exit_now(i32::from(outcome.is_err()))
}

/// Reports a task for which no process was created.
pub(super) fn report_failure(control: &OwnedFd, error: &io::Error) {
    for report in [Report::Failed(error.to_string()), Report::Ended(Status::default())] {
        // Without a report, the task counts as lost.
        let _ = send_report(control, &report);
    }
}

/// An additional command that is running.
struct Exec {
    pid: Pid,
    /// The pipe for reporting its exit.
    report: OwnedFd,
    /// When it is killed.
    deadline: Option<Monotonic>,
    /// What a runtime reads for it.
    _file: Option<File>,
}

struct Reaper<'p> {
    /// The task's own program.
    program: &'p Program,
    watchdog: Option<&'p Watchdog>,
    files: Option<FileMounts>,
    clock: SharedClock,
    execs: Vec<Exec>,
    drain: Drain,
    /// Set while the main process is still the runtime of a container.
    starting: Option<Starting>,
    /// The process that connects the network of a container. The container ends with it.
    pasta: Option<Pid>,
    /// Kept for the runtime's `start` while its `create` runs.
    streams: Option<Streams>,
    control: OwnedFd,
    children: OwnedFd,
    main: Pid,
    /// Its ID outside of the pod's PID namespace.
    main_on_node: i32,
    /// A pipe that closes when the program has started, and returns the error if it cannot.
    executing: Option<File>,
    status: Option<Status>,
    /// When a job is killed.
    expires: Option<Monotonic>,
    terminate: bool,
    /// The task has been sent its stop signal.
    signalled: bool,
    ending: bool,
    /// The shim is gone.
    alone: bool,
}

impl<'p> Reaper<'p> {
    fn begin(
        program: &'p Program,
        streams: Streams,
        inherited: &Inherited,
        watchdog: Option<&'p Watchdog>,
        control: OwnedFd,
    ) -> io::Result<Self> {
        let streams_and_all = [
            control.as_raw_fd(),
            streams.stdin.as_raw_fd(),
            streams.stdout.as_raw_fd(),
            streams.stderr.as_raw_fd(),
        ];
        let mut keep: Vec<RawFd> =
            streams_and_all.into_iter().chain(program.descriptors()).collect();
        keep.extend(inherited.lock.as_ref().map(AsRawFd::as_raw_fd));
        keep.extend(watchdog.map(|watchdog| watchdog.as_fd().as_raw_fd()));
        sys::close_all_but(&keep)?;
        let begin = || {
            let is_apart = program.pid_namespace().is_some()
                || program.reaper_namespaces() != ReaperNamespaces::Inherited;
            let node_pids = is_apart.then(NodePids::open).transpose()?;
            let files = program.enter_namespaces()?;
            let starting = program.bundle.as_ref().map(|it| it.enter(&streams)).transpose()?;
            if watchdog.is_some_and(Watchdog::has_expired) {
                return Err(io::Error::other("its deadline has passed"));
            }
            let main = Main::fork(program, &streams).context("creating its process")?;
            let own = main.pid.as_raw_nonzero().get();
            let on_node = node_pids.map_or(Ok(own), |pids| pids.of(main.pid))?;
            Ok((files, starting, main, on_node))
        };
        let (files, starting, Main { pid: main, children, executing }, main_on_node) = match begin()
        {
            Ok(begun) => begun,
            Err(error) => {
                report_failure(&control, &error);
                sys::exit_now(0)
            }
        };
        // Only a running task holds its streams, so the shim sees their end when the task is gone.
        let streams = starting.is_some().then_some(streams);
        let executing = Some(executing);
        let (status, terminate, ending, alone) = (None, false, false, false);
        let execs = Vec::new();
        Ok(Self {
            program,
            watchdog,
            files,
            clock: SystemClock::shared(),
            drain: Drain::default(),
            execs,
            pasta: starting.as_ref().and_then(|it| it.pasta),
            starting,
            streams,
            control,
            children,
            main,
            main_on_node,
            executing,
            status,
            expires: None,
            terminate,
            signalled: false,
            ending,
            alone,
        })
    }

    fn run(mut self) -> io::Result<()> {
        loop {
            let ready = self.wait_ready()?;
            // This comes first, so that additional commands never see the host's files.
            if let Some(files) = &mut self.files {
                files.restore();
            }
            if ready.executing {
                self.executed()?;
            }
            if ready.control {
                self.handle_request();
            }
            self.ending |=
                ready.expired || self.expires.take_if(|at| *at <= self.clock.now()).is_some();
            let was_stopped = self.ending || self.signalled;
            let childless = self.reap()?;
            if !childless && !was_stopped {
                self.note_left_processes();
            }
            self.kill_overdue_execs();
            self.drain.run(self.clock.now());
            if !self.ending && !childless {
                self.signal();
            } else if childless {
                if !self.program.bundle.as_ref().is_some_and(Bundle::kill_orphans) {
                    return self.end();
                }
                self.ending = true;
            } else {
                kill_descendants(getpid().as_raw_nonzero().get(), &[]);
            }
        }
    }

    /// A program that becomes a daemon looks like this. Additional commands do not count.
    fn note_left_processes(&mut self) {
        if let Some(status @ Status { code: Some(0), .. }) = &mut self.status {
            let helpers = self.execs.iter().map(|exec| exec.pid).chain(self.pasta);
            let commands: Vec<i32> = helpers.map(Pid::as_raw_pid).collect();
            status.left_processes = !descendants(getpid().as_raw_pid(), &commands).is_empty();
        }
    }

    fn wait_ready(&self) -> io::Result<Ready> {
        let mut fds = vec![PollFd::new(&self.children, PollFlags::IN)];
        let control = (!self.alone).then(|| PollFd::new(&self.control, PollFlags::IN));
        let executing = self.executing.as_ref().map(|fd| PollFd::new(fd, PollFlags::IN));
        let executing_at = 1 + usize::from(control.is_some());
        let watchdog_at = executing_at + usize::from(executing.is_some());
        let watchdog = self.watchdog.filter(|_| !self.ending);
        let watchdog = watchdog.map(|watchdog| PollFd::new(watchdog, PollFlags::IN));
        let is_watched = watchdog.is_some();
        let files = self.files.as_ref().map(|files| PollFd::new(files, PollFlags::PRI));
        fds.extend(control.into_iter().chain(executing).chain(watchdog).chain(files));
        fds.extend(self.drain.poll_fds());
        let retry = self.files.as_ref().and_then(FileMounts::timeout);
        let due = self
            .execs
            .iter()
            .filter_map(|exec| exec.deadline)
            .chain(self.drain.paused_until)
            .chain(self.expires)
            .min();
        let due = due.and_then(|due| Timespec::try_from(due - self.clock.now()).ok());
        let timeout =
            [self.ending.then_some(EXIT_POLL_INTERVAL), retry, due].into_iter().flatten().min();
        match poll(&mut fds, timeout.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(errno) => return Err(errno.into()),
        }
        let ready = |at: usize| fds.get(at).is_some_and(|fd| !fd.revents().is_empty());
        Ok(Ready {
            control: !self.alone && ready(1),
            executing: self.executing.is_some() && ready(executing_at),
            expired: is_watched && ready(watchdog_at),
        })
    }

    /// Reports that the program is running, or that it could not be started.
    fn executed(&mut self) -> io::Result<()> {
        let Some(mut pipe) = self.executing.take() else { return Ok(()) };
        let mut reason = [0; MAX_REASON];
        let report = match pipe.read(&mut reason) {
            Ok(length @ 1..) => {
                self.starting = None;
                Report::Failed(String::from_utf8_lossy(&reason[..length]).into())
            }
            _ if self.starting.is_some() => return Ok(()),
            _ => self.started(self.main_on_node),
        };
        send_report(&self.control, &report)
    }

    /// Begins the timeout of a job, and returns the report about the start.
    fn started(&mut self, pid: i32) -> Report {
        self.expires = self.program.job_timeout.map(|limit| self.clock.now() + limit);
        Report::Started { pid, signals: true }
    }

    /// After the runtime's `create`, calls its `start`. After that, makes the container's first process
    /// the main one.
    fn runtime_exited(&mut self, status: WaitStatus) -> io::Result<()> {
        self.executed()?;
        let mut outcome = Bundle::outcome(status);
        if let Some(streams) = self.streams.take() {
            outcome = outcome.and_then(|()| self.start_container(&streams));
            if outcome.is_ok() {
                return Ok(());
            }
        }
        match self.starting.take().map(|it| outcome.and_then(|()| it.finish())) {
            Some(Ok((pid, terminal))) => {
                self.main = pid;
                let report = serde_json::to_vec(&self.started(pid.as_raw_nonzero().get()))?;
                // As in `send_report`, the shim may be gone.
                let _ = scm_rights::send(
                    &self.control,
                    &report,
                    terminal.as_ref().map(AsFd::as_fd).as_slice(),
                );
                return Ok(());
            }
            Some(Err(error)) => send_report(&self.control, &Report::Failed(error.to_string()))?,
            None => {}
        }
        self.ending = true;
        Ok(())
    }

    fn start_container(&mut self, streams: &Streams) -> io::Result<()> {
        let bundle = self.program.bundle.as_ref().filter(|_| !self.ending);
        let bundle = bundle.ok_or_else(|| io::Error::other("it was killed before its start"))?;
        let start = Main::fork(&self.program.beside(bundle.start())?, streams)?;
        (self.main, self.executing) = (start.pid, Some(start.executing));
        Ok(())
    }

    fn handle_request(&mut self) {
        let mut message = vec![0; MAX_REQUEST_BYTES];
        match seqpacket::receive(&self.control, &mut message) {
            Ok((1, _)) if message[0] == TERMINATE => self.terminate = true,
            Ok((1, _)) if message[0] & SIGNAL != 0 => self.forward(message[0] & !SIGNAL),
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::INTR) => {}
            Ok((1, _)) => self.ending = true,
            Ok((length @ 2.., descriptors)) => self.start_exec(&message[..length], descriptors),
            _ => (self.alone, self.ending) = (true, true),
        }
    }

    /// Runs an additional command. If it comes too late, the pipe closes without a report, from
    /// which the agent concludes that the task has ended.
    fn start_exec(&mut self, message: &[u8], descriptors: Vec<OwnedFd>) {
        let Ok(mut request) = serde_json::from_slice::<ExecRequest>(message) else { return };
        let Ok([stdin, stdout, stderr, report]) = <[OwnedFd; 4]>::try_from(descriptors) else {
            return;
        };
        if self.ending {
            return;
        }
        if request.drain {
            // The command can run without that.
            let _ = self.drain.add(&report, [&stdout, &stderr]);
        }
        let streams = Streams { stdin: stdin.into(), stdout, stderr };
        let (tty, deadline) = (request.tty, request.timeout.map(|it| self.clock.now() + it));
        let file =
            self.program.bundle.as_ref().map(|it| it.wrap(&mut request, &streams)).transpose();
        let (file, program) = match file.and_then(|file| Ok((file, self.program.beside(request)?)))
        {
            Ok(both) => both,
            Err(error) => return ExecStatus::Failed(error.to_string()).send(&report),
        };
        let parent = getpid();
        match sys::fork() {
            Ok(Some(pid)) => self.execs.push(Exec { pid, report, deadline, _file: file }),
            Ok(None) => {
                let status = match &file {
                    Some(file) => exec_in_container(&program, file, tty, &streams, &report)
                        .unwrap_or_else(|error| ExecStatus::Failed(error.to_string())),
                    None => ExecStatus::Failed(program.execute(&streams, parent, &report)),
                };
                status.send(&report);
                sys::exit_now(127)
            }
            Err(error) => ExecStatus::Failed(error.to_string()).send(&report),
        }
    }

    /// They have not been collected yet, so their IDs cannot have been reused.
    fn kill_overdue_execs(&mut self) {
        let now = self.clock.now();
        for exec in &mut self.execs {
            if exec.deadline.take_if(|deadline| *deadline <= now).is_some()
                && let Some(command) = Process::read(exec.pid.as_raw_nonzero().get())
            {
                kill_command(command);
            }
        }
    }

    /// Collects children that have exited. Returns whether there are none left.
    fn reap(&mut self) -> io::Result<bool> {
        let mut signals = [0; 512];
        // This only clears the descriptor. `wait` says which children have exited.
        let _ = rustix::io::read(&self.children, &mut signals);
        while self.starting.is_some() {
            // No other child is collected before it is known which one is the container.
            let Some((_, status)) = waitpid(Some(self.main), WaitOptions::NOHANG)? else {
                return Ok(false);
            };
            self.runtime_exited(status)?;
        }
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if pid == self.main => {
                    self.status = Some(status.into());
                    self.ending = true;
                }
                Ok(Some((pid, _))) if Some(pid) == self.pasta => self.ending = true,
                Ok(Some((pid, status))) => self.part(pid, status),
                Err(rustix::io::Errno::INTR) => {}
                Ok(None) => return Ok(false),
                Err(rustix::io::Errno::CHILD) => return Ok(true),
                Err(errno) => return Err(errno.into()),
            }
        }
    }

    /// Reports the exit of an additional command. Exits of other descendants are not reported.
    fn part(&mut self, pid: Pid, status: WaitStatus) {
        if let Some(at) = self.execs.iter().position(|exec| exec.pid == pid) {
            ExecStatus::from(status).send(&self.execs.swap_remove(at).report);
        }
    }

    /// Forwards the request to terminate once the program runs in its own process group. The main
    /// process has not been collected yet, so its ID cannot have been reused.
    fn signal(&mut self) {
        if self.terminate && self.executing.is_none() && self.starting.is_none() {
            self.terminate = false;
            self.signalled = true;
            // The process may just have exited. The next iteration notices that.
            let _ = sys::signal(self.main, self.program.bundle.is_none(), self.program.stop_signal);
        }
    }

    /// Sends a signal to the main process if the program runs. Its ID cannot have been reused before it is collected.
    fn forward(&self, signal: u8) {
        if !self.ending && self.executing.is_none() && self.starting.is_none() {
            // The process may just have exited.
            let _ = sys::signal(self.main, false, signal.into());
        }
    }

    fn end(mut self) -> io::Result<()> {
        self.executed()?;
        let status = self.status.unwrap_or_default();
        send_report(&self.control, &Report::Ended(status))
    }
}

fn send_report(shim: &OwnedFd, report: &Report) -> io::Result<()> {
    // If the shim is gone, no report is needed. The reaper notices the closed socket.
    let _ = send(shim, &serde_json::to_vec(report)?, SendFlags::NOSIGNAL);
    Ok(())
}

/// A task's main process right after the fork.
struct Main {
    pid: Pid,
    /// A descriptor that becomes readable when a child of the reaper changes its state.
    children: OwnedFd,
    executing: File,
}

impl Main {
    fn fork(program: &Program, streams: &Streams) -> io::Result<Self> {
        set_child_subreaper(Some(getpid()))?;
        let children = sys::signal_events(libc::SIGCHLD)?;
        let (reading, writing) = pipe_with(PipeFlags::CLOEXEC)?;
        let parent = getpid();
        let Some(pid) = sys::fork()? else {
            let reason = program.execute(streams, parent, &writing);
            // If the pipe has no reader, the reaper is gone and nobody needs the report.
            let _ = rustix::io::write(&writing, &reason.as_bytes()[..reason.len().min(MAX_REASON)]);
            sys::exit_now(127)
        };
        Ok(Self { pid, children, executing: reading.into() })
    }
}

struct Ready {
    control: bool,
    executing: bool,
    expired: bool,
}
