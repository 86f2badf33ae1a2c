//! The two ends of a stream.

use super::wire::{self, Reply};
use super::{CallError, CallErrorKind};
use bytes::Bytes;
use futures::stream::{BoxStream, Stream, StreamExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::sync::mpsc;

/// Sends the replies of a stream.
pub struct Responder<A> {
    replies: mpsc::Sender<Reply>,
    reply_type: PhantomData<fn(A)>,
}

impl<A> Responder<A> {
    pub(super) fn new(replies: mpsc::Sender<Reply>) -> Self {
        Self { replies, reply_type: PhantomData }
    }
}

impl<A: Serialize + DeserializeOwned> Responder<A> {
    /// Sends a reply. It waits while the caller is not reading and the buffers between them are full.
    ///
    /// # Errors
    /// The reply is too large or cannot be encoded, or the stream has ended.
    pub async fn send(&self, reply: A) -> Result<(), CallError> {
        let reply = Reply::Item(wire::encode_answer(&reply)?);
        let sent = self.replies.send(reply).await;
        sent.map_err(|_| CallError::begun(CallErrorKind::Lost, "the stream has ended"))
    }
}

impl<A> fmt::Debug for Responder<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responder").finish_non_exhaustive()
    }
}

/// The replies of a stream, in order. They end when the handler has returned, or after one error, such as
/// [`CallErrorKind::Moved`]. Dropping them cancels the handler.
#[must_use = "the handler is cancelled when this is dropped"]
pub struct Replies<A> {
    /// `None` after an error.
    items: Option<BoxStream<'static, Result<Bytes, CallError>>>,
    reply_type: PhantomData<fn() -> A>,
}

impl<A: DeserializeOwned> Replies<A> {
    pub(super) fn new(items: BoxStream<'static, Result<Bytes, CallError>>) -> Self {
        Self { items: Some(items), reply_type: PhantomData }
    }

    /// The next reply. It is safe to cancel.
    pub async fn next(&mut self) -> Option<Result<A, CallError>> {
        StreamExt::next(self).await
    }
}

impl<A: DeserializeOwned> Stream for Replies<A> {
    type Item = Result<A, CallError>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        let Some(items) = &mut this.items else { return Poll::Ready(None) };
        let reply = ready!(items.poll_next_unpin(cx)).map(|item| wire::decode_answer(&item?));
        if !matches!(reply, Some(Ok(_))) {
            this.items = None;
        }
        Poll::Ready(reply)
    }
}

impl<A> fmt::Debug for Replies<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replies").finish_non_exhaustive()
    }
}
