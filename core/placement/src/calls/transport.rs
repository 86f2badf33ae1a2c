//! What carries calls between instances, and one that stays within a process.

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_seams::sync::Mutex;
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use tokio::sync::watch;

/// Answers a request.
#[doc(hidden)]
pub type Dispatch = Box<dyn Fn(Bytes) -> BoxStream<'static, Bytes> + Send + Sync>;

/// Carries a request, and the replies to it.
#[doc(hidden)]
pub trait Transport: fmt::Debug + Send + Sync {
    /// Sends a request at most once. Dropping the replies cancels it, and replies that nobody reads hold up their sender.
    fn send(
        &self,
        address: &str,
        request: Bytes,
    ) -> BoxStream<'static, Result<Bytes, TransportError>>;

    /// Answers the requests to this instance's address. Dropping the result ends that, and all replies.
    fn listen(&self, address: &str, dispatch: Dispatch) -> Box<dyn Any + Send + Sync>;
}

/// Why a request has no further replies.
#[doc(hidden)]
#[derive(Debug)]
pub enum TransportError {
    /// The connection was refused.
    Refused(String),
    /// The request was not sent or not taken, for another reason.
    Undelivered(String),
    /// The request may have arrived.
    Lost(String),
}

/// The transport of instances that share a process.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct MemoryTransport(Mutex<BTreeMap<String, Weak<Listener>>>);

struct Listener {
    dispatch: Dispatch,
    alive: watch::Sender<()>,
}

impl Transport for MemoryTransport {
    fn send(
        &self,
        address: &str,
        request: Bytes,
    ) -> BoxStream<'static, Result<Bytes, TransportError>> {
        let Some(listener) = self.0.lock().get(address).and_then(Weak::upgrade) else {
            let error = TransportError::Refused(format!("{address} has stopped"));
            return stream::iter([Err(error)]).boxed();
        };
        let mut alive = listener.alive.subscribe();
        let replies = (listener.dispatch)(request);
        replies.take_until(async move { alive.changed().await }).map(Ok).boxed()
    }

    fn listen(&self, address: &str, dispatch: Dispatch) -> Box<dyn Any + Send + Sync> {
        let listener = Arc::new(Listener { dispatch, alive: watch::Sender::new(()) });
        self.0.lock().insert(address.to_owned(), Arc::downgrade(&listener));
        Box::new(listener)
    }
}
