//! The agent's interface to one pod: it calls the pod's shim, or acts in its place if there is
//! none.
//!
//! Each request uses its own connection. A request without a response therefore needs no clean-up,
//! and all requests can be repeated.

use super::ensure::{Ensured, ensure, in_dir};
use super::offline::Offline;
use super::session::Attached;
use crate::cgroup::Group;
use crate::os::scm_rights;
use crate::protocol::convert::{idle, unexpected, unreachable, unsupported};
use crate::protocol::launch::Launch;
use crate::protocol::records::Records;
use crate::protocol::wire::{
    Op, ReceiveBuffer, Refusal, Reply, Request, State, announced, decode, encode,
};
use crate::shared::Shared;
use quorate_executor::{Error, ExecConfig, Found, Observed, Started, Stop, TaskId};
use quorate_seams::{Monotonic, SystemClock, spawn_blocking, timeout};
use quorate_types::Uid;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::UnixStream;

/// Interval for checking whether the tasks of a dead shim are gone, and number of checks.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_EXIT_POLLS: usize = 1000;

/// Why a request has no response.
#[derive(Debug)]
pub(crate) enum CallError {
    /// No process is listening.
    NoShim,
    /// The connection has failed.
    Broken(String),
}

/// One pod.
#[derive(Clone, Debug)]
pub(crate) struct Pod {
    shared: Arc<Shared>,
    records: Records,
    uid: Uid,
}

impl Pod {
    pub(crate) fn new(shared: Arc<Shared>, uid: Uid) -> Self {
        let records = Records::new(shared.options.dir.join(uid.as_str()), uid.clone());
        Self { shared, records, uid }
    }

    /// Creates a task, and starts a shim if there is none. Returns `false` if the task is isolated,
    /// and the shim is of a release that cannot do that.
    pub(crate) async fn create(&self, launch: Launch) -> Result<bool, Error> {
        let (task, is_isolated) = (launch.id.clone(), launch.isolation.is_some());
        match self.ask_started(Op::Create(Box::new(launch))).await? {
            Reply::Done => Ok(true),
            Reply::Refused(Refusal::Version { .. }) if is_isolated => Ok(false),
            reply => Err(unexpected(reply, &task)),
        }
    }

    /// The network of the pod's sandbox. Creates the sandbox and the shim if necessary.
    pub(crate) async fn open_sandbox(&self, host_name: Option<&str>) -> Result<OwnedFd, Error> {
        for _ in 0..MAX_EXIT_POLLS {
            let op = Op::Sandbox { host_name: host_name.map(str::to_owned) };
            match self.in_time(self.receive(op)).await {
                Ok((Reply::Done, Attached { input: Some(network), .. })) => return Ok(network),
                // A shim of an earlier release is replaced by a new one, unless a task is running.
                Ok((Reply::Refused(Refusal::Version { .. }), _)) => self.shutdown().await?,
                Ok((other, _)) => return Err(unexpected(other, &self.about())),
                Err(CallError::Broken(reason)) => return Err(unreachable(reason)),
                Err(CallError::NoShim) => self.revive().await?,
            }
        }
        Err(self.orphaned_error())
    }

    pub(crate) async fn start(
        &self,
        task: &TaskId,
        deadline: Option<Duration>,
    ) -> Result<Started, Error> {
        if !self.records.dir().exists() {
            return Err(Error::Absent(task.clone()));
        }
        let op = match deadline.map(|deadline| self.on_machine_clock(deadline)) {
            Some(deadline) => Op::StartUntil { task: task.clone(), deadline },
            None => Op::Start(task.clone()),
        };
        match self.ask_started(op).await? {
            Reply::Started(started) => Ok(started),
            reply => Err(unexpected(reply, task)),
        }
    }

    pub(crate) async fn extend_deadline(&self, deadline: Duration) -> Result<(), Error> {
        match self.ask(Op::ExtendDeadline(self.on_machine_clock(deadline))).await {
            // Without a shim, all tasks are dead or being killed.
            Ok(Reply::Done) | Err(CallError::NoShim) => Ok(()),
            // A shim of an earlier release does not know the operation.
            Ok(Reply::Refused(Refusal::Version { .. } | Refusal::Malformed(_))) => Err(
                unsupported("a deadline for a pod that an earlier release has started".to_owned()),
            ),
            Ok(other) => Err(unexpected(other, &self.about())),
            Err(CallError::Broken(reason)) => Err(unreachable(reason)),
        }
    }

