//! Logs of pods, and commands, sessions and connections to them.

use crate::{Error, Handle};
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_agent::{Agent, LogOptions};
use quorate_executor::{ExecConfig, ExecSession};
use quorate_types::ObjectKey;
use std::io;
use std::sync::Arc;
use tokio::net::TcpStream;

impl Handle {
    /// Reads the log of a container, on whichever node it runs. [`Self::stream_logs`] reads a long one in parts.
    ///
    /// ```no_run
    /// # async fn example(cluster: quorate::Cluster) -> quorate::Result<()> {
    /// let pod = quorate::types::ObjectKey::namespaced("default", "web");
    /// print!("{}", cluster.logs(&pod, "main", &Default::default()).await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// No node runs the pod, that node does not answer, or there is no such log.
    #[quorate_macros::boxed]
    pub async fn logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
    ) -> Result<String, Error> {
        let agent = self.agent_of(pod).await;
        #[cfg(feature = "server")]
        if let (Err(_), Some(remote)) = (&agent, self.0.remote.get()) {
            let output = remote.client().log_bytes(pod, container, options).await?;
            return Ok(String::from_utf8_lossy(&output).into_owned());
        }
        let absent = format!("pod {pod} runs on no node of this process");
        let agent = agent.map_err(|_| Error::node_message("(none)", absent))?;
        let output = agent.logs(pod, Some(container), options.clone()).await;
        output.map_err(|error| Error::node(agent.node_name(), error))
    }

    /// Reads the log of a container in chunks of bytes, so that it need not fit into memory. Chunks may end within a
    /// line. If reading fails later, the last item of the stream is the error.
    ///
    /// # Errors
    /// As for [`Self::logs`].
    #[quorate_macros::boxed]
    pub async fn stream_logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
        self.open_log(pod, container, options, false).await
    }

    /// Like [`Self::stream_logs`], and goes on with new output until the container exits, as `kubectl logs --follow` does.
    ///
    /// ```no_run
    /// use futures::TryStreamExt;
    /// # async fn example(handle: quorate::Handle) -> quorate::Result<()> {
    /// let pod = quorate::types::ObjectKey::namespaced("default", "web");
    /// let mut log = handle.follow_logs(&pod, "main", &Default::default()).await?;
    /// while let Some(chunk) = log.try_next().await? {
    ///     std::io::Write::write_all(&mut std::io::stdout(), &chunk)?;
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As for [`Self::stream_logs`].
    #[quorate_macros::boxed]
    pub async fn follow_logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
        self.open_log(pod, container, options, true).await
    }

    async fn open_log(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
        follow: bool,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
        let agent = self.agent_of(pod).await;
        #[cfg(feature = "server")]
        if let (Err(_), Some(remote)) = (&agent, self.0.remote.get()) {
            return Ok(remote.client().stream_logs(pod, container, options, follow).await?);
        }
        let agent = agent?;
        let log = if follow {
            agent.follow_run_logs(pod, container, options.clone())
        } else {
            agent.stream_logs(pod, container, options.clone()).await
        };
        log.map_err(|error| Error::node(agent.node_name(), error))
    }

    /// Runs an additional command in a container, on whichever node it runs.
    ///
    /// # Errors
    /// As for [`Self::logs`], the container is not running, or its executor does not support this.
    #[quorate_macros::boxed]
    pub async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecConfig,
    ) -> Result<ExecSession, Error> {
        let agent = self.agent_of(pod).await;
        #[cfg(feature = "server")]
        if let (Err(_), Some(remote)) = (&agent, self.0.remote.get()) {
            return Ok(remote.client().exec(pod, container, exec).await?);
        }
        Ok(agent?.exec(pod, container, exec).await?)
    }

    /// Attaches to the main process of a container: to its output and, with `stdin`, its input.
    ///
    /// # Errors
    /// As for [`Self::exec`].
    #[quorate_macros::boxed]
    pub async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error> {
        let agent = self.agent_of(pod).await;
        #[cfg(feature = "server")]
        if let (Err(_), Some(remote)) = (&agent, self.0.remote.get()) {
            return Ok(remote.client().attach(pod, container, stdin).await?);
        }
        Ok(agent?.attach(pod, container, stdin).await?)
    }

    /// Connects to a port of a pod.
    ///
    /// # Errors
    /// No node of this process runs the pod, or nothing listens on the port.
    pub async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<TcpStream, Error> {
        Ok(self.agent_of(pod).await?.connect(pod, port).await?)
    }

    /// The agent in this process that has a pod, or to whose node it is bound.
    pub(crate) async fn agent_of(&self, pod: &ObjectKey) -> Result<Arc<Agent>, Error> {
        let bound = self.snapshot().get::<quorate_kinds::Pod>(pod);
        let bound = bound.and_then(|pod| pod.value.spec.as_ref()?.node_name.clone());
        let nodes = self.0.nodes.upgrade().unwrap_or_default();
        let nodes = nodes.lock().await;
        let found = nodes.values().find(|agent| agent.has_pod(pod));
        let found =
            found.or_else(|| nodes.values().find(|it| bound.as_deref() == Some(it.node_name())));
        found.cloned().ok_or_else(|| quorate_agent::Error::NoPod(pod.clone()).into())
    }
}
