//! The side of the instance that a client has reached: passes a request to the owner.

use super::head::{self, RequestHead};
use super::pieces::{self, Splitter};
use super::{Body, grpc, tunnel};
use crate::CallError;
use crate::calls::route::{Peer, Target};
use crate::calls::wire::{self, Fields, Kind, Reply, Request, Writer};
use crate::signal::Signal;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt};
use http::Response;
use http_body::Body as _;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use quorate_seams::{Task, entropy, spawn, spawn_detached, timeout};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::oneshot;

/// A body up to this size, if it states that, is sent with the head of its request.
const INLINE_BYTES: u64 = 64 << 10;
/// How long the head waits for such a body. A client may hold it back until it has a response.
const INLINE_WAIT: Duration = Duration::from_millis(20);

/// A shorter wait for the owner is not deducted from the timeout of a gRPC call.
const NEGLIGIBLE_WAIT: Duration = Duration::from_millis(1);

type Items = BoxStream<'static, Result<Bytes, CallError>>;

/// `limit` is for finding the owner.
pub(super) async fn forward(
    target: &Target,
    name: &'static str,
    limit: Duration,
    mut head: RequestHead,
    body: Body,
    upgrade: Option<OnUpgrade>,
) -> Result<Response<Body>, CallError> {
    let arrived = target.instance().clock().now();
    target.instance().endpoint.pace().await;
    let is_small = body.size_hint().upper().is_some_and(|bytes| bytes <= INLINE_BYTES);
    let mut splitter = Splitter::new(body);
    let mut inline = Writer::default();
    if is_small {
        timeout(target.instance().clock(), INLINE_WAIT, splitter.write_all(&mut inline)).await;
    }
    splitter.write_ready(&mut inline);
    // The uploads carry either the rest of the body or the upgraded connection.
    let upgrade = if splitter.has_ended() { upgrade } else { None };
    head.can_upgrade = upgrade.is_some();
    let encode = |head: &RequestHead| {
        let mut first = Writer::default();
        head.write(&mut first);
        first.0.extend_from_slice(&inline.0);
        first.finish()
    };

    let id = entropy();
    let request = Request { id, ..target.request(Kind::Http, name, encode(&head)) };
    let timeout = grpc::Timeout::of(&head.parts.headers);
    let deduct_wait = |request: &mut Request| {
        let waited = target.instance().clock().now() - arrived;
        if let Some(timeout) = timeout
            && waited >= NEGLIGIBLE_WAIT
        {
            timeout.write_rest(waited, &mut head.parts.headers);
            request.body = encode(&head);
        }
    };
    let exchange = target.exchange_with(request, limit, deduct_wait).await?;
    let uploads = Uploads { peer: exchange.peer.clone(), id };
    let dismissal = dismiss_at_stop(
        target.instance().endpoint.relays.is_closing.clone(),
        exchange.peer.clone(),
        id,
    );
    let mut items = beside(exchange.into_items()?, dismissal);
    if splitter.has_ended() {
        let (parts, first) = receive_head(&mut items).await?;
        let body = pieces::join(first, items.err_into().boxed());
        if let Some(upgrade) = upgrade
            && tunnel::is_upgrade(&head.parts.method, parts.status)
        {
            // The connection outlives the response, as it does in the server's own handlers.
            let straggler = target.instance().endpoint.relays.straggler();
            drop(spawn_detached(relay(upgrade, body, uploads).map(|()| drop(straggler))));
            return Ok(Response::from_parts(parts, Body::default()));
        }
        let body = grpc::end_with_status(&parts.headers, body);
        return Ok(Response::from_parts(parts, body));
    }

    let (fail, failure) = oneshot::channel();
    let uploading = spawn(async move {
        if let Err(error) = uploads.send(splitter).await {
            drop(fail.send(error));
        }
    });
    let failure = futures::stream::once(failure).filter_map(async |error| Some(Err(error.ok()?)));
    let mut items = futures::stream::select(items, failure).boxed();
    let (parts, first) = receive_head(&mut items).await?;
    let mut rest = Uploading(Some((items, uploading)));
    let rest = futures::stream::poll_fn(move |cx| rest.poll_next(cx)).err_into();
    let body = grpc::end_with_status(&parts.headers, pieces::join(first, rest.boxed()));
    Ok(Response::from_parts(parts, body))
}

/// The rest of a response, and the upload of its request. If the response ends first, the exchange stays open until the
/// upload has ended too.
struct Uploading(Option<(Items, Task<()>)>);

impl Uploading {
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, CallError>>> {
        self.0.as_mut().map_or(Poll::Ready(None), |(items, _)| items.poll_next_unpin(cx))
    }
}

impl Drop for Uploading {
    fn drop(&mut self) {
        if let Some((items, upload)) = self.0.take().filter(|(_, upload)| !upload.is_finished()) {
            drop(spawn_detached(upload.join().map(|_| drop(items))));
        }
    }
}

/// Otherwise a stream without an end would hold up the stop of this instance's server.
async fn dismiss_at_stop(is_closing: Arc<Signal<bool>>, owner: Peer, id: u64) {
    is_closing.until(|is_closing| *is_closing).await;
    owner.next(&mut owner.send(&Request::control(Kind::Dismiss, id, Bytes::new()))).await;
}

/// Runs `work` while `items` are awaited.
fn beside(items: Items, work: impl Future<Output = ()> + Send + 'static) -> Items {
    items.take_until(work.then(|()| std::future::pending::<()>())).boxed()
}

async fn receive_head(items: &mut Items) -> Result<(http::response::Parts, Fields), CallError> {
    let mut fields = Fields(items.next().await.ok_or_else(wire::unexpected)??);
    Ok((head::read_response(&mut fields).ok_or_else(wire::unexpected)?, fields))
}

/// Connects a client's upgraded connection with the owner, until that closes it.
async fn relay(upgrade: OnUpgrade, from_owner: Body, uploads: Uploads) {
    let Ok(connection) = upgrade.await else { return };
    let (reader, writer) = tokio::io::split(TokioIo::new(connection));
    tokio::select! {
        biased;
        () = tunnel::write(from_owner, writer) => {}
        Err(_) = uploads.send(Splitter::new(tunnel::read(reader))) => {}
    }
}

/// The way to the handler of a request that the owner has accepted.
struct Uploads {
    peer: Peer,
    id: u64,
}

impl Uploads {
    /// Sends one message at a time. It is no failure if the handler does not read them all.
    async fn send(&self, mut splitter: Splitter) -> Result<(), CallError> {
        while let Some(message) = splitter.next().await {
            let mut replies = self.peer.send(&Request::control(Kind::Upload, self.id, message));
            match self.peer.next(&mut replies).await {
                Reply::Accepted => {}
                Reply::Failed(error) => {
                    let lost = CallError::begun(crate::CallErrorKind::Lost, error.to_string());
                    return Err(self.peer.blame(lost));
                }
                Reply::Done(_) | Reply::Item(_) => break,
            }
        }
        Ok(())
    }
}
