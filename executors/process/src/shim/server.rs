//! The shim's main loop: it waits for connections, reapers and output, and handles them.

use super::conn::{ConnId, Conns};
use super::ends::{Ends, share_input};
use super::pod_namespaces::PodNamespaces;
use super::reaper::Report;
use super::sandbox::Sandbox;
use super::setup::{Inherited, log_error};
use super::task::{Active, Message, Task};
use super::watchdog::Watchdog;
use super::{sweep, sys, task};
use crate::cgroup::Group;
use crate::protocol::exec_request::ExecRequest;
use crate::protocol::launch::Launch;
use crate::protocol::records::{Records, Run, Stored};
use crate::protocol::wire::{Op, Refusal, Reply, Request, State, VERSION};
use quorate_executor::{Console, ExitCause, ExitRecord, Stop, TaskId, rfc3339};
use quorate_seams::{Monotonic, SharedClock, SystemClock};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

/// Interval for checking whether the processes of a dead reaper are gone.
const SWEEP_INTERVAL: Duration = Duration::from_millis(10);

/// Maximum number of attached sessions per pod, so that connections remain for the agent's
/// requests.
const MAX_ATTACHED: usize = 64;

/// Interval for checking whether the runtime directory still exists.
const DIR_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The state of the shim.
#[derive(Debug)]
pub(super) struct Server {
    records: Records,
    listener: OwnedFd,
    inherited: Inherited,
    clock: SharedClock,
    conns: Conns,
    tasks: BTreeMap<TaskId, Task>,
    /// Of the created tasks to which clients have attached.
    early: BTreeMap<TaskId, Ends>,
    /// The exited tasks that have left processes behind.
    left_processes: BTreeSet<TaskId>,
    /// When to check next whether the runtime directory still exists.
    look: Monotonic,
    /// Becomes readable at SIGTERM; `None` once that has arrived.
    terminate: Option<OwnedFd>,
    done: bool,
}

/// The source of a descriptor that is ready.
#[derive(Clone, Debug)]
enum Source {
    Listener,
    Terminate,
    Conn(ConnId),
    Reaper(TaskId),
    Watchdog(TaskId),
    Output(TaskId, usize),
}

impl Server {
    /// Creates a shim that continues from the records of an earlier one.
    pub(super) fn new(
        records: Records,
        listener: OwnedFd,
        inherited: Inherited,
    ) -> io::Result<Self> {
        let mut tasks = BTreeMap::new();
        for id in records.list()? {
            let task = match records.load(&id)? {
                Some(Stored::Created(launch)) => Task::Created(launch),
                Some(Stored::Exited(record)) => Task::Exited(record),
                other => {
                    return Err(io::Error::other(format!(
                        "unexpected record of task {id}: {other:?}"
                    )));
                }
            };
            tasks.insert(id, task);
        }
        let (clock, conns) = (SystemClock::shared(), Conns::default());
        rustix::io::ioctl_fionbio(&listener, true)?;
        let look = clock.now() + DIR_CHECK_INTERVAL;
        let terminate = Some(sys::signal_events(libc::SIGTERM)?);
        Ok(Self {
            records,
            listener,
            inherited,
            clock,
            conns,
            tasks,
            early: BTreeMap::new(),
            left_processes: BTreeSet::new(),
            look,
            terminate,
            done: false,
        })
    }

    /// Serves until it is asked to shut down, or until its runtime directory is removed. In the
    /// second case its tasks are killed.
    ///
    /// After SIGTERM it ends as soon as no task runs. systemd sends that to all processes of a unit,
    /// and waits for them. The tasks' last output and their exits are still recorded.
    pub(super) fn run(mut self) -> io::Result<()> {
        while !self.done {
            self.check_directory()?;
            for source in self.ready()? {
                self.serve(source);
            }
            self.enforce_deadlines();
            self.sweep();
            self.done |= self.terminate.is_none() && self.active().next().is_none();
        }
        if self.terminate.is_some() {
            drop((self.listener, self.inherited));
            self.conns.finish();
        }
        Ok(())
    }

