//! Containers that start only once a client has attached, so that it misses none of their output. Jobs run like this.
//!
//! Until then, each start fails with the reason [`WAITING_FOR_ATTACH`], for which the client watches.
//!
//! Invariant: the pod is evicted unless its client stays until the output has ended.

use crate::context::pod_manager::PodManager;
use futures::channel::{mpsc, oneshot};
use futures::{SinkExt, StreamExt, TryFutureExt, stream};
use quorate_executor::{
    Error, ExecSession, START_ON_ATTACH, SharedExecutor, TaskId, WAITING_FOR_ATTACH,
};
use quorate_kinds::Pod;
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task, spawn, timeout};
use quorate_supervisor::machine::{Eviction, StartFailure};
use quorate_types::Uid;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

const ATTACH_TIMEOUT: Duration = Duration::from_secs(60);

/// Whether a run has to wait for a client.
pub(super) fn is_asked(pod: &Pod, task: &TaskId) -> bool {
    let named = pod.metadata.annotations.as_ref().and_then(|all| all.get(START_ON_ATTACH));
    task.attempt == 0 && named == Some(&task.name)
}

/// The clients of all such containers.
#[derive(Debug, Default)]
pub(crate) struct FirstSessions(Mutex<BTreeMap<TaskId, Slot>>);

#[derive(Debug)]
struct Slot {
    /// Until a client takes it. Dropping it evicts the pod, unless the end of the output was sent.
    finished: Option<oneshot::Sender<()>>,
    /// Ends the wait for a client.
    arrived: Option<oneshot::Sender<()>>,
    /// From the client's arrival until the task is created: whether it wants the input, and where its session goes.
    client: Option<(bool, oneshot::Sender<ExecSession>)>,
    is_connected: bool,
    _eviction: Task<()>,
}

impl FirstSessions {
    /// Fails until a client has attached.
    pub(super) fn check(
        &self,
        task: &TaskId,
        pods: &Arc<PodManager>,
        clock: &SharedClock,
    ) -> Result<(), StartFailure> {
        let mut slots = self.0.lock();
        let slot = slots
            .entry(task.clone())
            .or_insert_with(|| Slot::new(task.pod.clone(), pods.clone(), clock.clone()));
        if slot.finished.is_none() {
            return Ok(());
        }
        let message =
            format!("the container starts when a client attaches, because of {START_ON_ATTACH}");
        Err(StartFailure { reason: WAITING_FOR_ATTACH, message })
    }

    /// The session for the first client of a task that waits for one. It is silent until the task starts.
    pub(crate) fn attach(&self, task: &TaskId, stdin: bool) -> Option<ExecSession> {
        let mut slots = self.0.lock();
        let slot = slots.get_mut(task)?;
        let finished = slot.finished.take()?;
        let (connect, connected) = oneshot::channel();
        slot.client = Some((stdin, connect));
        slot.arrived = None;
        Some(deferred(task.clone(), connected, finished))
    }

    /// Connects a created task to its client, if one waits.
    pub(super) async fn connect(
        &self,
        task: &TaskId,
        executor: &SharedExecutor,
    ) -> Result<(), Error> {
        let client = match self.0.lock().get_mut(task) {
            Some(slot) if !slot.is_connected => slot.client.take(),
            _ => return Ok(()),
        };
        let gone = || Error::io("attaching its client", io::ErrorKind::BrokenPipe.into());
        // An earlier attempt may have lost the client, and the eviction may not have arrived yet.
        let (stdin, connect) = client.ok_or_else(gone)?;
        let session = executor.attach(task, stdin).await?;
        connect.send(session).map_err(|_| gone())?;
        if let Some(slot) = self.0.lock().get_mut(task) {
            slot.is_connected = true;
        }
        Ok(())
    }

    pub(super) fn forget(&self, pod: &Uid) {
        self.0.lock().retain(|task, _| task.pod != *pod);
    }
}

impl Slot {
    fn new(pod: Uid, pods: Arc<PodManager>, clock: SharedClock) -> Self {
        let (finished, has_finished) = oneshot::channel();
        let (arrived, has_arrived) = oneshot::channel();
        let eviction = spawn(async move {
            let message = if timeout(&*clock, ATTACH_TIMEOUT, has_arrived).await.is_none() {
                format!("No client has attached within {ATTACH_TIMEOUT:?}")
            } else if has_finished.await.is_err() {
                "The client that started the pod has left".to_owned()
            } else {
                return;
            };
            pods.evict(
                &pod,
                Eviction { reason: "ClientGone".to_owned(), message, grace_seconds: 0 },
            );
        });
        Self {
            finished: Some(finished),
            arrived: Some(arrived),
            client: None,
            is_connected: false,
            _eviction: eviction,
        }
    }
}

/// A session that stands for one which does not exist yet.
fn deferred(
    task: TaskId,
    connected: oneshot::Receiver<ExecSession>,
    finished: oneshot::Sender<()>,
) -> ExecSession {
    let (input, inputs) = mpsc::channel(1);
    let events = async move {
        let session = connected.await.map_err(|_| Error::does_not_run(&task))?;
        let forwarding = spawn(inputs.map(Ok).forward(session.input));
        let end = stream::once(async move {
            drop(forwarding);
            // This fails if the pod is gone already.
            let _ = finished.send(());
            stream::empty()
        });
        Ok::<_, Error>(session.events.chain(end.flatten()))
    };
    let closed = |_| Error::io("sending input", io::ErrorKind::BrokenPipe.into());
    ExecSession::new(Box::pin(input.sink_map_err(closed)), events.try_flatten_stream().boxed())
}
