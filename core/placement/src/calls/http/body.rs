//! The body of any request or response.

use crate::TaskError;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use quorate_coordination::unstable::TaskFence;
use std::pin::Pin;
use std::task::{Context, Poll};

/// The body of the requests that an [`OwnerService`](super::OwnerService) passes on, and of its responses.
#[derive(Debug, Default)]
pub struct Body(UnsyncBoxBody<Bytes, TaskError>, Option<TaskFence>);

impl Body {
    pub(super) fn new<B>(body: B) -> Self
    where
        B: http_body::Body<Data = Bytes, Error: Into<TaskError>> + Send + 'static,
    {
        Self(body.map_err(Into::into).boxed_unsync(), None)
    }

    /// The body of an owner's response, whose writes are fenced like those of its handler.
    pub(super) fn carrying(self, fence: TaskFence) -> Self {
        Self(self.0, Some(fence))
    }
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = TaskError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, TaskError>>> {
        let Self(body, fence) = &mut *self;
        match fence.clone() {
            Some(fence) => fence.during(|| Pin::new(body).poll_frame(cx)),
            None => Pin::new(body).poll_frame(cx),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}
