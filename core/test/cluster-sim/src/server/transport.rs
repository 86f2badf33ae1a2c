//! Raft's messages on the simulated network. As with gRPC, a member refuses those for another member or cluster.

use super::host_at;
use crate::cluster::Cluster;
use bytes::Bytes;
use futures::channel::{mpsc, oneshot};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, future};
use quorate_macros::async_impl;
use quorate_raft::{CallError, Inbound, Method, Peer, Transport};
use quorate_seams::{Host, spawn, timeout};
use quorate_sim_hosts::Flow;
use quorate_types::{ClusterId, MemberId};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How long it takes to notice that a connection cannot be made, or is broken.
const KEEP_ALIVE: Duration = Duration::from_millis(500);
/// How many messages of a stream may be on their way.
const WINDOW: usize = 64;

/// The member that listens on a host.
pub(super) struct Listener {
    pub(super) ids: (ClusterId, MemberId),
    pub(super) inbound: Weak<dyn Inbound>,
}

/// The transport of one member.
#[derive(Debug)]
pub(super) struct PeerTransport {
    pub(super) cluster: Arc<Cluster>,
    pub(super) host: Host,
    pub(super) id: ClusterId,
}

fn lost(to: &Peer, reason: impl ToString) -> CallError {
    CallError::Lost { peer: to.to_string(), reason: reason.to_string() }
}

impl PeerTransport {
    /// Runs `serve` on the host of a member, and returns its result.
    async fn exchange<F: Future<Output = Result<Bytes, String>> + Send + 'static>(
        &self,
        to: &Peer,
        bytes: usize,
        serve: impl FnOnce(Arc<dyn Inbound>) -> F + Send + 'static,
    ) -> Result<Bytes, CallError> {
        let (host, (sender, reply)) = (host_at(&to.addr), oneshot::channel());
        self.carry(to, self.flow(to), bytes).await?;
        let inbound = self.accept(to, host)?;
        drop(self.cluster.control.spawn_on(host, async move {
            // The caller may have given up.
            let _ = sender.send(serve(inbound).await);
        }));
        let reply = reply.await.map_err(|error| lost(to, error))?;
        self.carry(to, self.flow(to).back(), reply.as_ref().map_or(0, Bytes::len)).await?;
        reply.map_err(|reason| lost(to, reason))
    }

    fn flow(&self, to: &Peer) -> Flow {
        Flow::new(self.host, host_at(&to.addr), Some(to.lane))
    }

    async fn carry(&self, peer: &Peer, flow: Flow, bytes: usize) -> Result<(), CallError> {
        if carry(&self.cluster, flow, bytes).await { Ok(()) } else { Err(lost(peer, "timed out")) }
    }

    fn accept(&self, to: &Peer, host: Host) -> Result<Arc<dyn Inbound>, CallError> {
        let mut state = self.cluster.state();
        let server = state.server(host);
        server.called_by = Some(self.host);
        match server.listener.as_ref().and_then(|it| Some((it.ids, it.inbound.upgrade()?))) {
            Some((ids, inbound)) if ids == (self.id, to.id) => Ok(inbound),
            Some(_) => {
                Err(CallError::Refused { peer: to.to_string(), reason: "another member".into() })
            }
            None => Err(CallError::NotSent {
                peer: to.to_string(),
                reason: "connection refused".into(),
            }),
        }
    }
}

async fn carry(cluster: &Cluster, flow: Flow, bytes: usize) -> bool {
    let has_arrived = cluster.carry(flow, bytes).await;
    if !has_arrived {
        cluster.clock.sleep(KEEP_ALIVE).await;
    }
    has_arrived
}

/// One direction of a connection: the sender's work, and what arrives. The last item is an error if the link is cut or
/// the sender is gone.
fn pipe(
    cluster: Arc<Cluster>,
    flow: Flow,
    items: BoxStream<'static, Result<Bytes, String>>,
) -> (impl Future<Output = ()> + Send, BoxStream<'static, Result<Bytes, String>>) {
    let (sender, arrived) = mpsc::unbounded();
    let travel = move |item: Option<Result<Bytes, String>>| {
        let (cluster, bytes) =
            (cluster.clone(), item.iter().flatten().map(Bytes::len).sum::<usize>());
        async move { (carry(&cluster, flow, bytes).await, item) }
    };
    let mut items =
        items.map(Some).chain(stream::iter([None])).map(travel).buffered(WINDOW).boxed();
    let send = async move {
        while let Some((has_arrived, item)) = items.next().await {
            if !has_arrived || sender.unbounded_send(item).is_err() {
                return;
            }
        }
    };
    let arrived = arrived.chain(stream::iter([Some(Err("connection reset".to_owned()))]));
    (send, arrived.scan((), |(), item| future::ready(item)).boxed())
}

#[async_impl]
impl Transport for PeerTransport {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let exchange = self.exchange(to, body.len(), move |inbound| async move {
            inbound.call(method, body).await
        });
        timeout(&*self.cluster.clock, limit, exchange)
            .await
            .unwrap_or_else(|| Err(lost(to, "timed out")))
    }

    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        let (cluster, host) = (&self.cluster, host_at(&to.addr));
        self.carry(to, self.flow(to), 0).await?;
        let inbound = self.accept(to, host)?;
        let (send, arrived) = pipe(cluster.clone(), self.flow(to), requests.map(Ok).boxed());
        let arrived = arrived.filter_map(|request| future::ready(request.ok())).boxed();
        let served = stream::once(future::lazy(move |_| inbound.append(arrived))).flatten().boxed();
        let (reply, replies) = pipe(cluster.clone(), self.flow(to).back(), served);
        drop(cluster.control.spawn_on(host, reply));
        let (sending, to) = (spawn(send), to.clone());
        let replies = replies.map(move |reply| {
            let _while_read = &sending;
            reply.map_err(|reason| lost(&to, reason))
        });
        Ok(replies.boxed())
    }

    async fn snapshot(
        &self,
        to: &Peer,
        frames: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, CallError> {
        let (send, arrived) = pipe(self.cluster.clone(), self.flow(to), frames.map(Ok).boxed());
        let _sending = spawn(send);
        self.exchange(to, 0, move |inbound| async move { inbound.snapshot(arrived).await }).await
    }
}
