//! A watch at one voter. It has no task and no queue, so a slow reader slows only its own call.

use super::link::Link;
use super::voters::{Repeat, Route};
use super::wire::{Answer, Call, Watch};
use crate::remote::Replies;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use quorate_store::{Error, ProgressRequester, WatchBatch, WatchRequest, WatchStream};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, watch};

pub(super) async fn open(
    link: Arc<Link>,
    request: WatchRequest,
    permit: OwnedSemaphorePermit,
) -> Result<WatchStream, Error> {
    let requests = request.progress_requester.as_ref().map(ProgressRequester::listen);
    let route = link.route_watch()?;
    let id = link.seams.random.next_u64();
    let replies = accepted(&link, &route, Call::Watch(Watch::new(id, &request)?)).await?;
    let forwarding =
        forward_progress_requests(Arc::clone(&link), route.clone(), id, requests).boxed();
    let watch = RemoteWatch { link, route, replies, forwarding, _permit: permit };
    let fragment = request.fragment;
    let fragments = stream::try_unfold(watch, move |mut watch| async move {
        let fragments = watch.next().await?.fragments(fragment);
        Ok::<_, Error>(Some((stream::iter(fragments).map(Ok), watch)))
    });
    Ok(fragments.try_flatten().boxed())
}

struct RemoteWatch {
    link: Arc<Link>,
    route: Route,
    replies: Replies,
    forwarding: BoxFuture<'static, Error>,
    _permit: OwnedSemaphorePermit,
}

impl RemoteWatch {
    async fn next(&mut self) -> Result<WatchBatch, Error> {
        tokio::select! {
            biased;
            error = &mut self.forwarding => Err(error),
            answer = self.link.receive(&self.route, &mut self.replies, Repeat::Safe) => match answer? {
                Answer::Batch(batch) => Ok(batch.into()),
                other => Err(other.into_error()),
            },
        }
    }
}

/// Completes only if a request cannot be passed on.
async fn forward_progress_requests(
    link: Arc<Link>,
    route: Route,
    id: u64,
    requests: Option<watch::Receiver<u64>>,
) -> Error {
    if let Some(mut requests) = requests {
        while requests.changed().await.is_ok() {
            if let Err(error) = accepted(&link, &route, Call::Progress(id)).await {
                return error;
            }
        }
    }
    std::future::pending().await
}

async fn accepted(link: &Link, route: &Route, call: Call) -> Result<Replies, Error> {
    match link.call(route, call, Repeat::Safe).await? {
        (Answer::Accepted(()), replies) => Ok(replies),
        (other, _) => Err(other.into_error()),
    }
}