    fn ready(&self) -> io::Result<Vec<Source>> {
        let (mut sources, mut fds) = (Vec::new(), Vec::new());
        if self.conns.has_room() {
            sources.push(Source::Listener);
            fds.push(PollFd::new(&self.listener, PollFlags::IN));
        }
        if let Some(terminate) = &self.terminate {
            sources.push(Source::Terminate);
            fds.push(PollFd::new(terminate, PollFlags::IN));
        }
        for (id, socket, unsent) in self.conns.sockets() {
            let flags = if unsent { PollFlags::IN | PollFlags::OUT } else { PollFlags::IN };
            sources.push(Source::Conn(id));
            fds.push(PollFd::from_borrowed_fd(socket, flags));
        }
        for (id, task) in &self.tasks {
            let Task::Active(active) = task else { continue };
            if !active.orphaned {
                sources.push(Source::Reaper(id.clone()));
                fds.push(PollFd::new(&active.control, PollFlags::IN));
            }
            if let Some(watchdog) = active.watchdog.as_ref().filter(|_| !active.expired) {
                sources.push(Source::Watchdog(id.clone()));
                fds.push(PollFd::new(watchdog, PollFlags::IN));
            }
            if active.attached.iter().any(|conn| self.conns.is_behind(*conn)) {
                // The attached client reads slowly, so the task has to wait.
                continue;
            }
            // In reverse order, because handling a pump may remove it and shift those after it.
            for (at, pump) in active.pumps.iter().enumerate().rev() {
                sources.push(Source::Output(id.clone(), at));
                fds.push(PollFd::new(&pump.pipe, PollFlags::IN));
            }
        }
        match poll(&mut fds, self.stall_timeout().as_ref()) {
            Ok(_) => {}
            Err(rustix::io::Errno::INTR) => return Ok(Vec::new()),
            Err(errno) => return Err(errno.into()),
        }
        let ready = fds.iter().zip(sources).filter(|(fd, _)| !fd.revents().is_empty());
        Ok(ready.map(|(_, source)| source).collect())
    }

    /// Fails if the runtime directory has been removed, which the link count of the lock file
    /// shows.
    fn check_directory(&mut self) -> io::Result<()> {
        let now = self.clock.now();
        if now < self.look {
            return Ok(());
        }
        self.look = now + DIR_CHECK_INTERVAL;
        let Some(lock) = &self.inherited.lock else { return Ok(()) };
        if rustix::fs::fstat(lock)?.st_nlink > 0 {
            return Ok(());
        }
        let dir = self.records.dir().display();
        Err(io::Error::other(format!("{dir} was removed, killing its tasks")))
    }

    /// The maximum time to wait for events.
    fn stall_timeout(&self) -> Option<Timespec> {
        let now = self.clock.now();
        let due = self.active().filter_map(|active| {
            let sweep = active.orphaned.then_some(SWEEP_INTERVAL);
            sweep.or_else(|| active.deadline.map(|deadline| deadline - now))
        });
        let due = due.chain(self.conns.stall_timeout()).chain([self.look - now]).min();
        due.and_then(|wait| Timespec::try_from(wait).ok())
    }

    fn active(&self) -> impl Iterator<Item = &Active> {
        self.tasks.values().filter_map(|task| match task {
            Task::Active(active) => Some(&**active),
            _ => None,
        })
    }

    fn serve(&mut self, source: Source) {
        match source {
            Source::Listener => self.conns.accept(&self.listener),
            Source::Terminate => self.terminate = None,
            Source::Conn(id) => {
                self.conns.flush(id);
                for request in self.conns.read(id) {
                    self.answer(id, request);
                }
            }
            Source::Reaper(id) => self.listen(&id),
            Source::Watchdog(id) => self.expire(&id),
            Source::Output(id, at) => {
                let stamp = self.stamp();
                if let Some(active) = self.tasks.get_mut(&id).and_then(Task::active) {
                    active.pump(at, &stamp);
                    self.relay(&id);
                }
            }
        }
    }

