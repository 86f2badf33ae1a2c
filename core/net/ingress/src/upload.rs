//! The body of a client's request on its way to a pod.
//!
//! Most pods respond only once they have received everything. So the time limit of a response starts again with each
//! part of the body.

use crate::pool::Sent;
use http_body_util::Either;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use quorate_seams::sync::Mutex;
use quorate_seams::{Clock, Monotonic, SharedClock, timeout};
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// A body that records when its last part was sent.
#[derive(Debug)]
pub(crate) struct Upload {
    body: Incoming,
    clock: SharedClock,
    sent: Arc<Mutex<Monotonic>>,
}

impl Upload {
    pub(crate) fn new(body: Incoming, clock: &SharedClock) -> Self {
        Self { body, clock: Arc::clone(clock), sent: Arc::new(Mutex::new(clock.now())) }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        *self.sent.lock() = self.clock.now();
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The time limit of a response.
#[derive(Debug)]
pub(crate) struct Deadline {
    limit: Duration,
    begun: Monotonic,
    /// When the last part of the body was sent, if there is one.
    sent: Option<Arc<Mutex<Monotonic>>>,
}

impl Deadline {
    /// For the response to a request with this body, which is sent now.
    pub(crate) fn new(body: &Sent, clock: &dyn Clock, limit: Duration) -> Self {
        let sent = match body {
            Either::Left(upload) => Some(Arc::clone(&upload.sent)),
            Either::Right(_) => None,
        };
        Self { limit, begun: clock.now(), sent }
    }

    /// When the time is up, unless more of the body is sent until then.
    pub(crate) fn at(&self) -> Monotonic {
        let sent = self.sent.as_ref().map(|it| *it.lock());
        sent.map_or(self.begun, |sent| sent.max(self.begun)) + self.limit
    }

    /// Waits for a response; `None` if the time is up before.
    pub(crate) async fn wait<F: Future>(
        &self,
        clock: &dyn Clock,
        response: F,
    ) -> Option<F::Output> {
        let mut response = pin!(response);
        loop {
            let left = self.at() - clock.now();
            if left.is_zero() {
                return None;
            }
            if let Some(response) = timeout(clock, left, response.as_mut()).await {
                return Some(response);
            }
        }
    }
}
