//! A node with a process of its own: `quorate-worker` with the executors of this crate.

mod builder;
mod signals;

pub use builder::WorkerBuilder;

use crate::Error;
use crate::node::detected_address::DetectedAddress;
use quorate_agent::{Agent, StopMode, init};
use quorate_embedded::DirLock;
use quorate_worker::RunningNode;
use quorate_worker::kubelet_api::NodeError;
use std::fmt;
use std::time::Duration;

/// A node that has joined a cluster. Dropping it stops it as a crash would. Its pods keep running, and the next start
/// from the same directory adopts them.
///
/// ```
/// # #[tokio::main] async fn main() -> quorate::Result<()> {
/// # let dir = tempfile::tempdir()?;
/// # let dir = dir.path();
/// # let api = quorate::ServeOptions::new("127.0.0.1:0").tls();
/// # let cluster = quorate::Cluster::builder().data_dir(dir.join("data")).serve(api).start().await?;
/// # let (url, token) = cluster.api_url().zip(cluster.join_token()).ok_or("no API")?;
/// let builder = quorate::Worker::builder("edge", dir.join("edge")).node(|node| node.label("zone", "a"));
/// let worker = builder.join([url], token).await?;
/// worker.shutdown().await?; // or `run_until_signal`
/// # cluster.shutdown().await }
/// ```
pub struct Worker {
    node: RunningNode,
    /// The node's address, unless that was given.
    detected: Option<DetectedAddress>,
    /// Declared last, so that the directory stays locked until everything else has stopped.
    _lock: DirLock,
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker").field("agent", self.agent()).finish_non_exhaustive()
    }
}

impl Worker {
    /// The node's agent.
    #[must_use]
    pub fn agent(&self) -> &Agent {
        self.node.agent()
    }

    /// Stops the agent in order. Its pods keep running, and the next start adopts them, unless systemd is shutting the
    /// machine down: then they are stopped first, as with [`StopMode::Reboot`].
    ///
    /// # Errors
    /// The agent has stopped, but not in order.
    #[quorate_macros::boxed]
    pub async fn shutdown(self) -> Result<(), Error> {
        self.end(StopMode::LeaveTasks).await
    }

    /// Stops the agent and its pods before the machine shuts down: see [`StopMode::ShutDown`].
    ///
    /// # Errors
    /// As for [`Worker::shutdown`].
    pub async fn stop_pods_and_shutdown(
        self,
        grace: Duration,
        critical_grace: Duration,
    ) -> Result<(), Error> {
        self.end(StopMode::ShutDown { grace, critical_grace }).await
    }

    async fn end(self, mode: StopMode) -> Result<(), Error> {
        let stopped = self.agent().stop(init::stop_mode(mode).await).await;
        stopped.map_err(|error| Error::node(self.agent().node_name(), error))
    }
}

impl From<quorate_worker::Error> for Error {
    fn from(error: quorate_worker::Error) -> Self {
        match error {
            quorate_worker::Error::Io { path, source } => Self::Io { path, source },
            quorate_worker::Error::Node(error) => error.into(),
            other => Self::other(other),
        }
    }
}

impl From<NodeError> for Error {
    fn from(error: NodeError) -> Self {
        Self::node(&error.node, error.source)
    }
}