    pub(crate) async fn signal(&self, task: &TaskId, signal: u8) -> Result<(), Error> {
        match self.ask(Op::Signal { task: task.clone(), signal }).await {
            // Without a shim, all tasks are dead or being killed.
            Ok(Reply::Done) | Err(CallError::NoShim) => Ok(()),
            Ok(Reply::Refused(Refusal::Version { .. } | Refusal::Malformed(_))) => {
                Err(unsupported("a signal to a pod that an earlier release has started".to_owned()))
            }
            Ok(other) => Err(unexpected(other, task)),
            Err(CallError::Broken(reason)) => Err(unreachable(reason)),
        }
    }

    pub(crate) async fn resize(&self, task: &TaskId, groups: Vec<Group>) -> Result<(), Error> {
        match self.ask(Op::Resize { task: task.clone(), groups }).await {
            Ok(Reply::Done) => Ok(()),
            Ok(Reply::State(_)) => Err(Error::does_not_run(task)),
            Ok(Reply::Refused(Refusal::Version { .. } | Refusal::Malformed(_))) => {
                Err(unsupported("resizing a pod that an earlier release has started".to_owned()))
            }
            Ok(other) => Err(unexpected(other, task)),
            Err(CallError::Broken(reason)) => Err(unreachable(reason)),
            Err(CallError::NoShim) => Err(idle(self.observe(task).await, task)),
        }
    }

    /// Converts a boot time of the executor's clock, which an application may have replaced, to one
    /// of the machine. A pause between the two readings makes the result earlier, never later.
    fn on_machine_clock(&self, deadline: Duration) -> Duration {
        let machine = SystemClock::shared().boot_time();
        (machine + (Monotonic(deadline) - self.shared.seams.clock.boot_time())).0
    }

    pub(crate) async fn observe(&self, task: &TaskId) -> Observed {
        match self.ask(Op::Observe(task.clone())).await {
            Ok(Reply::State(state)) => state.into(),
            Ok(other) => Observed::Unreachable(unexpected(other, task).to_string()),
            Err(CallError::Broken(reason)) => Observed::Unreachable(reason),
            Err(CallError::NoShim) => {
                let task = task.clone();
                let observed = self.offline(move |offline, _| Ok(offline.observe(&task))).await;
                observed.unwrap_or_else(|error| Observed::Unreachable(error.to_string()))
            }
        }
    }

    /// Whether a task has succeeded while other processes of it still ran. Only its shim knows, unless that is of an
    /// earlier release.
    pub(crate) async fn left_processes(&self, task: &TaskId) -> bool {
        matches!(self.ask(Op::LeftProcesses(task.clone())).await, Ok(Reply::LeftProcesses(true)))
    }

    pub(crate) async fn stop(&self, task: &TaskId, how: Stop) -> Result<(), Error> {
        match self.ask(Op::Stop { task: task.clone(), how }).await {
            Ok(Reply::Done) => Ok(()),
            Ok(other) => Err(unexpected(other, task)),
            Err(CallError::Broken(reason)) => Err(unreachable(reason)),
            // Without a shim, all tasks are dead or being killed. Taking over the pod makes sure of
            // that.
            Err(CallError::NoShim) => self.offline(|_, _| Ok(())).await,
        }
    }

    pub(crate) async fn remove(&self, task: &TaskId) -> Result<(), Error> {
        match self.ask(Op::Remove(task.clone())).await {
            Ok(Reply::Done) => Ok(()),
            Ok(other) => Err(unexpected(other, task)),
            Err(CallError::Broken(reason)) => Err(unreachable(reason)),
            Err(CallError::NoShim) => {
                let task = task.clone();
                self.offline(move |offline, _| offline.remove(&task)).await
            }
        }
    }

    /// Runs an additional command in a task. The descriptors are its streams and the pipe for the
    /// report about its exit.
    pub(crate) async fn exec(
        &self,
        task: &TaskId,
        spec: &ExecConfig,
        streams: &[OwnedFd],
    ) -> Result<(), Error> {
        let ExecConfig { command: argv, tty, timeout, .. } = spec.clone();
        let op = Op::Exec { task: task.clone(), argv, tty, timeout, drain: !tty };
        match self.in_time(self.round_trip(op, streams)).await {
            Ok(Reply::Done) => Ok(()),
            Ok(other) => Err(unexpected(other, task)),
            Err(CallError::Broken(reason)) => Err(unreachable(reason)),
            Err(CallError::NoShim) => Err(idle(self.observe(task).await, task)),
        }
    }

