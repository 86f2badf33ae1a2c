//! The client of a node's server: how API servers reach pods on nodes in other processes.

use crate::kubelet_api::request::{NODE, Request};
use crate::kubelet_api::{NodeError, PROTOCOL, Tunnels, endpoint, routes, session};
use bytes::Bytes;
use futures::stream::{BoxStream, StreamExt, try_unfold};
use hyper::StatusCode;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use quorate_agent::LogOptions;
use quorate_api_client::{Call, Channel, ClientIdentity, ClientOptions, Unanswered};
use quorate_executor::{ExecConfig, ExecSession};
use quorate_kinds::Pod;
use quorate_reconcile::{Cache, Snapshot};
use quorate_seams::SharedClock;
use quorate_types::ObjectKey;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

/// The number of bytes that are read at once.
const CHUNK_BYTES: usize = 32 << 10;
/// The longest log that is read as a whole.
const MAX_LOG_BYTES: usize = 128 << 20;
/// How long a node that has restarted may take to publish its new certificate.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(15);

/// Sends requests about running pods to the nodes that run them. The objects of pods and nodes say which node that is,
/// and how to reach it.
#[derive(Clone)]
pub struct NodeClient {
    cache: Arc<Cache>,
    pub(crate) clock: SharedClock,
    /// The certificate by which nodes recognize this server.
    pub(crate) server: ClientIdentity,
    pub(crate) tunnels: Option<Tunnels>,
}

/// Leaves out the server's key.
impl fmt::Debug for NodeClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeClient").field("cache", &self.cache).finish_non_exhaustive()
    }
}

impl NodeClient {
    /// Nodes require the certificate of a server, which `Authority::node_client` issues.
    #[must_use]
    pub fn new(cache: Arc<Cache>, clock: SharedClock, server: ClientIdentity) -> Self {
        Self { cache, clock, server, tunnels: None }
    }

    /// Adds access to nodes that cannot be dialled.
    #[must_use]
    pub fn with_tunnels(self, tunnels: Tunnels) -> Self {
        Self { tunnels: Some(tunnels), ..self }
    }

    /// The name of the node that runs a pod.
    fn node_of(&self, pod: &ObjectKey) -> Result<String, NodeError> {
        let found = self.cache.snapshot().get::<Pod>(pod);
        let node = found.and_then(|pod| pod.value.spec.as_ref()?.node_name.clone());
        node.ok_or_else(|| {
            NodeError::new("(none)", format!("pod {pod} is not bound to a node yet"))
        })
    }

    /// Reads the log of a container.
    pub async fn log_bytes(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
    ) -> Result<Bytes, NodeError> {
        let node = self.node_of(pod)?;
        let request = Request::Logs(pod.clone(), container.to_owned(), options.clone());
        match self.download(&node, request.call()).await? {
            (status, body) if status.is_success() => Ok(body),
            (_, reason) => {
                Err(NodeError::new(&node, String::from_utf8_lossy(&reason).into_owned()))
            }
        }
    }

    /// Reads a page such as `metrics`; `None` if the node serves none, like a simulated node.
    #[cfg(feature = "server")]
    pub(crate) async fn page(&self, node: &str, path: &str) -> Result<Option<Bytes>, NodeError> {
        if certificate_of(&self.cache.snapshot(), node).is_none() {
            return Ok(None);
        }
        match self.download(node, Call::get(format!("/{path}"))).await? {
            (StatusCode::OK, body) => Ok(Some(body)),
            (StatusCode::NOT_FOUND, _) => Ok(None),
            (_, reason) => Err(NodeError::new(node, String::from_utf8_lossy(&reason).into_owned())),
        }
    }

    async fn download(&self, node: &str, call: Call) -> Result<(StatusCode, Bytes), NodeError> {
        let call = &call.with(NODE, node);
        let mut answer = self.send(node, |it| async move { it.download(call).await }).await?;
        let mut body = Vec::new();
        while let Some(piece) = answer.next().await.map_err(|lost| NodeError::new(node, lost))? {
            if body.len() + piece.len() > MAX_LOG_BYTES {
                let reason = format!(
                    "the response has more than {MAX_LOG_BYTES} bytes: ask for fewer lines"
                );
                return Err(NodeError::new(node, reason));
            }
            body.extend_from_slice(&piece);
        }
        Ok((answer.status(), body.into()))
    }

    /// Streams the log of a container.
    pub async fn stream_logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
        follow: bool,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, NodeError> {
        let request = if follow { Request::Follow } else { Request::Stream };
        let call = request(pod.clone(), container.to_owned(), options.clone()).call();
        let node = self.node_of(pod)?;
        let call = &call.with(NODE, &node);
        match self.send(&node, |it| async move { it.try_upgrade(call, PROTOCOL).await }).await? {
            Ok(output) => Ok(try_unfold(output, next_chunk).boxed()),
            Err((_, reason)) => Err(NodeError::new(&node, reason)),
        }
    }

