//! The interface through which the API reaches pods on their nodes.

use async_trait::async_trait;
use bytes::Bytes;
use futures::sink::Sink;
use futures::stream::BoxStream;
use quorate_resources::ObjectKey;
pub use quorate_types::TerminalSize;
use std::fmt;
use std::pin::Pin;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};

/// Why a pod cannot be reached, as shown to the user.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct PodStreamError(pub String);

impl PodStreamError {
    /// From the message of another error.
    pub fn of(error: impl fmt::Display) -> Self {
        Self(error.to_string())
    }
}

/// A command to run in a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodCommand {
    /// Program and arguments.
    pub command: Vec<String>,
    /// Whether its standard input is open.
    pub stdin: bool,
    /// Whether it gets a terminal. It then has a single output stream.
    pub tty: bool,
    /// The initial size of its terminal, if the client has sent one.
    pub size: Option<TerminalSize>,
}

/// Output of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodOutput {
    /// Bytes of standard output.
    Stdout(Bytes),
    /// Bytes of standard error.
    Stderr(Bytes),
    /// Its exit code; nothing follows.
    Exited(i32),
}

/// Standard input. Closing it ends the input.
pub type PodInput = Pin<Box<dyn Sink<Bytes, Error = PodStreamError> + Send>>;

/// Receives terminal sizes.
pub type PodResize = Pin<Box<dyn Sink<TerminalSize, Error = PodStreamError> + Send>>;

/// A running command. Dropping it ends the connection to the command.
pub struct PodSession {
    /// Standard input.
    pub input: PodInput,
    /// Changes of the terminal size.
    pub resize: PodResize,
    /// The output, followed by the exit code if it is known.
    pub output: BoxStream<'static, Result<PodOutput, PodStreamError>>,
}

impl fmt::Debug for PodSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PodSession").finish_non_exhaustive()
    }
}

/// A stream of bytes in both directions.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A connection to a port of a pod.
pub type PodConnection = Box<dyn Duplex>;

/// Gives access to the pods of all nodes.
///
/// All data are bytes and plain values, so that implementations can work over a network.
#[async_trait]
pub trait PodStreams: Send + Sync + fmt::Debug + 'static {
    /// Runs a command in a container.
    ///
    /// # Errors
    /// The container is not running, or cannot run the command.
    async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        command: &PodCommand,
    ) -> Result<PodSession, PodStreamError>;

    /// Attaches to the main process of a container: to its output and, with `stdin`, to its input.
    ///
    /// # Errors
    /// The container is not running, or does not support this.
    async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<PodSession, PodStreamError>;

    /// Connects to a port of a pod.
    ///
    /// # Errors
    /// The port does not accept connections.
    async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<PodConnection, PodStreamError>;

    /// A page of a node's kubelet API, such as `metrics/cadvisor`; `None`, the default, if the node has no such page.
    ///
    /// # Errors
    /// The node does not answer.
    async fn node_page(&self, _node: &str, _path: &str) -> Result<Option<Bytes>, PodStreamError> {
        Ok(None)
    }

    /// Like [`PodStreams::connect`], to a webhook or an aggregated API server. The cluster depends on these, so an
    /// implementation that limits connections keeps them apart from those of users.
    ///
    /// # Errors
    /// As for [`PodStreams::connect`].
    async fn connect_to_extension(
        &self,
        pod: &ObjectKey,
        port: u16,
    ) -> Result<PodConnection, PodStreamError> {
        self.connect(pod, port).await
    }
}
