//! Requests for running pods: `kubectl logs`, `exec`, `attach`, `cp` and `port-forward`.
//!
//! Pods in this process are reached through its agents, all others through the nodes that run them.

use crate::Error;
use crate::node::{Node, Nodes};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{SinkExt, StreamExt};
use quorate_agent::{Agent, LogOptions};
use quorate_executor::{ExecEvent, ExecSession, ExecSpec};
use quorate_kinds::Pod;
use quorate_reconcile::Cache;
use quorate_server::{
    LogQuery, PodCommand, PodConnection, PodLogs, PodOutput, PodSession, PodStreamError,
    PodStreams, TerminalSize,
};
use quorate_types::ObjectKey;
use std::fmt;
use std::io;
use std::sync::Arc;

/// Access to all pods of the cluster.
#[derive(Debug)]
pub(super) struct Pods {
    pub(super) cache: Arc<Cache>,
    pub(super) nodes: Nodes,
    /// Access to nodes in other processes, if there can be any.
    pub(super) elsewhere: Option<Arc<dyn PodAccess>>,
}

/// The output of a container, in chunks. If reading fails, the last item is the error.
pub(super) type LogStream = BoxStream<'static, io::Result<Bytes>>;

/// The requests that a node answers for its pods.
#[async_trait]
pub(super) trait PodAccess: Send + Sync + fmt::Debug {
    async fn logs(&self, pod: &ObjectKey, name: &str, part: &LogOptions) -> Result<String, Error>;

    async fn log_bytes(
        &self,
        pod: &ObjectKey,
        name: &str,
        part: &LogOptions,
    ) -> Result<Bytes, Error> {
        self.logs(pod, name, part).await.map(Bytes::from)
    }

    /// Streams the log in chunks; with `follow`, also new output until the pod ends. `None` if the node can only return
    /// the whole log at once.
    async fn stream_logs(
        &self,
        pod: &ObjectKey,
        name: &str,
        part: &LogOptions,
        follow: bool,
    ) -> Result<Option<LogStream>, Error>;

    async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecSpec,
    ) -> Result<ExecSession, Error>;

    async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error>;

    async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<PodConnection, Error>;
}

#[async_trait]
impl PodAccess for Agent {
    async fn logs(&self, pod: &ObjectKey, name: &str, part: &LogOptions) -> Result<String, Error> {
        Ok(Self::logs(self, pod, Some(name), part.clone()).await?)
    }

    async fn log_bytes(
        &self,
        pod: &ObjectKey,
        name: &str,
        part: &LogOptions,
    ) -> Result<Bytes, Error> {
        Ok(Self::log_bytes(self, pod, Some(name), part.clone()).await?)
    }

    async fn stream_logs(
        &self,
        pod: &ObjectKey,
        name: &str,
        part: &LogOptions,
        follow: bool,
    ) -> Result<Option<LogStream>, Error> {
        Ok(Some(match follow {
            true => Self::follow_logs(self, pod, name, part.clone())?,
            false => Self::stream_logs(self, pod, name, part.clone()).await?,
        }))
    }

    async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecSpec,
    ) -> Result<ExecSession, Error> {
        Ok(Self::exec(self, pod, container, exec).await?)
    }

    async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error> {
        Ok(Self::attach(self, pod, container, stdin).await?)
    }

    async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<PodConnection, Error> {
        Ok(Box::new(Self::connect(self, pod, port).await?))
    }
}

impl Pods {
    /// The node that runs a pod.
    async fn node_of(&self, pod: &ObjectKey) -> Result<Arc<dyn PodAccess>, Error> {
        let found = self.cache.snapshot().get::<Pod>(pod);
        let bound = found.and_then(|pod| pod.value.spec.as_ref()?.node_name.clone());
        let nodes = self.nodes.lock().await;
        let own =
            |agent: &&Arc<Agent>| agent.has_pod(pod) || bound.as_deref() == Some(agent.node_name());
        if let Some(agent) = nodes.values().map(Node::agent).find(own) {
            return Ok(Arc::<Agent>::clone(agent));
        }
        let elsewhere = self.elsewhere.clone();
        elsewhere.ok_or_else(|| quorate_agent::Error::NoPod(pod.clone()).into())
    }
}

