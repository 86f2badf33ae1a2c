//! Consensus' transport over the simulated network.

use super::Net;
use super::pipe::{Received, Receiver, Traffic, pipe};
use crate::wan::Flow;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use quorate_macros::async_impl;
use quorate_raft::{CallError, Inbound, Method, Peer, Transport};
use quorate_seams::{Host, SharedClock, spawn, timeout};
use quorate_types::ClusterId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// The transport of one member.
#[derive(Debug)]
pub struct SimTransport {
    /// The network.
    pub net: Arc<Net>,
    /// The member's host.
    pub host: Host,
    /// The member's cluster.
    pub cluster: ClusterId,
    /// The member's clock.
    pub clock: SharedClock,
    /// Finds the host of another member.
    pub route: fn(&Peer) -> Host,
}

fn lost(to: &Peer, reason: impl Into<String>) -> CallError {
    CallError::Lost { peer: to.to_string(), reason: reason.into() }
}

/// Whether the protocol tolerates that this request is served twice.
fn is_idempotent(method: Method) -> bool {
    !matches!(method, Method::Propose)
}

impl SimTransport {
    fn flow(&self, to: &Peer) -> Flow {
        Flow::new(self.host, (self.route)(to), Some(to.lane))
    }

    /// Waits until a message has arrived. If it is lost, the call ends with the caller's timeout.
    async fn deliver(&self, flow: Flow, bytes: usize) {
        if !self.net.carry(flow, bytes).await {
            std::future::pending::<()>().await;
        }
    }

    /// The service of a member.
    fn accept(&self, to: &Peer) -> Result<Arc<dyn Inbound>, CallError> {
        let listener = self.net.listener((self.route)(to));
        let Some(listener) = listener.filter(|listener| listener.addr == to.addr) else {
            let reason = "connection refused".to_owned();
            return Err(CallError::NotSent { peer: to.to_string(), reason });
        };
        if listener.cluster != self.cluster || listener.member != to.id {
            let reason = "another member listens there".to_owned();
            return Err(CallError::Refused { peer: to.to_string(), reason });
        }
        Ok(listener.inbound)
    }

    async fn exchange(&self, to: &Peer, method: Method, body: Bytes) -> Result<Bytes, CallError> {
        self.deliver(self.flow(to), body.len()).await;
        let inbound = self.accept(to)?;
        self.duplicate(to, method, &body, &inbound);
        let (send, reply) = oneshot::channel();
        drop(self.net.control.spawn_on((self.route)(to), async move {
            // The caller may have given up.
            let _ = send.send(inbound.call(method, body).await);
        }));
        let reply = reply.await.map_err(|_| lost(to, "connection reset"))?;
        self.deliver(self.flow(to).back(), reply.as_ref().map_or(0, Bytes::len)).await;
        reply.map_err(|reason| lost(to, reason))
    }

    fn duplicate(&self, to: &Peer, method: Method, body: &Bytes, inbound: &Arc<dyn Inbound>) {
        let often = self.net.state.lock().network_faults.duplicate;
        if !is_idempotent(method.inner(body)) || !self.net.chance(often) {
            return;
        }
        let (net, inbound, body) = (Arc::clone(&self.net), Arc::clone(inbound), body.clone());
        drop(self.net.control.spawn_on((self.route)(to), async move {
            net.clock.sleep(net.delay() * 3).await;
            // The reply to a duplicate is discarded.
            let _ = inbound.call(method, body).await;
        }));
    }

    /// Opens a stream.
    async fn connect(&self, to: &Peer) -> Result<Arc<dyn Inbound>, CallError> {
        if self.net.carry(self.flow(to), 0).await {
            return self.accept(to);
        }
        self.clock.sleep(Duration::from_millis(500)).await;
        Err(CallError::NotSent { peer: to.to_string(), reason: "no connection in time".to_owned() })
    }
}

/// The values that arrive until the stream ends. If it breaks, `broken` supplies the last item.
fn arriving<T: Send + 'static>(
    receiver: Receiver<T>,
    broken: impl Fn() -> Option<T> + Send + 'static,
) -> BoxStream<'static, T> {
    stream::unfold(Some((receiver, broken)), |open| async move {
        let (mut receiver, broken) = open?;
        match receiver.receive().await {
            Received::Value(value) => Some((value, Some((receiver, broken)))),
            Received::End => None,
            Received::Broken => Some((broken()?, None)),
        }
    })
    .boxed()
}

#[async_impl]
impl Transport for SimTransport {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let exchange = timeout(&*self.clock, limit, self.exchange(to, method, body));
        exchange.await.unwrap_or_else(|| Err(lost(to, "no answer in time")))
    }

    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        let inbound = self.connect(to).await?;
        let (mut out, arrived) = pipe(&self.net, self.flow(to), Traffic::Requests);
        let (mut back, replies) = pipe(&self.net, self.flow(to).back(), Traffic::Replies);
        let pump = spawn(async move {
            let mut requests = requests;
            while let Some(request) = requests.next().await {
                let bytes = request.len();
                if !out.send(request, bytes) {
                    return;
                }
            }
            out.end();
        });
        drop(self.net.control.spawn_on((self.route)(to), async move {
            let mut served = inbound.append(arriving(arrived, || None));
            while let Some(reply) = served.next().await {
                let bytes = reply.as_ref().map_or(0, Bytes::len);
                if !back.send(reply, bytes) {
                    return;
                }
            }
            back.end();
        }));
        let to = to.clone();
        let other = to.clone();
        let replies = arriving(replies, move || Some(Err("connection reset".to_owned())));
        let replies = replies.map(move |reply| {
            let _pumping_while_read = &pump;
            reply.map_err(|reason| lost(&other, reason))
        });
        Ok(replies.boxed())
    }

    async fn snapshot(
        &self,
        to: &Peer,
        frames: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, CallError> {
        let inbound = self.connect(to).await?;
        let (mut out, arrived) = pipe(&self.net, self.flow(to), Traffic::Requests);
        let (send, reply) = oneshot::channel();
        drop(self.net.control.spawn_on((self.route)(to), async move {
            let frames = arriving(arrived, || Some(Err("the sender is gone".to_owned())));
            // The sender may have given up.
            let _ = send.send(inbound.snapshot(frames).await);
        }));
        let mut frames = frames;
        while let Some(frame) = frames.next().await {
            let bytes = frame.len();
            if !out.send(Ok(frame), bytes) {
                return Err(lost(to, "connection reset"));
            }
        }
        out.end();
        let reply = reply.await.map_err(|_| lost(to, "connection reset"))?;
        if !self.net.carry(self.flow(to).back(), 0).await {
            return Err(lost(to, "the reply was lost"));
        }
        reply.map_err(|reason| lost(to, reason))
    }
}
