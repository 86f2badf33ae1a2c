//! Names this member's lineage in its calls.

use super::{Fence, PENDING};
use crate::transport::{CallError, Method, Peer, PeerTraffic, Transport};
use crate::wire::WireError;
use crate::wire::lineage::{
    Founders, Lineage, decode_lineage, decode_report, encode_call, encode_preface,
};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use quorate_macros::async_impl;
use quorate_types::MemberId;
use std::sync::Arc;
use std::time::Duration;

impl Method {
    /// Whether members of any lineage answer it. The answer then names theirs.
    pub(crate) fn is_open(self) -> bool {
        matches!(self, Self::Hello | Self::Describe)
    }
}

/// Calls others for a member of one lineage.
#[derive(Debug)]
pub(crate) struct Caller<'a> {
    /// `None` if the member's log is empty.
    lineage: Option<Lineage>,
    transport: &'a dyn Transport,
}

impl<'a> Caller<'a> {
    /// For a member that has not started, and has this vote in its log.
    pub(crate) fn new(
        vote: Option<Bytes>,
        transport: &'a dyn Transport,
    ) -> Result<Self, WireError> {
        Ok(Self { lineage: vote.map(decode_lineage).transpose()?, transport })
    }

    /// As [`Transport::call`], but fails unless the other member has the same lineage.
    pub(crate) async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let founders = self.founders(to)?;
        if !method.is_open() {
            let (method, body) = encode_call(founders, method, body);
            return self.transport.call(to, method, body, limit).await;
        }
        let reply = self.transport.call(to, method, body, limit).await?;
        let refused = |reason| CallError::Refused { peer: to.to_string(), reason };
        let theirs = match decode_report(reply.clone()) {
            Ok(Some(report)) => report.lineage,
            Ok(None) => Some(Lineage::default()),
            Err(error) => return Err(refused(error.to_string())),
        };
        if let Some((own, theirs)) = self.lineage.as_ref().zip(theirs) {
            theirs.admit(&own.founders).map_err(refused)?;
        }
        Ok(reply)
    }

    fn founders(&self, to: &Peer) -> Result<Founders, CallError> {
        let own = self.lineage.clone().unwrap_or_default();
        if own.is_pending {
            let reason = format!("this member {PENDING}");
            return Err(CallError::NotSent { peer: to.to_string(), reason });
        }
        Ok(own.founders)
    }
}

/// A transport that reaches only the members of one lineage.
#[derive(Debug)]
pub(crate) struct FencedTransport {
    pub(crate) fence: Arc<Fence>,
    pub(crate) inner: Arc<dyn Transport>,
}

impl FencedTransport {
    fn caller(&self) -> Caller<'_> {
        Caller { lineage: self.fence.lineage(), transport: &*self.inner }
    }

    fn with_preface(
        &self,
        to: &Peer,
        frames: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Bytes>, CallError> {
        Ok(stream::iter(encode_preface(&self.caller().founders(to)?)).chain(frames).boxed())
    }
}

#[async_impl]
impl Transport for FencedTransport {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        self.caller().call(to, method, body, limit).await
    }

    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        self.inner.append(to, self.with_preface(to, requests)?).await
    }

    async fn snapshot(
        &self,
        to: &Peer,
        frames: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, CallError> {
        self.inner.snapshot(to, self.with_preface(to, frames)?).await
    }

    fn traffic(&self, with: MemberId) -> Option<PeerTraffic> {
        self.inner.traffic(with)
    }

    fn address(&self, to: &Peer) -> String {
        self.inner.address(to)
    }

    async fn relocate(&self, to: &Peer, limit: Duration) -> Result<(), CallError> {
        self.inner.relocate(to, limit).await
    }
}
