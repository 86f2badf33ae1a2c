//! A node with a process of its own: an ordinary client of the HTTP API.
//!
//! Place: beside [`Cluster`](crate::Cluster), whose nodes share its process and its store. Here the same agent,
//! executors and service proxy use the API instead: reflectors fill their cache ([`follow`]), and writes are requests
//! with the node's own credentials ([`remote`]).
//!
//! Invariants: a node reads only what it needs: its own pods, the ConfigMaps, Secrets and claims that they refer to,
//! volumes, Services with their endpoints, its own node object, and the objects behind policies and Ingresses
//! ([`network`]); if servers fail, everything on the node keeps running; nothing reads a cache before it has synced; only the cluster's servers may read logs of
//! pods and run commands in them.

mod address;
mod builder;
mod duplicate;
mod endpoint;
mod follow;
mod frame;
mod network;
mod nodes;
mod path;
mod range;
mod reach;
mod remote;
mod session;
mod signals;
mod sources;

pub use builder::WorkerBuilder;
pub use reach::NodeEndpoints;

use crate::Error;
use crate::builder::absolute;
use quorate_agent::{Agent, StopMode};
use quorate_embedded::DirLock;
use quorate_seams::{Task, TaskSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The annotation of a node that contains the fingerprint of its serving certificate.
const CERTIFICATE: &str = "quorate.dev/agent-certificate";

/// The protocol of upgraded connections between servers and nodes.
const PROTOCOL: &str = "quorate-pod";

/// A node that has joined a cluster. Dropping it stops it as a crash would. Its pods keep running, and the next start
/// from the same directory adopts them.
pub struct Worker {
    agent: Arc<Agent>,
    _answering: Task<()>,
    _following: TaskSet,
    _addresses: TaskSet,
    /// Declared last, so that the directory stays locked until everything else has stopped.
    _lock: DirLock,
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker").field("agent", &self.agent).finish_non_exhaustive()
    }
}

impl Worker {
    /// Returns a builder for a node. The name must be unique in the cluster, and no other node may use the directory.
    pub fn builder(name: impl Into<String>, dir: impl Into<PathBuf>) -> WorkerBuilder {
        WorkerBuilder::new(name.into(), absolute(dir))
    }

    /// The node's agent.
    #[must_use]
    pub fn agent(&self) -> &Agent {
        &self.agent
    }

    /// Stops the agent in order. Its pods keep running, and the next start adopts them.
    ///
    /// # Errors
    /// The agent has stopped, but not in order.
    pub async fn stop(self) -> Result<(), Error> {
        self.end(StopMode::LeaveTasks).await
    }

    /// Stops the agent and its pods before the machine shuts down: see [`StopMode::ShutDown`].
    ///
    /// # Errors
    /// As for [`Worker::stop`].
    pub async fn shut_down(self, grace: Duration, critical_grace: Duration) -> Result<(), Error> {
        self.end(StopMode::ShutDown { grace, critical_grace }).await
    }

    async fn end(self, mode: StopMode) -> Result<(), Error> {
        let stopped = self.agent.stop(mode).await;
        stopped.map_err(|error| failed(self.agent.node_name(), error))
    }
}

fn failed(node: &str, reason: impl ToString) -> Error {
    Error::Node { node: node.to_owned(), reason: reason.to_string() }
}
