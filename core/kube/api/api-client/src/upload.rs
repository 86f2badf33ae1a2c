//! The body of a request, which reports its progress: a large one must not run into the time limit on a slow link.

use bytes::Bytes;
use futures::future::{Either, select};
use hyper::body::{Body, Frame, SizeHint};
use quorate_seams::{Clock, timeout};
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::Notify;

/// The size of a frame in HTTP/2.
const PIECE_BYTES: usize = 16 << 10;

#[derive(Clone, Debug)]
pub(crate) struct Upload {
    rest: Bytes,
    progress: Arc<Notify>,
}

impl Upload {
    pub(crate) fn new(body: Bytes) -> Self {
        Self { rest: body, progress: Arc::default() }
    }

    /// Waits for the response to a clone of this body; `None` if none of it has been taken within the limit.
    pub(crate) async fn response<F: Future>(
        &self,
        clock: &dyn Clock,
        limit: Duration,
        response: F,
    ) -> Option<F::Output> {
        let mut response = pin!(response);
        loop {
            let progress = pin!(self.progress.notified());
            if let Either::Left((response, _)) =
                timeout(clock, limit, select(&mut response, progress)).await?
            {
                return Some(response);
            }
        }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let length = self.rest.len().min(PIECE_BYTES);
        if length == PIECE_BYTES {
            self.progress.notify_one();
        }
        Poll::Ready((length > 0).then(|| Ok(Frame::data(self.rest.split_to(length)))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.rest.len() as u64)
    }
}
