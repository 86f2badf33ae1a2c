//! The owner's side: gives a request to the service behind the layer.

use super::head::{self, RequestHead};
use super::layer::{Carriers, Inner};
use super::pieces::{self, Messages, Splitter};
use super::{Body, tunnel};
use crate::calls::admission::Admission;
use crate::calls::methods::Pipes;
use crate::calls::wire::{self, Fields, Reply, Writer};
use crate::{CallError, CallErrorKind, Owned};
use bytes::Bytes;
use futures::TryFutureExt;
use futures::stream::{self, StreamExt};
use http::{Extensions, Request, Response};
use hyper::upgrade::OnUpgrade;
use tokio::sync::mpsc;

/// A service, with what it needs to get the same request from this instance as from another one.
pub(super) struct Service {
    pub(super) inner: Box<Inner>,
    pub(super) carriers: Carriers,
    /// Adds the [`Owned`] item and its grant.
    pub(super) admit: fn(&Admission, &mut Extensions),
}

pub(super) fn admit<S: Send + Sync + 'static>(admission: &Admission, extensions: &mut Extensions) {
    let owned: Owned<S> = admission.owned();
    extensions.insert(owned.grant().clone());
    extensions.insert(owned);
}

impl Service {
    /// A move waits until the response has its head, and not for its body.
    pub(super) async fn serve(
        &self,
        admission: Admission,
        head: RequestHead,
        body: Body,
        upgrade: Option<OnUpgrade>,
    ) -> Result<Response<Body>, CallError> {
        let RequestHead { mut parts, carried, .. } = head;
        self.carriers.unpack(carried, &mut parts.extensions)?;
        (self.admit)(&admission, &mut parts.extensions);
        if let Some(upgrade) = upgrade {
            parts.extensions.insert(upgrade);
        }
        let respond = || {
            (self.inner)(Request::from_parts(parts, body))
                .map_err(|error| CallError::of_handler(&error))
        };
        let response = admission.run(respond).await?;
        Ok(response.map(|body| body.carrying(admission.task_fence())))
    }

    /// Serves a request from another instance. The first reply begins with the head of the response.
    pub(super) async fn serve_encoded(
        &self,
        mut admission: Admission,
        request: Bytes,
        mut pipes: Pipes,
    ) -> Result<Bytes, CallError> {
        let mut fields = Fields(request);
        let head = RequestHead::read(&mut fields).ok_or_else(|| {
            CallError::refused(CallErrorKind::Invalid, "the request cannot be read")
        })?;
        let method = head.parts.method.clone();
        let mut relayed = pipes.relayed.take().ok_or_else(wire::unexpected)?;
        admission.dismiss_with(relayed.is_dismissed.clone());
        let mut uploads = relayed.uploads.take();
        let mut connection = None;
        let mut upgrade = None;
        if head.can_upgrade {
            let opened = tunnel::open().await;
            let (own, handle) =
                opened.map_err(|it| CallError::refused(CallErrorKind::Failed, it.to_string()))?;
            connection = Some((own, messages(uploads.take())));
            upgrade = Some(handle);
        }
        let body = pieces::join(fields, messages(uploads));
        let replies = pipes.accept().await?;
        let (parts, body) = self.serve(admission, head, body, upgrade).await?.into_parts();
        let mut first = Writer::default();
        head::write_response(&parts, &mut first);
        let Some((connection, uploads)) =
            connection.filter(|_| tunnel::is_upgrade(&method, parts.status))
        else {
            // Until the caller has read a long body and hangs up, its end may be in this process's buffers.
            if send(first, body, &replies).await? > 1 {
                replies.closed().await;
            }
            // The handler may read the request's body after it has responded.
            relayed.upgrade();
            tokio::select! {
                biased;
                () = relayed.upload_ended() => {}
                () = replies.closed() => {}
            }
            return Ok(Bytes::new());
        };
        relayed.upgrade();
        let (reader, writer) = tokio::io::split(connection);
        let inward = async {
            tunnel::write(pieces::join(Fields(Bytes::new()), uploads), writer).await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            sent = send(first, tunnel::read(reader), &replies) => sent.map(|_| Bytes::new()),
            never = inward => never,
        }
    }
}

/// Returns the number of messages.
async fn send(
    mut first: Writer,
    body: Body,
    replies: &mpsc::Sender<Reply>,
) -> Result<usize, CallError> {
    let mut splitter = Splitter::new(body);
    splitter.write_ready(&mut first);
    let mut next = Some(first.finish());
    let mut count = 0;
    while let Some(message) = next {
        count += 1;
        replies.send(Reply::Item(message)).await.map_err(|_| wire::unexpected())?;
        next = splitter.next().await;
    }
    Ok(count)
}

fn messages(uploads: Option<mpsc::Receiver<Bytes>>) -> Messages {
    let next = async |uploads: Option<mpsc::Receiver<Bytes>>| {
        let mut uploads = uploads?;
        Some((Ok(uploads.recv().await?), Some(uploads)))
    };
    stream::unfold(uploads, next).boxed()
}
