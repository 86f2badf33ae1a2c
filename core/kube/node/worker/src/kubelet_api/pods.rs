//! Requests for running pods: `kubectl logs`, `exec`, `attach`, `cp` and `port-forward`.
//!
//! Pods in this process are reached through its agents, all others through the nodes that run them.

use crate::kubelet_api::{NodeClient, Tunnels};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{SinkExt, StreamExt};
use quorate_agent::{Agent, LogOptions, NodePage};
use quorate_api_client::{Channel, ClientOptions, OptionsError, Trust};
use quorate_executor::{ExecConfig, ExecEvent, ExecSession};
use quorate_kinds::Pod;
use quorate_macros::async_impl;
use quorate_reconcile::Cache;
use quorate_seams::Task;
use quorate_server::{
    LogQuery, PodCommand, PodConnection, PodLogs, PodOutput, PodSession, PodStreamError, PodStreams,
};
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};
use tokio::sync::{Mutex, watch};

/// The agents in the server's process, by number.
type LocalAgents = Weak<Mutex<BTreeMap<u8, Arc<Agent>>>>;

/// Access to all pods of the cluster, for an API server.
#[derive(Debug)]
pub struct Pods {
    cache: Arc<Cache>,
    local: LocalAgents,
    remote: Option<Arc<RemoteNodes>>,
}

/// The nodes that have joined the cluster. They recognize servers by a certificate that the cluster's authority has
/// signed.
#[derive(Debug)]
pub struct RemoteNodes {
    client: NodeClient,
    _renewal: Task<()>,
}

impl RemoteNodes {
    /// `renewal` keeps the certificate of `client` valid.
    pub fn new(client: NodeClient, renewal: Task<()>) -> Self {
        Self { client, _renewal: renewal }
    }

    /// The client for these nodes.
    #[must_use]
    pub fn client(&self) -> &NodeClient {
        &self.client
    }

    /// The tunnels that the client uses.
    #[must_use]
    pub fn tunnels(&self) -> Option<&Tunnels> {
        self.client.tunnels.as_ref()
    }

    /// Uses the tunnels of the other servers, too. `urls` has those of all by name, and `own` is that of this one.
    pub fn set_servers(
        &self,
        own: &str,
        trust: Trust,
        urls: watch::Receiver<BTreeMap<String, String>>,
    ) -> Result<(), OptionsError> {
        if let NodeClient { tunnels: Some(tunnels), server: identity, clock, .. } = &self.client {
            let options = ClientOptions::new([own])?.trust(trust).identity(identity.clone());
            tunnels.set_peers(Channel::new(options, clock.clone())?, urls);
        }
        Ok(())
    }
}

/// The node that runs a pod.
enum Node<'a> {
    Local(Arc<Agent>),
    Remote(&'a NodeClient),
}

impl Pods {
    /// `remote` is `None` if there can be no nodes in other processes.
    pub fn new(cache: Arc<Cache>, local: LocalAgents, remote: Option<Arc<RemoteNodes>>) -> Self {
        Self { cache, local, remote }
    }

    async fn node_of(&self, pod: &ObjectKey) -> Result<Node<'_>, String> {
        let found = self.cache.snapshot().get::<Pod>(pod);
        let bound = found.and_then(|pod| pod.value.spec.as_ref()?.node_name.clone());
        let own =
            |agent: &&Arc<Agent>| agent.has_pod(pod) || bound.as_deref() == Some(agent.node_name());
        if let Some(local) = self.local.upgrade()
            && let Some(agent) = local.lock().await.values().find(own)
        {
            return Ok(Node::Local(Arc::clone(agent)));
        }
        let unknown = || message(quorate_agent::Error::NoPod(pod.clone()));
        let remote = self.remote.as_ref().ok_or_else(unknown)?;
        Ok(Node::Remote(&remote.client))
    }
}

/// The server's traits take an error as the message for its client.
fn message(error: impl ToString) -> String {
    error.to_string()
}

#[async_impl]
impl PodLogs for Pods {
    async fn output(
        &self,
        pod: &ObjectKey,
        container: &str,
        query: &LogQuery,
        follow: bool,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, String> {
        let options = log_options(query);
        let output = match self.node_of(pod).await? {
            Node::Local(agent) if follow => agent.follow_run_logs(pod, container, options),
            Node::Local(agent) => agent.stream_logs(pod, container, options).await,
            Node::Remote(node) => {
                let output = node.stream_logs(pod, container, &options, follow).await;
                return output.map_err(message);
            }
        };
        output.map_err(message)
    }
}

#[async_impl]
impl PodStreams for Pods {
    async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        command: &PodCommand,
    ) -> Result<PodSession, PodStreamError> {
        let PodCommand { command, stdin, tty, size } = command.clone();
        let exec = ExecConfig { command, tty, stdin, size, timeout: None };
        let session = match self.node_of(pod).await.map_err(PodStreamError)? {
            Node::Local(agent) => agent.exec(pod, container, &exec).await.map_err(message),
            Node::Remote(node) => node.exec(pod, container, &exec).await.map_err(message),
        };
        session.map(pod_session).map_err(PodStreamError)
    }

    async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<PodSession, PodStreamError> {
        let session = match self.node_of(pod).await.map_err(PodStreamError)? {
            Node::Local(agent) => agent.attach(pod, container, stdin).await.map_err(message),
            Node::Remote(node) => node.attach(pod, container, stdin).await.map_err(message),
        };
        session.map(pod_session).map_err(PodStreamError)
    }

    async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<PodConnection, PodStreamError> {
        Ok(match self.node_of(pod).await.map_err(PodStreamError)? {
            Node::Local(agent) => {
                Box::new(agent.connect(pod, port).await.map_err(PodStreamError::of)?)
            }
            Node::Remote(node) => {
                Box::new(node.connect(pod, port).await.map_err(PodStreamError::of)?)
            }
        })
    }

    async fn node_page(&self, node: &str, path: &str) -> Result<Option<Bytes>, PodStreamError> {
        let local = self.local.upgrade().unwrap_or_default();
        let agent = local.lock().await.values().find(|it| it.node_name() == node).cloned();
        match (NodePage::at(path), agent, &self.remote) {
            (Some(page), Some(agent), _) => Ok(Some(agent.page(page).await.into())),
            (Some(_), None, Some(remote)) => {
                remote.client.page(node, path).await.map_err(PodStreamError::of)
            }
            _ => Ok(None),
        }
    }

    async fn connect_to_extension(
        &self,
        pod: &ObjectKey,
        port: u16,
    ) -> Result<PodConnection, PodStreamError> {
        let Node::Remote(node) = self.node_of(pod).await.map_err(PodStreamError)? else {
            return self.connect(pod, port).await;
        };
        Ok(Box::new(node.connect_to_extension(pod, port).await.map_err(PodStreamError::of)?))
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

/// Converts an executor's session for the API.
fn pod_session(session: ExecSession) -> PodSession {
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
        resize: Box::pin(session.resize.sink_map_err(PodStreamError::of)),
        output: output.boxed(),
    }
}
