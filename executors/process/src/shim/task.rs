//! The shim's state of a task.

use super::conn::ConnId;
use super::ends::{Ends, share_input};
use super::exec::Program;
use super::explain;
use super::pump::{Chunk, Flow, Log, Pump};
use super::reaper::{self, Report, Status};
use super::sandbox::Sandbox;
use super::setup::Inherited;
use super::watchdog::Watchdog;
use crate::cgroup::Group;
use crate::os::context::Context;
use crate::os::seqpacket;
use crate::procfs::Process;
use crate::protocol::exec_request::ExecRequest;
use crate::protocol::launch::{Launch, candidates, is_executable};
use crate::protocol::records::Run;
use crate::protocol::wire::State;
use quorate_executor::{ExitCause, ExitRecord, Started, Stop};
use quorate_seams::Monotonic;
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::io::Errno;
use rustix::net::{SendFlags, send};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::time::Duration;

/// A longer grace period counts as this one, of more than a century, so that its end is a valid time.
const MAX_GRACE: Duration = Duration::from_secs(1 << 32);

/// A task.
#[derive(Debug)]
pub(super) enum Task {
    Created(Box<Launch>),
    Active(Box<Active>),
    Exited(ExitRecord),
}

/// A task that has been started and has not been reported as ended.
#[derive(Debug)]
pub(super) struct Active {
    launch: Launch,
    pub(super) run: Run,
    pub(super) started: Option<Started>,
    /// Connections that wait for the result of the start.
    pub(super) waiting: Vec<ConnId>,
    /// When the grace period ends, once the stop has begun.
    pub(super) deadline: Option<Monotonic>,
    /// Set if the task was started with a deadline.
    pub(super) watchdog: Option<Watchdog>,
    /// The task is being killed because of that deadline.
    pub(super) expired: bool,
    /// The reaper has died, so the shim does its work.
    pub(super) orphaned: bool,
    pub(super) reaper: Pid,
    pub(super) control: OwnedFd,
    pub(super) pumps: Vec<Pump>,
    /// The descriptor of the task's input or terminal, for clients that attach.
    input: Option<OwnedFd>,
    /// Connections that receive its output.
    pub(super) attached: Vec<ConnId>,
    log: Log,
    failure: Option<String>,
    pub(super) status: Option<Status>,
}

/// The result of reading a reaper's socket.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Message {
    Report(Report),
    /// There is no message at present.
    Nothing,
    /// The reaper is gone.
    Gone,
}

impl Task {
    /// The state as reported to the agent.
    pub(super) fn state(&self) -> State {
        match self {
            Self::Created(_) => State::Created,
            Self::Active(active) => active.started.clone().map_or(State::Created, State::Running),
            Self::Exited(record) => State::Exited(record.clone()),
        }
    }

    /// Whether the task is known only from its record, and has to be created again to start.
    pub(super) fn lacks_values(&self) -> bool {
        matches!(self, Self::Created(launch) if !launch.has_values())
    }

    /// The PID namespace of a running task.
    pub(super) fn pid_namespace(&self) -> Option<Sandbox> {
        let Self::Active(active) = self else { return None };
        let (pid, ticks) = active.run.process?;
        // The check comes last, because the ID may be reused at any time.
        Sandbox::of_process(pid, &["pid"]).ok().filter(|_| Process::lives(pid, ticks))
    }

    /// The state of a task that has been started; `None` for other tasks.
    pub(super) fn active(&mut self) -> Option<&mut Active> {
        if let Self::Active(active) = self { Some(active) } else { None }
    }
}

impl Active {
    /// Forks the task's processes. The error says why nothing was started.
    pub(super) fn begin(
        launch: Launch,
        run: Run,
        inherited: &Inherited,
        pids: Option<Sandbox>,
        deadline: Option<Duration>,
        ends: Option<Ends>,
    ) -> io::Result<Self> {
        let watchdog = deadline.map(Watchdog::new).transpose().context("setting its deadline")?;
        for group in &launch.groups {
            group.make().context("control group")?;
        }
        let program = Program::find(&launch, inherited, pids)?;
        let mut log =
            Log::open(&launch.log).context(format!("log file {}", launch.log.display()))?;
        let step = "creating its pipes and processes";
        let Ends { streams, pumps, input, attached } = match ends {
            Some(ends) => ends,
            None => Ends::new(launch.console).context(step)?,
        };
        if !attached.is_empty() {
            log.attach_output = Some(Vec::new());
        }
        let (reaper, control) =
            reaper::fork(&program, streams, inherited, watchdog.as_ref()).context(step)?;
        Ok(Self {
            launch,
            run,
            started: None,
            waiting: Vec::new(),
            deadline: None,
            watchdog,
            expired: false,
            orphaned: false,
            reaper,
            control,
            pumps,
            input,
            attached,
            log,
            failure: None,
            status: None,
        })
    }

    /// Reads the next message of the reaper.
    pub(super) fn receive(&mut self) -> Message {
        let mut buffer = [0; reaper::MAX_REPORT];
        match seqpacket::receive(&self.control, &mut buffer) {
            // A reaper that exits with an unread order causes one reset, before its last reports.
            Err(Errno::AGAIN | Errno::INTR | Errno::CONNRESET) => Message::Nothing,
            Ok((length @ 1.., mut descriptors)) => {
                // A container has a terminal of its own, which takes the place of its runtime's.
                if let Some(terminal) = descriptors.pop()
                    && fcntl_setfl(&terminal, OFlags::NONBLOCK).is_ok()
                {
                    self.input = terminal.try_clone().ok();
                    self.pumps = vec![Pump::new(terminal.into(), "stdout")];
                }
                serde_json::from_slice(&buffer[..length]).map_or(Message::Gone, Message::Report)
            }
            Ok(_) | Err(_) => Message::Gone,
        }
    }