    /// Runs an additional command in a container.
    pub async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecConfig,
    ) -> Result<ExecSession, NodeError> {
        let request = Request::Exec(pod.clone(), container.to_owned(), exec.clone());
        self.open(pod, request.call()).await.map(session::join)
    }

    /// Attaches to the main process of a container: to its output and, with `stdin`, its input.
    pub async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, NodeError> {
        let request = Request::Attach(pod.clone(), container.to_owned(), stdin);
        self.open(pod, request.call()).await.map(session::join)
    }

    /// Connects to a port of a pod.
    pub async fn connect(
        &self,
        pod: &ObjectKey,
        port: u16,
    ) -> Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>, NodeError> {
        self.open(pod, Request::Connect(pod.clone(), port).call()).await
    }

    /// Connects to a webhook or an aggregated server. The node keeps room for these, whatever users do.
    #[cfg(any(test, feature = "server"))]
    pub(crate) async fn connect_to_extension(
        &self,
        pod: &ObjectKey,
        port: u16,
    ) -> Result<TokioIo<Upgraded>, NodeError> {
        let call = Request::Connect(pod.clone(), port).call();
        self.open(pod, call.with(crate::kubelet_api::request::EXTENSION, "true")).await
    }

    /// Sends a request to the pod's node, and returns the upgraded connection.
    async fn open(&self, pod: &ObjectKey, call: Call) -> Result<TokioIo<Upgraded>, NodeError> {
        let node = self.node_of(pod)?;
        let call = &call.with(NODE, &node);
        self.send(&node, |it| async move { it.upgrade(call, PROTOCOL).await }).await
    }

    /// Sends a request. A node that has restarted answers before it has published its new certificate; the request, of
    /// which nothing was sent, waits for that.
    async fn send<T, F>(&self, node: &str, request: impl Fn(Channel) -> F) -> Result<T, NodeError>
    where
        F: Future<Output = Result<T, Unanswered>>,
    {
        let expected = certificate_of(&self.cache.snapshot(), node);
        let channel = self.channel(node)?;
        let lost = match request(channel.clone()).await {
            Err(lost) if !lost.sent && channel.certificate_fault().is_some() => lost,
            outcome => return outcome.map_err(|lost| NodeError::new(node, lost)),
        };
        let is_new = |all: &Snapshot| (certificate_of(all, node) != expected).then_some(());
        if self.cache.until(&self.clock, PUBLISH_TIMEOUT, is_new).await.is_none() {
            return Err(NodeError::new(
                node,
                format!("shows another certificate than it has published ({lost})"),
            ));
        }
        request(self.channel(node)?).await.map_err(|lost| NodeError::new(node, lost))
    }

    /// A channel to a node. It verifies the node's certificate and presents that of the server.
    pub(crate) fn channel(&self, node: &str) -> Result<Channel, NodeError> {
        let (address, trust) = endpoint::of(&self.cache.snapshot(), node)
            .map_err(|reason| NodeError::new(node, reason))?;
        let (url, address) = match address {
            Ok(address) => (format!("https://{address}"), Some(address)),
            Err(_) if self.tunnels.as_ref().is_some_and(|it| it.has(node)) => {
                ("https://tunnel".to_owned(), None)
            }
            Err(reason) => return Err(NodeError::new(node, reason)),
        };
        let routes = self.tunnels.as_ref().map(|it| routes::to(node, address, it, &self.clock));
        let options = ClientOptions::new([url]).map_err(|error| NodeError::new(node, error))?;
        let options = options.trust(trust).identity(self.server.clone());
        Channel::with_routes(options, self.clock.clone(), routes.unwrap_or_default())
            .map_err(|error| NodeError::new(node, error))
    }
}

/// Reads the next chunk from a node. A connection that ends before the last one is an error.
async fn next_chunk(mut node: TokioIo<Upgraded>) -> io::Result<Option<(Bytes, TokioIo<Upgraded>)>> {
    let mut piece = vec![0; CHUNK_BYTES];
    let length = node.read(&mut piece).await?;
    piece.truncate(length);
    Ok((length > 0).then(|| (piece.into(), node)))
}

/// The fingerprint that a node has published.
fn certificate_of(snapshot: &Snapshot, node: &str) -> Option<String> {
    let node = snapshot.get::<quorate_kinds::Node>(&ObjectKey::cluster(node))?;
    node.metadata().annotations.get(crate::kubelet_api::CERTIFICATE).cloned()
}
