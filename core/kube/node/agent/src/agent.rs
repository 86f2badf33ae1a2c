//! The agent's handle: stops an agent, and gives access to its pods.

mod check_options;
pub mod init;
mod services;
mod start;
pub(crate) mod stop_pods;
pub(crate) mod streams;
pub(crate) mod uninstall;
pub(crate) mod workloads;

use crate::backend::Relay;
use crate::context::NodeContext;
use crate::lifecycle::status::ContainerEvent;
use crate::node::eviction::shutdown;
use crate::node::logs;
use crate::node::node_status::{NodeStatusManager, Readiness};
use crate::node::stats::{NodePage, Stats};
use crate::pod::Managers;
use crate::supervise::{DETACH_TIMEOUT, Message};
use crate::{AgentStatus, Error, LogOptions, PodAddresses, StopMode};
use bytes::Bytes;
use futures::future::join_all;
use futures::stream::BoxStream;
use quorate_executor::{ExecConfig, ExecSession};
use quorate_http::Io;
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_seams::{Task, timeout};
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use workloads::StopTasks;

/// How long a stopping agent waits for its last statuses to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Running {
    supervisor: Task<()>,
    status_manager: Task<()>,
    heartbeat: Task<()>,
    /// Background tasks that run until the agent stops.
    upkeep: Vec<Task<()>>,
    sender: mpsc::Sender<Message>,
}

/// A running node agent. Dropping it has the same effect as [`Agent::kill`].
#[derive(Debug)]
pub struct Agent {
    node: Arc<NodeContext>,
    managers: Arc<Managers>,
    node_status: Arc<NodeStatusManager>,
    stats: Arc<Stats>,
    running: Mutex<Option<Running>>,
}

impl Agent {
    /// The node's name.
    #[must_use]
    pub fn node_name(&self) -> &str {
        &self.node.options.node_name
    }

    /// Lets the network backend `tls` reach nodes that it cannot dial. Only the first call has an effect.
    pub fn set_relay(&self, relay: Arc<dyn Relay>) {
        if let Some(tls) = self.managers.network.backends.tls() {
            tls.set_relay(relay);
        }
    }

    /// Passes a stream from a [`Relay`] to that backend, which treats it like a connection to its port.
    pub fn accept_relayed(&self, stream: Box<dyn Io>) {
        if let Some(tls) = self.managers.network.backends.tls() {
            tls.accept_relayed(stream);
        }
    }

    /// The agent's state.
    #[must_use]
    pub fn status(&self) -> AgentStatus {
        self.node.status.borrow().clone()
    }

    /// Subscribes to the agent's state.
    #[must_use]
    pub fn status_watch(&self) -> watch::Receiver<AgentStatus> {
        self.node.status.subscribe()
    }

    /// The number of panics in executors, volume drivers and network backends, by component and
    /// call.
    #[must_use]
    pub fn panics(&self) -> BTreeMap<(String, &'static str), u64> {
        self.node.guard.panics()
    }

    /// Changes the range of pod addresses. Pods with an address of the old range are restarted with
    /// a new one.
    pub fn set_pod_addresses(&self, range: PodAddresses) {
        self.managers.network.set_pod_addresses(range);
    }

    /// Sets a condition of this type on the Node object, for a task of the node that the
    /// application performs rather than the agent. `fault` says why it does not work at present.
    pub fn set_condition(&self, type_: &'static str, fault: Option<String>) {
        self.node.set_condition(type_, fault);
    }

    /// Records a warning about an object as an event with this node as its source. The event is
    /// written in the background.
    pub fn warn(&self, regarding: &Object, reason: &'static str, message: String) {
        let event = ContainerEvent::warning("", reason, message);
        self.node.events.record_about(regarding.clone(), event);
    }

    /// Reads the output of a container of a pod on this node. The name may be omitted if the pod
    /// has only one container.
    ///
    /// # Errors
    /// [`Error::NoPod`], [`Error::NoRun`], or an I/O error.
    pub async fn logs(
        &self,
        pod: &ObjectKey,
        container: Option<&str>,
        options: LogOptions,
    ) -> Result<String, Error> {
        let read = self.log_bytes(pod, container, options).await;
        read.map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Like [`Agent::logs`], but returns the exact bytes that the container has written.
    ///
    /// # Errors
    /// As for [`Agent::logs`].
    #[quorate_macros::boxed]
    pub async fn log_bytes(
        &self,
        pod: &ObjectKey,
        container: Option<&str>,
        options: LogOptions,
    ) -> Result<Bytes, Error> {
        logs::read(&self.node, &self.managers.pods, pod, container, options).await.map(Bytes::from)
    }

    /// Like [`Agent::log_bytes`], but in chunks, so that memory use does not depend on the length
    /// of the output. If reading fails later, the last item of the stream is the error.
    ///
    /// # Errors
    /// As for [`Agent::logs`].
    #[quorate_macros::boxed]
    pub async fn stream_logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: LogOptions,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
        logs::stream(&self.node, &self.managers.pods, pod, container, options).await
    }