    /// Records that the program is running.
    pub(super) fn has_started(&mut self, pid: i32, now_ms: i64) -> Started {
        let last = if self.launch.private_root.is_some() { self.reaper.as_raw_pid() } else { pid };
        let process = Process::read(last).map(|process| (last, process.ticks));
        self.run = Run { started_ms: now_ms, process };
        let external_id = match self.launch.container {
            Some(_) => format!("oci://{}", self.launch.id.to_hex()),
            None => format!("process://{pid}"),
        };
        let started = Started { started_ms: now_ms, pid: u32::try_from(pid).ok(), external_id };
        self.started = Some(started.clone());
        started
    }

    /// Records that the program cannot be executed. The reaper reports the exit next.
    pub(super) fn has_failed(&mut self, reason: String) {
        self.failure = Some(reason);
    }

    /// Changes the task's control groups. Returns the task as it is now.
    pub(super) fn resize(&mut self, groups: Vec<Group>) -> io::Result<&Launch> {
        for group in groups {
            group.resize(&mut self.launch.groups, self.reaper.as_raw_nonzero().get())?;
        }
        Ok(&self.launch)
    }

    /// Begins to stop the task. If there are several deadlines, the earliest counts.
    pub(super) fn stop(&mut self, how: Stop, now: Monotonic) {
        match how {
            Stop::Kill => self.kill(),
            Stop::Graceful { grace } => {
                if self.deadline.is_none() {
                    self.order(reaper::TERMINATE);
                }
                let end = now + grace.min(MAX_GRACE);
                self.deadline = Some(self.deadline.map_or(end, |deadline| deadline.min(end)));
            }
        }
    }

    /// Sends a signal to the task's main process.
    pub(super) fn signal(&mut self, signal: u8) {
        self.order(reaper::SIGNAL | signal);
    }

    /// Kills the task and all its descendants.
    pub(super) fn kill(&mut self) {
        self.deadline = None;
        self.order(reaper::KILL);
    }

    /// Asks the reaper to run an additional command. The error says why that is not possible.
    pub(super) fn exec(&self, request: &ExecRequest, descriptors: &[OwnedFd]) -> io::Result<()> {
        if self.started.is_none() || self.orphaned {
            return Err(io::Error::other("its task does not run"));
        }
        let (command, path) = (request.argv.first().map_or("", String::as_str), self.launch.path());
        let there = |file: &PathBuf| is_executable(&self.launch.cwd.join(file));
        // If the task has its own mounts, only its reaper can tell whether the file exists.
        let sees_host = self.launch.container.is_none() && self.launch.mount_namespace().is_none();
        if sees_host && !candidates(command, path).iter().any(there) {
            return Err(io::Error::other(explain::missing(command, path)));
        }
        request.send(&self.control, descriptors)
    }

    /// Sends the output to this connection from now on. Returns the descriptor of the input if
    /// `stdin` is set. If the task has a terminal, every client gets its descriptor, in order to
    /// resize it.
    pub(super) fn attach(&mut self, conn: ConnId, stdin: bool) -> Option<OwnedFd> {
        self.attached.push(conn);
        self.log.attach_output.get_or_insert_default();
        share_input(&mut self.input, self.launch.console, stdin)
    }

    /// The output for attached clients since the last call.
    pub(super) fn attach_output(&mut self) -> Vec<Chunk> {
        if self.attached.is_empty() {
            self.log.attach_output = None;
        }
        self.log.attach_output.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Copies output to the log, and removes pumps whose stream has ended.
    pub(super) fn pump(&mut self, at: usize, stamp: &str) {
        if let Some(pump) = self.pumps.get_mut(at)
            && pump.turn(&mut self.log, stamp) == Flow::Ended
        {
            self.pumps.remove(at);
        }
    }

    /// Collects the reaper. It has finished its work or is gone, so this does not take long.
    pub(super) fn collect_reaper(&mut self) {
        // The child has not been collected yet, so its process ID cannot have been reused.
        let _ = kill_process(self.reaper, Signal::KILL);
        while let Err(Errno::INTR) = waitpid(Some(self.reaper), WaitOptions::empty()) {}
    }

    /// Copies the rest of the output to the log and returns the exit record.
    pub(super) fn finish(&mut self, stamp: &str, now_ms: i64) -> ExitRecord {
        for mut pump in self.pumps.drain(..) {
            pump.drain(&mut self.log, stamp);
        }
        if let Some(reason) = self.failure.take() {
            return start_failed(reason, now_ms);
        }
        self.status.unwrap_or_default().record(&self.launch, self.run.started_ms, now_ms)
    }

    /// The command as a text for users.
    pub(super) fn command(&self) -> String {
        self.launch.program()
    }

    fn order(&self, order: u8) {
        // A stopped reaper could not execute the order. If the reaper is gone, the shim notices the
        // closed socket and kills what is left.
        if !self.orphaned {
            let _ = kill_process(self.reaper, Signal::CONT);
            let _ = send(&self.control, &[order], SendFlags::NOSIGNAL);
        }
    }
}

/// The exit record of a task that never ran.
pub(super) fn start_failed(reason: String, now_ms: i64) -> ExitRecord {
    ExitRecord::ended(ExitCause::StartFailed(reason), 0, now_ms)
}
