//! The body of a client's request on its way to a pod.
//!
//! With HTTP/2, a pod may refuse a request when a part of its body has been sent. So the beginning is kept until the
//! response begins, to be sent again.

use crate::upload_budget::UploadPermit;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use quorate_http::{Http2Limits, NonEmptyFrames};
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

/// The most bytes that are kept.
const MAX_REPLAYED_BYTES: usize = 256 << 10;

/// A body for several attempts.
#[derive(Debug)]
pub(crate) struct Upload(Arc<Mutex<State>>);

/// The body of one attempt. It fails once there is a later one.
#[derive(Debug)]
pub(crate) struct Attempt {
    state: Arc<Mutex<State>>,
    number: usize,
    /// What earlier attempts have read, until it is sent.
    replayed: Bytes,
}

#[derive(Debug)]
struct State {
    body: NonEmptyFrames<Incoming>,
    clock: SharedClock,
    last_read: Monotonic,
    length: u64,
    max_length: u64,
    is_complete: bool,
    /// All that was read; `None` if that is no longer known.
    kept: Option<Vec<u8>>,
    max_kept: usize,
    attempts: usize,
    /// `None` if the client has no other request on its connection, as with HTTP/1.
    permit: Option<UploadPermit>,
    /// Whether all that has arrived is read, and the reader waits for more.
    is_drained: bool,
    is_over_budget: bool,
}

impl Upload {
    /// `http2` is the protocol of the pod. Returns `None` if the budget has no room for the body.
    pub(crate) fn new(
        body: Incoming,
        clock: &SharedClock,
        max_length: u64,
        http2: bool,
        permit: Option<UploadPermit>,
    ) -> Option<Self> {
        let mut state = State {
            body: NonEmptyFrames::new(body),
            clock: Arc::clone(clock),
            last_read: clock.now(),
            length: 0,
            max_length,
            is_complete: false,
            kept: Some(Vec::new()),
            max_kept: if http2 { MAX_REPLAYED_BYTES } else { 0 },
            attempts: 0,
            permit,
            is_drained: false,
            is_over_budget: false,
        };
        state.charge();
        if state.is_over_budget {
            return None;
        }
        Some(Self(Arc::new(Mutex::new(state))))
    }

    /// The body from its beginning, if that is still known.
    pub(crate) fn attempt(&self) -> Option<Attempt> {
        let mut state = self.0.lock();
        let replayed = Bytes::copy_from_slice(state.kept.as_ref()?);
        state.attempts += 1;
        Some(Attempt { state: Arc::clone(&self.0), number: state.attempts, replayed })
    }

    /// There will be no further attempt.
    pub(crate) fn commit(&self) {
        let mut state = self.0.lock();
        state.kept = None;
        state.charge();
    }

    pub(crate) fn last_read(&self) -> Monotonic {
        self.0.lock().last_read
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.0.lock().is_complete
    }

    pub(crate) fn is_too_large(&self) -> bool {
        let state = self.0.lock();
        state.length > state.max_length
    }

    pub(crate) fn is_over_budget(&self) -> bool {
        self.0.lock().is_over_budget
    }
}

impl State {
    /// Counts what the body may hold until it is read again. A stream that waits for its client has no unread bytes, so
    /// idle streams of gRPC cost nothing.
    fn charge(&mut self) {
        let Some(permit) = &mut self.permit else { return };
        let window = u64::from(Http2Limits::WORKLOAD_SERVER.stream_window);
        let unread = if self.is_drained || self.is_complete {
            0
        } else {
            self.body.size_hint().exact().unwrap_or(window).min(window)
        };
        // A connection with HTTP/1 keeps nothing for another attempt, but buffers what its pod has not taken.
        let read = if self.max_kept == 0 {
            self.length.min(window)
        } else {
            self.kept.as_ref().map_or(0, Vec::len) as u64
        };
        self.is_over_budget |= !permit.resize(unread + read);
    }

