//! Times the heartbeats and probes to other members.

use super::Histograms;
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_macros::async_impl;
use quorate_raft::{CallError, Lane, Method, Peer, PeerTraffic, Transport};
use quorate_seams::SharedClock;
use quorate_types::MemberId;
use std::sync::Arc;
use std::time::Duration;

/// A transport whose heartbeats are timed.
#[derive(Debug)]
pub(crate) struct MeasuredTransport {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) clock: SharedClock,
    pub(crate) times: Arc<Histograms>,
}

#[async_impl]
impl Transport for MeasuredTransport {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let is_timed = to.lane == Lane::Control
            && matches!(method.inner(&body), Method::Append | Method::Hello);
        let begin = self.clock.now();
        let reply = self.transport.call(to, method, body, limit).await;
        if reply.is_ok() && is_timed {
            self.times.round_trip(to.id, self.clock.now() - begin);
        }
        reply
    }

    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        self.transport.append(to, requests).await
    }

    async fn snapshot(
        &self,
        to: &Peer,
        frames: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, CallError> {
        self.transport.snapshot(to, frames).await
    }

    fn traffic(&self, with: MemberId) -> Option<PeerTraffic> {
        self.transport.traffic(with)
    }

    fn address(&self, to: &Peer) -> String {
        self.transport.address(to)
    }

    async fn relocate(&self, to: &Peer, limit: Duration) -> Result<(), CallError> {
        self.transport.relocate(to, limit).await
    }
}
