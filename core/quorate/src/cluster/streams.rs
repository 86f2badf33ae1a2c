//! Commands, sessions and connections to pods on the nodes of this process.

use crate::{Cluster, Error};
use quorate_executor::{ExecSession, ExecSpec};
use quorate_types::ObjectKey;
use tokio::net::TcpStream;

impl Cluster {
    /// Runs an additional command in a container.
    ///
    /// # Errors
    /// No node of this process runs the pod, the container is not running, or its executor does not support this.
    pub async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecSpec,
    ) -> Result<ExecSession, Error> {
        Ok(self.agent_of(pod).await?.exec(pod, container, exec).await?)
    }

    /// Attaches to the main process of a container: to its output and, with `stdin`, its input.
    ///
    /// # Errors
    /// As for [`Cluster::exec`].
    pub async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error> {
        Ok(self.agent_of(pod).await?.attach(pod, container, stdin).await?)
    }

    /// Connects to a port of a pod.
    ///
    /// # Errors
    /// No node of this process runs the pod, or nothing listens on the port.
    pub async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<TcpStream, Error> {
        Ok(self.agent_of(pod).await?.connect(pod, port).await?)
    }
}
