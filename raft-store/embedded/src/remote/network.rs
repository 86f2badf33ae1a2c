//! The trait [`Network`], and how its calls fail.

use crate::remote::Services;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use quorate_store::Certainty;
use std::error::Error;
use std::fmt::Debug;
use std::io;
use std::sync::Arc;

/// The largest request: twice the most that a member can be set to accept.
pub(crate) const MAX_REQUEST_BYTES: usize = 64 << 20;
/// The largest reply.
pub(crate) const MAX_REPLY_BYTES: usize = 1 << 30;

/// One instance's end of the network, for everything but Raft.
pub trait Network: Debug + Send + Sync + 'static {
    /// Sends a request, at most once, when the replies are first polled. Dropping them cancels the call.
    ///
    /// There is no time limit. Replies may stall, but then they go on or fail: none is lost silently. Replies that
    /// nobody reads hold up no other call.
    fn call(&self, address: &str, service: &str, request: Bytes) -> Replies;

    /// As [`Network::call`], on a connection that no request to the store shares, so that these cannot hold one up.
    #[doc(hidden)]
    fn call_for_application(&self, address: &str, service: &str, request: Bytes) -> Replies {
        self.call(address, service, request)
    }

    /// What this instance offers to others.
    fn services(&self) -> &Services;
}

/// A network that components share.
pub type SharedNetwork = Arc<dyn Network>;

/// The replies to one request, in order. They end after an error.
pub type Replies = BoxStream<'static, Result<Bytes, CallError>>;

impl dyn Network {
    /// Calls a service, and returns its first reply.
    ///
    /// # Errors
    /// The call failed, or ended without a reply.
    pub async fn ask(
        &self,
        address: &str,
        service: &str,
        request: Bytes,
    ) -> Result<Bytes, CallError> {
        let reply = self.call(address, service, request).next().await;
        reply.unwrap_or_else(|| Err(CallError::stopped(address)))
    }
}

/// A call has failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("a call to {address} failed: {source}")]
pub struct CallError {
    kind: CallErrorKind,
    address: String,
    source: Arc<dyn Error + Send + Sync>,
}

/// How a call has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallErrorKind {
    /// The request could not be sent.
    Unreachable,
    /// The two instances have no secret in common.
    WrongSecret,
    /// The instance does not offer the service at the moment.
    NoService,
    /// The request may have arrived, but a reply has not.
    Lost,
}

impl CallError {
    /// A failure, whose reason is a text or another error.
    pub fn new(
        kind: CallErrorKind,
        address: impl Into<String>,
        reason: impl Into<Box<dyn Error + Send + Sync>>,
    ) -> Self {
        Self { kind, address: address.into(), source: Arc::from(reason.into()) }
    }

    pub(crate) fn stopped(address: &str) -> Self {
        Self::new(CallErrorKind::Lost, address, "the service has stopped")
    }

    /// How the call has failed.
    #[must_use]
    pub fn kind(&self) -> CallErrorKind {
        self.kind
    }

    /// Whether the connection was refused, as by a closed port or a firewall that rejects.
    #[doc(hidden)]
    #[must_use]
    pub fn is_refused(&self) -> bool {
        let cause = self.source.downcast_ref::<io::Error>();
        cause.is_some_and(|cause| cause.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Whether the service may have received the request.
    #[must_use]
    pub fn certainty(&self) -> Certainty {
        match self.kind {
            CallErrorKind::Lost => Certainty::Unknown,
            CallErrorKind::Unreachable | CallErrorKind::WrongSecret | CallErrorKind::NoService => {
                Certainty::DefinitelyNot
            }
        }
    }
}