    /// Attaches to a task's main process.
    pub(crate) async fn attach(&self, task: &TaskId, stdin: bool) -> Result<Attached, Error> {
        let op = Op::Attach { task: task.clone(), stdin };
        match self.in_time(self.receive(op)).await {
            Ok((Reply::Attached, attached)) => Ok(attached),
            Ok((other, _)) => Err(unexpected(other, task)),
            Err(CallError::Broken(reason)) => Err(unreachable(reason)),
            Err(CallError::NoShim) => Err(idle(self.observe(task).await, task)),
        }
    }

    /// Sends a request whose response may include a descriptor.
    async fn receive(&self, op: Op) -> Result<(Reply, Attached), CallError> {
        let stream = self.send(op, &[]).await?;
        let mut incoming = ReceiveBuffer::default();
        let mut input = None;
        let mut buffer = [0; 4096];
        loop {
            let receive = || Ok(scm_rights::receive(&stream, &mut buffer)?);
            let received = stream.async_io(Interest::READABLE, receive).await;
            let (length, descriptors) = received.map_err(broken)?;
            incoming.push(&buffer[..length]);
            input = descriptors.into_iter().next().or(input);
            match incoming.take().map_err(broken)? {
                Some(reply) => {
                    let reply = decode(&reply).map_err(broken)?;
                    return Ok((reply, Attached { stream, incoming, input }));
                }
                None if length == 0 => return Err(broken(io::ErrorKind::UnexpectedEof.into())),
                None => {}
            }
        }
    }

    pub(crate) async fn list(&self) -> Result<Vec<Found>, Error> {
        let found = |(task, state): (TaskId, State)| Found { task, observed: state.into() };
        match self.ask(Op::List).await {
            Ok(Reply::States(states)) => Ok(states.into_iter().map(found).collect()),
            Ok(other) => self.all_unreachable(&format!("{other:?}")),
            Err(CallError::Broken(reason)) => self.all_unreachable(&reason),
            Err(CallError::NoShim) => self.offline(|offline, records| offline.found(records)).await,
        }
    }

    /// Stops the shim and removes the runtime directory.
    pub(crate) async fn shutdown(&self) -> Result<(), Error> {
        match self.ask(Op::Shutdown).await {
            // On FUSE and NFS, a shim cannot remove the directory in which it has files open.
            Ok(Reply::Done) if self.records.dir().exists() => {
                self.offline(|offline, _| match offline {
                    // Another caller has started a new shim.
                    Offline::Dying => Ok(()),
                    other => other.remove_pod(),
                })
                .await
            }
            Ok(Reply::Done) => Ok(()),
            Ok(other) => Err(unexpected(other, &self.about())),
            Err(CallError::Broken(reason)) => Err(unreachable(reason)),
            Err(CallError::NoShim) => self.offline(|offline, _| offline.remove_pod()).await,
        }
    }

    /// A connection on which the shim reports changes.
    pub(crate) async fn subscribe(&self) -> Result<UnixStream, CallError> {
        self.send(Op::Subscribe, &[]).await
    }

    /// The records, with which callers can list the pod's tasks without the shim.
    pub(crate) fn records(&self) -> &Records {
        &self.records
    }

    /// Whether the shim is gone while some of its processes still exist.
    pub(crate) async fn is_dying(&self) -> bool {
        let look = |offline: Offline, _: &Records| Ok(matches!(offline, Offline::Dying));
        // An error does not indicate this.
        self.offline(look).await.unwrap_or(false)
    }

    /// Sends a request, and starts a shim if there is none.
    async fn ask_started(&self, op: Op) -> Result<Reply, Error> {
        for _ in 0..MAX_EXIT_POLLS {
            match self.ask(op.clone()).await {
                Ok(reply) => return Ok(reply),
                Err(CallError::Broken(reason)) => return Err(unreachable(reason)),
                Err(CallError::NoShim) => self.revive().await?,
            }
        }
        Err(self.orphaned_error())
    }

    /// Starts a shim, or waits briefly while processes of a dead one are still being killed.
    async fn revive(&self) -> Result<(), Error> {
        if self.ensure().await? == Ensured::Dying {
            self.shared.seams.clock.sleep(EXIT_POLL_INTERVAL).await;
        }
        Ok(())
    }

    fn orphaned_error(&self) -> Error {
        unreachable(format!("pod {}: its shim has died, but its tasks have not ended", self.uid))
    }

    /// A task ID for errors that concern the pod as a whole.
    fn about(&self) -> TaskId {
        TaskId { pod: self.uid.clone(), name: String::new(), attempt: 0 }
    }