    /// Streams the output of a container of a pod on this node, including new output until the container
    /// exits, as `kubectl logs --follow` does. If reading fails, the last item of the stream is the error.
    ///
    /// # Errors
    /// [`Error::NoPod`] or [`Error::NoRun`].
    pub fn follow_run_logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: LogOptions,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
        let (node, pods) = (self.node.clone(), self.managers.pods.clone());
        logs::follow(node, pods, pod, container, options)
    }

    /// A page of the kubelet API, such as the metrics of containers, for whichever server serves it.
    pub async fn page(&self, page: NodePage) -> String {
        self.stats.page(page).await
    }

    /// Whether the pod runs on this node.
    #[must_use]
    pub fn has_pod(&self, pod: &ObjectKey) -> bool {
        self.managers.pods.runs(pod).is_some()
    }

    /// Runs a command in a container of a pod on this node, as `kubectl exec` does.
    ///
    /// # Errors
    /// [`Error::NoPod`], [`Error::NoRun`], or the executor's error: the container is not running,
    /// or the executor does not support `exec`.
    #[quorate_macros::boxed]
    pub async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecConfig,
    ) -> Result<ExecSession, Error> {
        let (executor, task) = streams::find_task(&self.node, &self.managers.pods, pod, container)?;
        Ok(executor.exec_task(&task, exec).await?)
    }

    /// Attaches to the main process of a container of a pod on this node: to its output and, with
    /// `stdin`, to its input.
    ///
    /// # Errors
    /// As for [`Agent::exec`].
    #[quorate_macros::boxed]
    pub async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error> {
        let (executor, task) = streams::find_task(&self.node, &self.managers.pods, pod, container)?;
        if let Some(session) = self.managers.first_sessions.attach(&task, stdin) {
            // This repeats the start that has failed for want of a client.
            self.managers.pods.notify_of_sources(&task.pod);
            return Ok(session);
        }
        Ok(executor.attach(&task, stdin).await?)
    }

    /// Connects to a port of a pod on this node.
    ///
    /// # Errors
    /// [`Error::NoPod`], or [`Error::Port`] if the port does not accept connections.
    #[quorate_macros::boxed]
    pub async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<TcpStream, Error> {
        streams::connect(&self.node, &self.managers, pod, port).await
    }

    /// Stops in order: waits up to ten seconds for containers that are being created, then for the last
    /// statuses to be written. Image pulls and calls that hang are abandoned, and the next agent repeats
    /// them. A second call does nothing.
    ///
    /// # Errors
    /// An executor could not stop its tasks. The agent has stopped nevertheless.
    #[quorate_macros::boxed]
    pub async fn stop(&self, mode: StopMode) -> Result<(), Error> {
        let Some(running) = self.running.lock().take() else { return Ok(()) };
        running.heartbeat.stop().await;
        let clock = self.node.seams.clock.clone();
        let flush_timeout = self.managers.lease.time_limit(FLUSH_TIMEOUT);
        if mode != StopMode::LeaveTasks
            && let Some(Err(error)) =
                timeout(&*clock, flush_timeout, self.node_status.register(Readiness::Stopping))
                    .await
        {
            tracing::warn!(%error, "cannot mark the node as not ready");
        }
        shutdown::end_pods(&self.node, &self.managers.pods, mode).await;
        self.managers.volumes.drivers.stop();
        let detached = async {
            // An error means that the supervisor has ended already.
            let _ = running.sender.send(Message::Detach).await;
            running.supervisor.join().await;
        };
        // A task whose thread is blocked cannot even be stopped, so each wait has a limit.
        timeout(&*clock, DETACH_TIMEOUT + FLUSH_TIMEOUT, detached).await;
        if timeout(&*clock, flush_timeout, self.managers.statuses.flushed()).await.is_none() {
            tracing::warn!("cannot write the last pod statuses");
        }
        running.status_manager.stop().await;
        let stopped = match mode {
            StopMode::LeaveTasks | StopMode::NotReady => Ok(()),
            StopMode::StopTasks { grace }
            | StopMode::ShutDown { critical_grace: grace, .. }
            | StopMode::Reboot { critical_grace: grace, .. } => {
                workloads::stop(&self.node, &self.managers.journal, StopTasks::Within(grace))
                    .await
                    .map(drop)
            }
        };
        timeout(&*clock, DETACH_TIMEOUT, join_all(running.upkeep.into_iter().map(Task::stop)))
            .await;
        join_all(self.node.options.executors.iter().map(|executor| executor.close())).await;
        self.managers.network.close().await;
        stopped
    }

    /// Stops immediately and without notice, like a crash of the agent. Tasks keep running.
    ///
    /// It cancels the agent's work without waiting for it. To hand over to another agent in this
    /// process, use [`Agent::stop`] with [`StopMode::LeaveTasks`].
    pub fn kill(&self) {
        self.running.lock().take();
        self.managers.network.backends.close();
    }

    /// Kills all tasks that the executors hold on this node and frees their resources. Returns the
    /// number of tasks. Requires that the agent was killed before; the two calls together simulate
    /// the death of a machine.
    ///
    /// # Errors
    /// [`Error::Option`] while the agent is running, because it would restart the tasks; or an
    /// executor failed.
    #[quorate_macros::boxed]
    pub async fn kill_workloads(&self) -> Result<usize, Error> {
        if self.running.lock().is_some() {
            let reason =
                "the agent is running and would restart the pods, stop it first".to_owned();
            return Err(Error::Option { option: "kill_workloads", reason });
        }
        workloads::stop(&self.node, &self.managers.journal, StopTasks::Kill).await
    }
}
