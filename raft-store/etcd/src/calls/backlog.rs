//! Responses that clients have not read yet: watch streams, and large answers.
//!
//! Invariants: a large answer counts against the budget of readers until it is sent. While the
//! budget is exhausted, a response of which the client takes nothing for a whole [`STALL`] is
//! dropped, so such clients cannot keep others from reading.

use super::body::Polled;
use crate::calls::trailers;
use bytes::{Buf, Bytes};
use hyper::body::{Body as HttpBody, Frame};
use prost::Message;
use quorate_member::{Charge, ReadBudget};
use quorate_seams::Clock;
use quorate_seams::sync::Mutex;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};
use tonic::body::Body;
use tonic::{Response, Status};

const STALL: Duration = Duration::from_secs(5);
/// Longer data goes to the connection in copies of this size, because what it has cannot be taken
/// back.
const PIECE_BYTES: usize = 256 * 1024;

/// The responses of one server.
#[derive(Debug)]
pub(crate) struct Backlog {
    budget: ReadBudget,
    responses: Mutex<Vec<Weak<Slot>>>,
}

/// Empty once the response was dropped.
type Slot = Mutex<Option<Unsent>>;

#[derive(Debug)]
struct Unsent {
    body: Body,
    /// Bytes that `body` is about to encode.
    unencoded: usize,
    /// Sent before more of `body`.
    rest: Bytes,
    waits: Waits,
    _charge: Option<Arc<Charge>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Waits {
    ForServer,
    ForClient,
    /// And did so at the last check.
    StillForClient,
}

/// The extension of a response whose body belongs in the backlog.
#[derive(Clone, Debug)]
pub(crate) struct Large {
    backlog: Arc<Backlog>,
    bytes: usize,
    charge: Arc<Charge>,
}

impl Large {
    pub(crate) fn body(self, body: Body) -> Body {
        self.backlog.add(body, self.bytes, Some(self.charge))
    }
}

impl Backlog {
    pub(crate) fn new(budget: ReadBudget) -> Arc<Self> {
        Arc::new(Self { budget, responses: Mutex::default() })
    }

    /// The response with a message that may be large.
    pub(crate) fn respond<M: Message>(self: &Arc<Self>, message: M) -> Response<M> {
        let bytes = message.encoded_len();
        let mut response = Response::new(message);
        if bytes > PIECE_BYTES {
            let charge = Arc::new(self.budget.charge(bytes));
            response.extensions_mut().insert(Large { backlog: Arc::clone(self), bytes, charge });
        }
        response
    }

    /// The body of a watch stream, which charges what it holds by itself.
    pub(crate) fn watch(&self, body: Body) -> Body {
        self.add(body, 0, None)
    }

    fn add(&self, body: Body, unencoded: usize, charge: Option<Arc<Charge>>) -> Body {
        let unsent = Unsent {
            body,
            unencoded,
            rest: Bytes::new(),
            waits: Waits::ForClient,
            _charge: charge,
        };
        let slot = Arc::new(Mutex::new(Some(unsent)));
        self.responses.lock().push(Arc::downgrade(&slot));
        Body::new(Sending(Some(slot)))
    }

    /// Drops stalled responses as long as this is polled.
    pub(crate) async fn run(&self, clock: &dyn Clock) {
        loop {
            clock.sleep(STALL).await;
            self.check();
        }
    }

    fn check(&self) {
        let (is_exhausted, mut stalled) = (self.budget.is_exhausted(), Vec::new());
        self.responses.lock().retain(|slot| {
            let Some(slot) = slot.upgrade() else { return false };
            // If it is locked, it is being sent.
            if let Some(mut slot) = slot.try_lock() {
                stalled
                    .extend(slot.take_if(|it| is_exhausted && it.waits == Waits::StillForClient));
                if let Some(unsent) = slot.as_mut().filter(|it| it.waits == Waits::ForClient) {
                    unsent.waits = Waits::StillForClient;
                }
            }
            true
        });
        if !stalled.is_empty() {
            let count = stalled.len();
            tracing::warn!(
                count,
                "short of memory for reads: dropping responses that clients do not read"
            );
        }
    }
}

/// `None` after the status of a dropped response.
struct Sending(Option<Arc<Slot>>);

impl HttpBody for Sending {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        let Some(slot) = &self.0 else { return Poll::Ready(None) };
        if let Some(unsent) = &mut *slot.lock() {
            let polled = unsent.poll(cx);
            unsent.waits = if polled.is_ready() { Waits::ForClient } else { Waits::ForServer };
            return polled;
        }
        self.0 = None;
        Poll::Ready(Some(trailers(&Status::unavailable(
            "the response was dropped because the client did not read it",
        ))))
    }
}

impl Unsent {
    fn poll(&mut self, cx: &mut Context<'_>) -> Polled {
        if self.rest.is_empty() {
            self.rest = Bytes::new();
            let bytes = std::mem::take(&mut self.unencoded);
            let frame = ready!(encode(bytes, || Pin::new(&mut self.body).poll_frame(cx)));
            match frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref()) {
                Some(data) if data.len() > PIECE_BYTES => self.rest = data.clone(),
                _ => return Poll::Ready(frame),
            }
        }
        let piece = Bytes::copy_from_slice(&self.rest[..self.rest.len().min(PIECE_BYTES)]);
        self.rest.advance(piece.len());
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }
}

/// Encodes a message. If it is large, another thread takes over the other tasks of this one, among
/// which may be Raft's.
pub(crate) fn encode<T>(bytes: usize, encode: impl FnOnce() -> T) -> T {
    let has_threads = |runtime: Handle| runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
    if bytes > 2 * ReadBudget::SMALL_BYTES && Handle::try_current().is_ok_and(has_threads) {
        return tokio::task::block_in_place(encode);
    }
    encode()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use http_body_util::{BodyExt, Full, StreamBody};

    #[test]
    fn only_unread_responses_are_dropped_and_only_when_memory_is_short() {
        let budget = ReadBudget::default();
        let backlog = Backlog::new(budget.clone());
        let large = || {
            let body = Body::new(Full::new(Bytes::from(vec![0; 8 * PIECE_BYTES])));
            backlog.add(body, 0, Some(Arc::new(budget.charge(usize::MAX))))
        };
        let next = |body: &mut Body| Some(body.frame().now_or_never()?.unwrap().unwrap().is_data());
        let quiet = futures::stream::pending::<Result<Frame<Bytes>, Status>>();
        let (mut quiet, mut slow) = (backlog.watch(Body::new(StreamBody::new(quiet))), large());
        assert_eq!(next(&mut quiet), None);
        backlog.check();
        backlog.check();
        let mut stalled = large();
        for _ in 0..2 {
            assert!(budget.is_exhausted());
            assert_eq!(next(&mut slow), Some(true));
            backlog.check();
        }
        assert!(!budget.is_exhausted());
        assert_eq!(
            [&mut quiet, &mut slow, &mut stalled].map(next),
            [None, Some(true), Some(false)]
        );
    }
}