    async fn ensure(&self) -> Result<Ensured, Error> {
        let Self { shared, records, uid } = self.clone();
        blocking(move || {
            // Within this process, only one caller starts the shim of a pod. Later ones find it
            // running.
            let _turn = shared.turn(&uid).lock();
            let (program, cgroup) = (shared.options.shim.program(), shared.restore_cgroups()?);
            ensure(&records, &program, cgroup.as_deref(), &*shared.seams.clock)
        })
        .await
    }

    /// Acts in place of the shim. Only one caller in this process does so at a time; otherwise two
    /// callers for the same pod would take each other for remains of a dead shim.
    async fn offline<T: Send + 'static>(
        &self,
        act: impl FnOnce(Offline, &Records) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let Self { shared, records, uid } = self.clone();
        blocking(move || {
            let _turn = shared.turn(&uid).lock();
            let offline = Offline::take(records.clone(), &*shared.seams.clock)?;
            act(offline, &records)
        })
        .await
    }

    async fn ask(&self, op: Op) -> Result<Reply, CallError> {
        self.in_time(self.round_trip(op, &[])).await
    }

    async fn in_time<T>(
        &self,
        call: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let limit = self.shared.options.call_timeout;
        let silent = || format!("pod {}'s shim did not answer in {limit:?}", self.uid);
        let answer = timeout(&*self.shared.seams.clock, limit, call).await;
        answer.unwrap_or_else(|| Err(CallError::Broken(silent())))
    }

    async fn round_trip(&self, op: Op, descriptors: &[OwnedFd]) -> Result<Reply, CallError> {
        let shutdown = matches!(op, Op::Shutdown);
        let mut stream = self.send(op, descriptors).await?;
        let reply = read_reply(&mut stream).await.map_err(broken)?;
        if shutdown && reply == Reply::Done {
            // The shim closes the connection when it has ended.
            stream.read_to_end(&mut Vec::new()).await.map_err(broken)?;
        }
        Ok(reply)
    }

    /// Sends a request together with descriptors, on a new connection.
    async fn send(&self, op: Op, descriptors: &[OwnedFd]) -> Result<UnixStream, CallError> {
        let mut stream = self.connect().await?;
        let frame = encode(&Request::new(op)).map_err(broken)?;
        let mut sent = 0;
        if !descriptors.is_empty() {
            let descriptors: Vec<BorrowedFd<'_>> = descriptors.iter().map(AsFd::as_fd).collect();
            let send = || Ok(scm_rights::send(&stream, &frame, &descriptors)?);
            sent = stream.async_io(Interest::WRITABLE, send).await.map_err(broken)?;
        }
        stream.write_all(&frame[sent..]).await.map_err(broken)?;
        Ok(stream)
    }

    async fn connect(&self) -> Result<UnixStream, CallError> {
        use io::ErrorKind::{ConnectionRefused, NotFound};
        let absent = |error: io::Error| match error.kind() {
            NotFound | ConnectionRefused => CallError::NoShim,
            _ => broken(error),
        };
        let (_held, path) = in_dir(self.records.dir()).map_err(absent)?;
        let stream = UnixStream::connect(path).await.map_err(absent)?;
        let peer = stream.peer_cred().map_err(broken)?.uid();
        if peer == rustix::process::geteuid().as_raw() {
            return Ok(stream);
        }
        Err(CallError::Broken(format!("pod {}'s socket belongs to user {peer}", self.uid)))
    }

    fn all_unreachable(&self, reason: &str) -> Result<Vec<Found>, Error> {
        let dir = self.records.dir().display();
        let tasks = self.records.list().map_err(|e| Error::io(format!("listing {dir}"), e))?;
        let observed = || Observed::Unreachable(reason.to_owned());
        Ok(tasks.into_iter().map(|task| Found { task, observed: observed() }).collect())
    }
}

/// The next frame of a connection.
pub(crate) async fn read_reply(stream: &mut UnixStream) -> io::Result<Reply> {
    let mut head = [0; 4];
    stream.read_exact(&mut head).await?;
    let mut body = vec![0; announced(head)?];
    stream.read_exact(&mut body).await?;
    decode(&body)
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let stopped = || Err(unreachable("the agent's runtime is shutting down".to_owned()));
    spawn_blocking(work).await.unwrap_or_else(stopped)
}

#[allow(clippy::needless_pass_by_value, reason = "fits map_err")]
fn broken(error: io::Error) -> CallError {
    CallError::Broken(format!("the shim's connection failed: {error}"))
}