    fn answer(&mut self, conn: ConnId, request: io::Result<Request>) {
        let reply = match request {
            Err(error) => Some(Reply::Refused(Refusal::Malformed(error.to_string()))),
            Ok(Request { v, .. }) if v > VERSION => {
                Some(Reply::Refused(Refusal::Version { speaks: VERSION }))
            }
            Ok(Request { op, .. }) => self.perform(conn, op),
        };
        if let Some(reply) = reply {
            self.conns.reply(conn, &reply);
        }
    }

    /// Performs an operation. Without a reply now, one follows later.
    fn perform(&mut self, conn: ConnId, op: Op) -> Option<Reply> {
        Some(match op {
            Op::Create(launch) => self.create(*launch),
            Op::Start(task) => return self.start(conn, &task, None),
            Op::StartUntil { task, deadline } => return self.start(conn, &task, Some(deadline)),
            Op::ExtendDeadline(deadline) => self.extend_deadline(deadline),
            Op::Resize { task, groups } => self.resize(&task, groups),
            Op::Observe(task) => {
                Reply::State(self.tasks.get(&task).map_or(State::Absent, Task::state))
            }
            Op::LeftProcesses(task) => Reply::LeftProcesses(self.left_processes.contains(&task)),
            Op::Stop { task, how } => self.stop(&task, how),
            Op::Signal { task, signal } => {
                if let Some(active) = self.tasks.get_mut(&task).and_then(Task::active) {
                    active.signal(signal);
                }
                Reply::Done
            }
            Op::Remove(task) => self.remove(&task),
            Op::Sandbox { host_name } => return self.open_sandbox(conn, host_name.as_deref()),
            Op::Exec { task, argv, tty, timeout, drain } => {
                self.exec(conn, &task, &ExecRequest { argv, tty, timeout, drain })
            }
            Op::Attach { task, stdin } => return self.attach(conn, &task, stdin),
            Op::List => {
                let states = self.tasks.iter().map(|(id, task)| (id.clone(), task.state()));
                Reply::States(states.collect())
            }
            Op::Subscribe => {
                self.conns.subscribe(conn);
                for task in self.tasks.keys() {
                    self.conns.reply(conn, &Reply::Changed(task.clone()));
                }
                return None;
            }
            Op::Shutdown => self.shutdown(),
        })
    }

    fn create(&mut self, launch: Launch) -> Reply {
        if self.tasks.get(&launch.id).is_none_or(Task::lacks_values) {
            if let Err(error) = self.records.create(&launch) {
                return refused_io(format!("recording task {}", launch.id), &error);
            }
            self.tasks.insert(launch.id.clone(), Task::Created(Box::new(launch)));
        }
        Reply::Done
    }

    fn start(&mut self, conn: ConnId, id: &TaskId, deadline: Option<Duration>) -> Option<Reply> {
        let launch = match self.tasks.get_mut(id) {
            None => return Some(Reply::Refused(Refusal::Absent)),
            Some(task) if task.lacks_values() => return Some(Reply::Refused(Refusal::Absent)),
            Some(Task::Exited(record)) => return Some(start_again(id, record)),
            Some(Task::Active(active)) => {
                let running = active.started.clone().map(Reply::Started);
                if running.is_none() {
                    active.waiting.push(conn);
                }
                return running;
            }
            Some(Task::Created(launch)) => Launch::clone(launch),
        };
        if let Err(error) = self.inherited.ensure_namespaces(&launch) {
            return Some(refused_io("creating the pod's namespaces".to_owned(), &error));
        }
        if launch.isolation.is_some()
            && let Err(error) = PodNamespaces::ensure(&mut self.inherited.namespaces)
        {
            return Some(refused_io("isolating the pod".to_owned(), &error));
        }
        // This is recorded before the start, so the record says that the task may have run.
        let run = Run { started_ms: self.now_ms(), process: None };
        if let Err(error) = self.records.run(id, run) {
            return Some(refused_io(format!("recording the start of {id}"), &error));
        }
        let command = launch.program();
        let pids = self.pid_namespace(&launch);
        let ends = self.early.remove(id);
        let attached = ends.as_ref().map(|ends| ends.attached.clone()).unwrap_or_default();
        match pids
            .and_then(|pids| Active::begin(launch, run, &self.inherited, pids, deadline, ends))
        {
            Ok(mut active) => {
                active.waiting.push(conn);
                self.tasks.insert(id.clone(), Task::Active(Box::new(active)));
                None
            }
            Err(error) => {
                let reason = error.to_string();
                self.end_sessions(&attached);
                self.exited(id, task::start_failed(reason.clone(), self.now_ms()));
                Some(Reply::Refused(Refusal::Start { command, reason }))
            }
        }
    }