#[async_trait]
impl PodLogs for Pods {
    async fn read(
        &self,
        pod: &ObjectKey,
        container: &str,
        query: &LogQuery,
    ) -> Result<String, String> {
        let node = self.node_of(pod).await.map_err(|error| error.to_string())?;
        let read = node.logs(pod, container, &log_options(query)).await;
        read.map_err(|error| error.to_string())
    }

    async fn read_bytes(
        &self,
        pod: &ObjectKey,
        container: &str,
        query: &LogQuery,
    ) -> Result<Bytes, String> {
        let node = self.node_of(pod).await.map_err(|error| error.to_string())?;
        let read = node.log_bytes(pod, container, &log_options(query)).await;
        read.map_err(|error| error.to_string())
    }

    async fn output(
        &self,
        pod: &ObjectKey,
        container: &str,
        query: &LogQuery,
        follow: bool,
    ) -> Result<Option<LogStream>, String> {
        let node = self.node_of(pod).await.map_err(|error| error.to_string())?;
        let output = node.stream_logs(pod, container, &log_options(query), follow).await;
        output.map_err(|error| error.to_string())
    }
}

#[async_trait]
impl PodStreams for Pods {
    async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        command: &PodCommand,
    ) -> Result<PodSession, PodStreamError> {
        let node = self.node_of(pod).await.map_err(PodStreamError::of)?;
        let session = node.exec(pod, container, &exec_spec(command)).await;
        session.map(pod_session).map_err(PodStreamError::of)
    }

    async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<PodSession, PodStreamError> {
        let node = self.node_of(pod).await.map_err(PodStreamError::of)?;
        let session = node.attach(pod, container, stdin).await;
        session.map(pod_session).map_err(PodStreamError::of)
    }

    async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<PodConnection, PodStreamError> {
        let node = self.node_of(pod).await.map_err(PodStreamError::of)?;
        node.connect(pod, port).await.map_err(PodStreamError::of)
    }
}

fn log_options(query: &LogQuery) -> LogOptions {
    let defaults = LogOptions::default();
    LogOptions {
        previous: query.previous,
        tail_lines: query.tail_lines,
        since_ms: query.since_ms,
        timestamps: query.timestamps,
        limit_bytes: query.limit_bytes.unwrap_or(defaults.limit_bytes),
    }
}

/// Converts a command of the API for the executor.
fn exec_spec(command: &PodCommand) -> ExecSpec {
    let PodCommand { command, stdin, tty, size } = command.clone();
    ExecSpec { command, tty, stdin, size: size.map(terminal_size) }
}

fn terminal_size(TerminalSize { columns, rows }: TerminalSize) -> TerminalSize {
    TerminalSize { columns, rows }
}

/// Converts an executor's session for the API.
fn pod_session(session: ExecSession) -> PodSession {
    let resize = session.resize.sink_map_err(PodStreamError::of);
    let resize = resize.with(|size| async move { Ok::<_, PodStreamError>(terminal_size(size)) });
    let output = session.events.filter_map(|event| async move {
        match event {
            Ok(ExecEvent::Stdout(bytes)) => Some(Ok(PodOutput::Stdout(bytes))),
            Ok(ExecEvent::Stderr(bytes)) => Some(Ok(PodOutput::Stderr(bytes))),
            Ok(ExecEvent::Exited(code)) => Some(Ok(PodOutput::Exited(code))),
            Ok(_) => None,
            Err(error) => Some(Err(PodStreamError::of(error))),
        }
    });
    PodSession {
        input: Box::pin(session.input.sink_map_err(PodStreamError::of)),
        resize: Box::pin(resize),
        output: output.boxed(),
    }
}
