//! HTTP bodies that count the messages in them.

use super::call_metrics::CallMetrics;
use super::entry::Entry;
use super::frames::Frames;
use super::rules::LeaderRequirement;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::http::HeaderMap;
use tonic::{Code, Status};

pub(super) type Polled = Poll<Option<Result<Frame<Bytes>, Status>>>;

/// The trailers of a failed stream.
pub(crate) fn trailers(status: &Status) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers)?;
    Ok(Frame::trailers(trailers))
}

/// The body of a request.
#[derive(Debug)]
pub(crate) struct RequestBody {
    inner: Body,
    counted: Option<(Arc<CallMetrics>, usize)>,
    frames: Frames,
}

impl RequestBody {
    pub(super) fn unknown(inner: Body) -> Self {
        Self { inner, counted: None, frames: Frames::default() }
    }

    pub(super) fn counted(inner: Body, call_metrics: Arc<CallMetrics>, method: usize) -> Self {
        Self { inner, counted: Some((call_metrics, method)), frames: Frames::default() }
    }
}

impl HttpBody for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        let polled = Pin::new(&mut self.inner).poll_frame(cx);
        let Self { counted, frames, .. } = &mut *self;
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let (Some(data), Some((call_metrics, method))) = (frame.data_ref(), counted)
        {
            let found = frames.pass(data);
            call_metrics.method(*method).received.fetch_add(found.messages, Ordering::Relaxed);
            call_metrics.received_bytes.fetch_add(found.bytes, Ordering::Relaxed);
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

/// The body of a response.
#[derive(Debug, Default)]
pub(crate) struct ResponseBody {
    inner: Body,
    /// The record of the call, until it has ended.
    entry: Option<Entry>,
    leader_requirement: Option<LeaderRequirement>,
    frames: Frames,
    over: bool,
}

impl ResponseBody {
    pub(super) fn unknown(inner: Body) -> Self {
        Self { inner, ..Self::default() }
    }

    pub(super) fn counted(
        inner: Body,
        entry: Entry,
        leader_requirement: Option<LeaderRequirement>,
    ) -> Self {
        Self { inner, entry: Some(entry), leader_requirement, ..Self::default() }
    }

    /// Ends the stream with this status.
    fn cut(&mut self, status: &Status) -> Polled {
        self.over = true;
        self.inner = Body::empty();
        self.end(status.code());
        Poll::Ready(Some(trailers(status)))
    }

    fn end(&mut self, code: Code) {
        if let Some(entry) = self.entry.take() {
            entry.end(code);
        }
    }

    fn count(&mut self, polled: &Polled) {
        match polled {
            Poll::Pending => {}
            Poll::Ready(Some(Ok(frame))) => {
                if let (Some(data), Some(entry)) = (frame.data_ref(), &self.entry) {
                    let found = self.frames.pass(data);
                    entry.sent(found.messages, found.bytes);
                }
                if let Some(trailers) = frame.trailers_ref()
                    && let Some(entry) = self.entry.take()
                {
                    let status = Status::from_header_map(trailers);
                    entry.end(status.map_or(Code::Ok, |status| status.code()));
                }
            }
            Poll::Ready(Some(Err(status))) => self.end(status.code()),
            Poll::Ready(None) => self.end(Code::Ok),
        }
    }
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        if self.over {
            return Poll::Ready(None);
        }
        if self.frames.is_between_messages()
            && let Some(leader_requirement) = &mut self.leader_requirement
            && let Poll::Ready(status) = leader_requirement.poll(cx)
        {
            return self.cut(&status);
        }
        let polled = Pin::new(&mut self.inner).poll_frame(cx);
        self.count(&polled);
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.over || (self.leader_requirement.is_none() && self.inner.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        if self.leader_requirement.is_some() { SizeHint::default() } else { self.inner.size_hint() }
    }
}