    /// The PID namespace that a container joins.
    fn pid_namespace(&self, launch: &Launch) -> io::Result<Option<Sandbox>> {
        let Some(container) = &launch.container else { return Ok(None) };
        let Some(target) = &container.target else {
            let pause = self.inherited.pause.as_ref().filter(|_| container.pod_pids);
            return Ok(pause.map(|pause| pause.pids.clone()));
        };
        let found = self.tasks.get(target).and_then(Task::pid_namespace);
        found
            .map(Some)
            .ok_or_else(|| io::Error::other(format!("its target {} does not run", target.name)))
    }

    fn resize(&mut self, id: &TaskId, groups: Vec<Group>) -> Reply {
        let active = match self.tasks.get_mut(id) {
            None => return Reply::Refused(Refusal::Absent),
            Some(Task::Active(active)) if !active.orphaned => active,
            Some(task) => return Reply::State(task.state()),
        };
        match active.resize(groups).and_then(|launch| self.records.update(launch)) {
            Ok(()) => Reply::Done,
            Err(error) => refused_io(format!("resizing task {id}"), &error),
        }
    }

    fn extend_deadline(&mut self, deadline: Duration) -> Reply {
        for (id, task) in &mut self.tasks {
            let Some(active) = task.active() else { continue };
            let Some(watchdog) = &mut active.watchdog else {
                return Reply::Refused(Refusal::NoDeadline(id.clone()));
            };
            if let Err(error) = watchdog.extend(deadline) {
                return refused_io(format!("extending the deadline of {id}"), &error);
            }
        }
        Reply::Done
    }

    /// Kills a task at its deadline. Its reaper does so, too, unless it is stopped.
    fn expire(&mut self, id: &TaskId) {
        // A request in the same round may have extended the deadline.
        if let Some(active) = self.tasks.get_mut(id).and_then(Task::active)
            && active.watchdog.as_ref().is_some_and(Watchdog::has_expired)
        {
            active.expired = true;
            active.kill();
        }
    }

    fn stop(&mut self, id: &TaskId, how: Stop) -> Reply {
        let now = self.clock.now();
        if let Some(active) = self.tasks.get_mut(id).and_then(Task::active) {
            active.stop(how, now);
        }
        Reply::Done
    }

    fn remove(&mut self, id: &TaskId) -> Reply {
        match self.tasks.get(id) {
            None => return Reply::Done,
            Some(Task::Active(_)) => return Reply::Refused(Refusal::Runs(id.clone())),
            Some(_) => {}
        }
        if let Err(error) = self.records.remove(id) {
            return refused_io(format!("removing the records of {id}"), &error);
        }
        self.tasks.remove(id);
        self.left_processes.remove(id);
        if let Some(ends) = self.early.remove(id) {
            self.end_sessions(&ends.attached);
        }
        Reply::Done
    }

    /// Hands over the network of the pod's sandbox. The first request creates it.
    fn open_sandbox(&mut self, conn: ConnId, host_name: Option<&str>) -> Option<Reply> {
        let known = self.inherited.sandbox.clone().map_or_else(|| Sandbox::make(host_name), Ok);
        match known.and_then(|sandbox| Ok((sandbox.network()?, sandbox))) {
            Ok((network, sandbox)) => {
                self.inherited.sandbox = Some(sandbox);
                self.conns.hand_over(conn, &Reply::Done, Some(network));
                None
            }
            Err(error) => Some(refused_io("creating the pod's network".to_owned(), &error)),
        }
    }

