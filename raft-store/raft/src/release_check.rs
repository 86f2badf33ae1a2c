//! Refuses members that run a release older than 0.5.
//!
//! Only the answer to [`Method::Hello`] tells a member's release. Every member asks all others when
//! it starts, and then once in each election timeout.
//!
//! Invariant: after such an answer, no other call goes to that member, and its entries and requests
//! for votes are refused, until it answers as a supported release.

use crate::error::Error;
use crate::transport::{CallError, Method, Peer, PeerTraffic, Transport};
use crate::types::StoredMembership;
use crate::wire;
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_macros::async_impl;
use quorate_mvcc::OLDEST_VERSION;
use quorate_seams::sync::Mutex;
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A transport that does not reach outdated members.
#[derive(Debug)]
pub(crate) struct ReleaseCheck {
    inner: Arc<dyn Transport>,
    /// Why each outdated member is refused, by its id.
    refusals: Mutex<BTreeMap<u64, String>>,
}

impl ReleaseCheck {
    pub(crate) fn new(inner: Arc<dyn Transport>) -> Self {
        Self { inner, refusals: Mutex::default() }
    }

    /// Refuses a member that is known to be outdated.
    pub(crate) fn admit(&self, member: u64) -> Result<(), String> {
        self.refusals.lock().get(&member).cloned().map_or(Ok(()), Err)
    }

    /// Fails if the voters that are not known to be outdated are no majority. A few outdated voters
    /// must not keep the others from starting.
    pub(crate) fn check_majority(&self, members: &StoredMembership) -> Result<(), Error> {
        let mut refusals: Vec<_> =
            members.voter_ids().filter_map(|voter| self.admit(voter).err()).collect();
        let has_majority = 2 * refusals.len() < members.voter_ids().count();
        match refusals.pop() {
            Some(reason) if !has_majority => Err(Error::OutdatedPeer { reason }),
            _ => Ok(()),
        }
    }

    fn record(&self, peer: &Peer, is_supported: bool) {
        if is_supported {
            self.refusals.lock().remove(&peer.id.0);
            return;
        }
        let reason = format!(
            "{peer} runs a release of Quorate older than 0.5, or is pinned to a cluster version \
             below {OLDEST_VERSION}: stop all members and upgrade them together, or upgrade them \
             to 0.5 first"
        );
        if self.refusals.lock().insert(peer.id.0, reason.clone()).is_none() {
            tracing::error!("{reason}");
        }
    }

    fn may_call(&self, to: &Peer) -> Result<(), CallError> {
        self.admit(to.id.0).map_err(|reason| CallError::NotSent { peer: to.to_string(), reason })
    }
}

/// Whether an answer to [`Method::Hello`] is that of a supported release; `None` if it does not tell.
fn is_supported(answer: &Bytes) -> Option<bool> {
    let hello = wire::decode_hello_response(answer.clone()).ok()?;
    if hello.version() < OLDEST_VERSION {
        return Some(false);
    }
    // Release 0.4 supports that version too, but does not tell its time. Neither does a member of
    // any release that is still starting, and that member names no log.
    let tells_time = wire::fitness::decode_wall(answer.clone()).ok()?.is_some();
    (tells_time || hello.incarnation != 0).then_some(tells_time)
}

#[async_impl]
impl Transport for ReleaseCheck {
    async fn call(
        &self,
        to: &Peer,
        method: Method,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        if method != Method::Hello {
            self.may_call(to)?;
            return self.inner.call(to, method, body, limit).await;
        }
        let answer = self.inner.call(to, method, body, limit).await?;
        if let Some(is_supported) = is_supported(&answer) {
            self.record(to, is_supported);
        }
        self.may_call(to).map(|()| answer)
    }

    async fn append(
        &self,
        to: &Peer,
        requests: BoxStream<'static, Bytes>,
    ) -> Result<BoxStream<'static, Result<Bytes, CallError>>, CallError> {
        self.may_call(to)?;
        self.inner.append(to, requests).await
    }

    async fn snapshot(
        &self,
        to: &Peer,
        frames: BoxStream<'static, Bytes>,
    ) -> Result<Bytes, CallError> {
        self.may_call(to)?;
        self.inner.snapshot(to, frames).await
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

#[cfg(test)]
mod tests;