    fn record(&mut self, frame: Frame<Bytes>) -> io::Result<Frame<Bytes>> {
        self.is_complete = frame.is_trailers() || self.body.is_end_stream();
        self.length += frame.data_ref().map_or(0, Bytes::len) as u64;
        match (&mut self.kept, frame.data_ref()) {
            (Some(kept), Some(data)) if kept.len() + data.len() <= self.max_kept => {
                kept.extend_from_slice(data);
            }
            _ => self.kept = None,
        }
        if self.length > self.max_length {
            return Err(io::Error::other("the request body is too large"));
        }
        self.charge();
        if self.is_over_budget {
            return Err(io::Error::other("too many request bodies wait for pods"));
        }
        Ok(frame)
    }
}

impl Body for Attempt {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if !self.replayed.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(std::mem::take(&mut self.replayed)))));
        }
        let mut state = self.state.lock();
        if state.attempts != self.number {
            return Poll::Ready(Some(Err(io::Error::other("the request was sent again"))));
        }
        let polled = Pin::new(&mut state.body).poll_frame(cx);
        state.is_drained = polled.is_pending();
        let Poll::Ready(frame) = polled else {
            state.charge();
            return Poll::Pending;
        };
        state.last_read = state.clock.now();
        let frame = frame.map(|frame| state.record(frame.map_err(io::Error::other)?));
        match &frame {
            Some(Ok(_)) => {}
            Some(Err(_)) => state.kept = None,
            None => {
                state.is_complete = true;
                state.charge();
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.replayed.is_empty() && self.state.lock().is_complete
    }

    fn size_hint(&self) -> SizeHint {
        let unread = self.state.lock().body.size_hint().exact();
        unread
            .map(|unread| SizeHint::with_exact(unread + self.replayed.len() as u64))
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::upload_budget::UploadBudget;
    use futures::FutureExt;
    use http_body_util::{BodyExt, Full};
    use hyper::Request;
    use quorate_http::Connection;
    use quorate_seams::SystemClock;
    use quorate_test_support::soon;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    /// The other end of a body.
    struct Peer {
        stream: DuplexStream,
        _connection: Connection<Full<Bytes>>,
    }

    /// Begins an upload whose length this header gives. Only a connection can make an `Incoming`.
    async fn begin(budget: &Arc<UploadBudget>, header: &str) -> (Option<Upload>, Peer) {
        let (near, mut stream) = duplex(1024);
        let mut connection = Connection::<Full<Bytes>>::http1(near).await.unwrap();
        let head = format!("HTTP/1.1 200 OK\r\n{header}\r\n\r\n");
        let respond = async {
            stream.read_u8().await.unwrap();
            stream.write_all(head.as_bytes()).await.unwrap();
        };
        let (response, ()) = tokio::join!(connection.send(Request::new(Full::default())), respond);
        let body = response.unwrap().into_body();
        let permit = budget.permit([192, 0, 2, 1].into());
        let upload = Upload::new(body, &SystemClock::shared(), u64::MAX, true, Some(permit));
        (upload, Peer { stream, _connection: connection })
    }

    #[tokio::test]
    async fn a_body_counts_while_it_waits_for_its_pod_and_not_for_its_client() {
        const STREAM: &str = "transfer-encoding: chunked";
        let window = u64::from(Http2Limits::WORKLOAD_SERVER.stream_window);
        // A client has room for one window and a half.
        let budget = UploadBudget::new(3 * window);
        let (first, mut peer) = begin(&budget, STREAM).await;
        let first = first.unwrap();
        assert!(begin(&budget, STREAM).await.0.is_none());
        assert!(begin(&budget, "content-length: 1000").await.0.is_some());

        let mut attempt = first.attempt().unwrap();
        assert!(attempt.frame().now_or_never().is_none());
        let (second, _peer) = begin(&budget, STREAM).await;
        assert!(second.is_some());

        peer.stream.write_all(b"1\r\nx\r\n").await.unwrap();
        assert!(soon(attempt.frame()).await.unwrap().is_err());
        assert!(first.is_over_budget());
    }
}