    fn exec(&mut self, conn: ConnId, id: &TaskId, request: &ExecRequest) -> Reply {
        let descriptors = self.conns.descriptors(conn);
        let command = request.argv.join(" ");
        let begun = match self.tasks.get(id) {
            None => return Reply::Refused(Refusal::Absent),
            Some(Task::Active(active)) => active.exec(request, &descriptors),
            Some(_) => Err(io::Error::other("its task does not run")),
        };
        match begun {
            Ok(()) => Reply::Done,
            Err(error) => Reply::Refused(Refusal::Start { command, reason: error.to_string() }),
        }
    }

    fn attach(&mut self, conn: ConnId, id: &TaskId, stdin: bool) -> Option<Reply> {
        let attached = self.active().flat_map(|active| &active.attached);
        let attached = attached.chain(self.early.values().flat_map(|ends| &ends.attached));
        if attached.filter(|conn| self.conns.is_open(**conn)).count() >= MAX_ATTACHED {
            let reason =
                format!("{MAX_ATTACHED} sessions are attached to the pod already; close one");
            return Some(Reply::Refused(Refusal::Io {
                what: format!("attaching to {id}"),
                reason,
                errno: None,
            }));
        }
        match self.tasks.get_mut(id) {
            None => Some(Reply::Refused(Refusal::Absent)),
            Some(Task::Active(active)) if active.started.is_some() => {
                let input = active.attach(conn, stdin);
                self.conns.hand_over(conn, &Reply::Attached, input);
                None
            }
            Some(Task::Created(launch)) if !launch.console.tty => {
                let console = launch.console;
                let error = self.attach_early(conn, id, console, stdin).err()?;
                Some(refused_io(format!("creating the pipes of {id}"), &error))
            }
            Some(_) => {
                let (command, reason) = (id.name.clone(), "its task does not run".to_owned());
                Some(Reply::Refused(Refusal::Start { command, reason }))
            }
        }
    }

    fn attach_early(
        &mut self,
        conn: ConnId,
        id: &TaskId,
        console: Console,
        stdin: bool,
    ) -> io::Result<()> {
        let mut ends = self.early.remove(id).map_or_else(|| Ends::new(console), Ok)?;
        ends.attached.push(conn);
        self.conns.make_lossless(conn);
        self.conns.hand_over(conn, &Reply::Attached, share_input(&mut ends.input, console, stdin));
        self.early.insert(id.clone(), ends);
        Ok(())
    }

    fn end_sessions(&mut self, attached: &[ConnId]) {
        for conn in attached {
            self.conns.reply(*conn, &Reply::Ended);
        }
    }

    /// Forwards output to attached clients, and removes those that have disconnected.
    fn relay(&mut self, id: &TaskId) {
        let Some(active) = self.tasks.get_mut(id).and_then(Task::active) else { return };
        if active.attached.is_empty() {
            return;
        }
        active.attached.retain(|conn| self.conns.is_open(*conn));
        for (stderr, bytes) in active.attach_output() {
            let output = Reply::Output { stderr, bytes };
            for conn in &active.attached {
                self.conns.reply(*conn, &output);
            }
        }
    }

    fn shutdown(&mut self) -> Reply {
        let running = self.tasks.iter().find(|(_, task)| matches!(task, Task::Active(_)));
        if let Some((id, _)) = running {
            return Reply::Refused(Refusal::Runs(id.clone()));
        }
        if let Err(error) = self.records.remove_all() {
            return refused_io(format!("removing {}", self.records.dir().display()), &error);
        }
        self.done = true;
        Reply::Done
    }

