//! Requests about pods on nodes in other processes, for applications that assemble an API server themselves.

use crate::Error;
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_agent::LogOptions;
use quorate_api_client::{Channel, ClientIdentity};
use quorate_executor::{ExecSession, ExecSpec};
use quorate_reconcile::Cache;
use quorate_seams::SharedClock;
use quorate_types::ObjectKey;
use quorate_worker::kubelet_api::NodeClient;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};

/// Sends requests about running pods to the nodes that run them. The objects of pods and nodes say which node that is,
/// and how to reach it.
#[derive(Clone, Debug)]
pub struct NodeEndpoints(NodeClient);

impl NodeEndpoints {
    /// Access to nodes that joined with a token of this secret and have no certificate of their own.
    #[must_use]
    pub fn new(cache: Arc<Cache>, clock: SharedClock, secret: impl Into<String>) -> Self {
        Self(NodeClient::new(cache, clock, secret))
    }

    /// Adds access to nodes that have a certificate of the cluster's authority. They require a server certificate,
    /// which `Authority::node_client` issues.
    #[must_use]
    pub fn with_certificate(self, server: ClientIdentity) -> Self {
        Self(self.0.with_certificate(server))
    }

    /// Removes access to nodes without a certificate, so that the secret is never sent.
    #[must_use]
    pub fn without_secret(self) -> Self {
        Self(self.0.without_secret())
    }

    /// Reads the log of a container.
    ///
    /// # Errors
    /// The pod is not bound to a node, its node does not answer, or there is no such log.
    pub async fn logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
    ) -> Result<String, Error> {
        let output = self.log_bytes(pod, container, options).await?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    /// Like [`NodeEndpoints::logs`], but returns the exact bytes.
    ///
    /// # Errors
    /// As for [`NodeEndpoints::logs`].
    pub async fn log_bytes(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
    ) -> Result<Bytes, Error> {
        Ok(self.0.log_bytes(pod, container, options).await?)
    }

    /// Like [`NodeEndpoints::log_bytes`], but as a stream, so that only a small part of the log is in memory. With
    /// `follow`, the stream continues with new output until the pod ends. If the connection breaks, the last item is
    /// the error. `None` if the node runs an earlier release, which can only return the whole log.
    ///
    /// # Errors
    /// As for [`NodeEndpoints::logs`].
    pub async fn stream_logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
        follow: bool,
    ) -> Result<Option<BoxStream<'static, io::Result<Bytes>>>, Error> {
        Ok(self.0.stream_logs(pod, container, options, follow).await?)
    }

    /// Runs an additional command in a container.
    ///
    /// # Errors
    /// The pod is not bound to a node, its node does not answer, or the command cannot be run.
    pub async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecSpec,
    ) -> Result<ExecSession, Error> {
        Ok(self.0.exec(pod, container, exec).await?)
    }

    /// Attaches to the main process of a container: to its output and, with `stdin`, its input.
    ///
    /// # Errors
    /// As for [`NodeEndpoints::exec`].
    pub async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error> {
        Ok(self.0.attach(pod, container, stdin).await?)
    }

    /// Connects to a port of a pod.
    ///
    /// # Errors
    /// The pod is not bound to a node, its node does not answer, or nothing listens on the port.
    pub async fn connect(
        &self,
        pod: &ObjectKey,
        port: u16,
    ) -> Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>, Error> {
        Ok(self.0.connect(pod, port).await?)
    }

    /// A channel to a node. It verifies the node's certificate and presents that of the server.
    ///
    /// # Errors
    /// There is no such node, or its object contains no address.
    pub fn channel(&self, node: &str) -> Result<Channel, Error> {
        Ok(self.0.channel(node)?)
    }
}
