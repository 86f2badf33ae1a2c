//! Commands, sessions and connections to pods.

use crate::{Cluster, Error};
use quorate_executor::{ExecSession, ExecSpec};
use quorate_types::ObjectKey;
use tokio::net::TcpStream;

impl Cluster {
    /// Runs an additional command in a container.
    ///
    /// # Errors
    /// As for [`Handle::exec`](crate::Handle::exec).
    pub async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecSpec,
    ) -> Result<ExecSession, Error> {
        self.handle.exec(pod, container, exec).await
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
        self.handle.attach(pod, container, stdin).await
    }

    /// Connects to a port of a pod.
    ///
    /// # Errors
    /// No node of this process runs the pod, or nothing listens on the port.
    pub async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<TcpStream, Error> {
        Ok(self.handle.agent_of(pod).await?.connect(pod, port).await?)
    }
}