    /// Processes all messages of a reaper.
    fn listen(&mut self, id: &TaskId) {
        while let Some(active) = self.tasks.get_mut(id).and_then(Task::active) {
            match active.receive() {
                Message::Nothing => return,
                Message::Report(Report::Failed(failure)) => active.has_failed(failure),
                Message::Report(Report::Started { pid, .. }) => self.started(id, pid),
                Message::Report(Report::Ended(status)) => {
                    active.status = Some(status);
                    if status.left_processes {
                        self.left_processes.insert(id.clone());
                    }
                    active.collect_reaper();
                    self.finish(id);
                }
                Message::Gone => {
                    active.collect_reaper();
                    active.orphaned = true;
                    return;
                }
            }
        }
    }

    fn started(&mut self, id: &TaskId, pid: i32) {
        let now_ms = self.now_ms();
        let Some(active) = self.tasks.get_mut(id).and_then(Task::active) else { return };
        let started = active.has_started(pid, now_ms);
        let (run, waiting) = (active.run, std::mem::take(&mut active.waiting));
        if let Err(error) = self.records.run(id, run) {
            log_error(&format!("cannot record the process of {id}: {error}"));
        }
        for conn in waiting {
            self.conns.reply(conn, &Reply::Started(started.clone()));
        }
        self.conns.publish(&Reply::Changed(id.clone()));
    }

    /// Handles the exit of a task and all its descendants. It is announced after its record is
    /// durable.
    fn finish(&mut self, id: &TaskId) {
        let (stamp, now_ms) = (self.stamp(), self.now_ms());
        let Some(active) = self.tasks.get_mut(id).and_then(Task::active) else { return };
        let record = active.finish(&stamp, now_ms);
        self.relay(id);
        let Some(active) = self.tasks.get_mut(id).and_then(Task::active) else { return };
        for conn in &active.attached {
            self.conns.reply(*conn, &Reply::Ended);
        }
        let (command, waiting) = (active.command(), std::mem::take(&mut active.waiting));
        let refusal = match &record.cause {
            ExitCause::StartFailed(reason) => Refusal::Start { command, reason: reason.clone() },
            _ => Refusal::Exited(id.clone()),
        };
        self.exited(id, record);
        for conn in waiting {
            self.conns.reply(conn, &Reply::Refused(refusal.clone()));
        }
    }

    fn exited(&mut self, id: &TaskId, record: ExitRecord) {
        if let Err(error) = self.records.exit(id, &record) {
            // The exit is announced nevertheless, because it is correct as long as this process
            // lives.
            log_error(&format!("cannot record the exit of {id}: {error}"));
        }
        self.tasks.insert(id.clone(), Task::Exited(record));
        self.conns.publish(&Reply::Changed(id.clone()));
    }

    fn enforce_deadlines(&mut self) {
        let now = self.clock.now();
        self.conns.drop_stuck(now);
        for active in self.tasks.values_mut().filter_map(Task::active) {
            if active.deadline.is_some_and(|deadline| deadline <= now) {
                active.kill();
            }
        }
    }

    /// Takes over the work of reapers that have died.
    fn sweep(&mut self) {
        let init = self.inherited.namespaces.as_ref().map(|namespaces| namespaces.init);
        let init = init.or(self.inherited.pause.as_ref().map(|pause| pause.pid));
        for id in sweep::ended(&mut self.tasks, init) {
            self.finish(&id);
        }
    }

    fn now_ms(&self) -> i64 {
        self.clock.wall().as_millis()
    }

    fn stamp(&self) -> String {
        rfc3339(self.clock.wall().0)
    }
}

/// The reply to starting a task that has ended. If it never ran, it is the same as the first time.
fn start_again(id: &TaskId, record: &ExitRecord) -> Reply {
    Reply::Refused(match &record.cause {
        ExitCause::StartFailed(reason) => {
            Refusal::Start { command: id.name.clone(), reason: reason.clone() }
        }
        _ => Refusal::Exited(id.clone()),
    })
}

fn refused_io(what: String, error: &io::Error) -> Reply {
    Reply::Refused(Refusal::Io { what, reason: error.to_string(), errno: error.raw_os_error() })
}
