//! Lets only the calls of this member's lineage through to [`super::inbound`].

use crate::consensus::Consensus;
use crate::transport::{Inbound, Method};
use crate::wire::lineage::{append_report, decode_call, decode_preface};
use crate::wire::proposal::{Ticket, decode_ticket};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use quorate_macros::async_impl;

/// A call that has passed [`Consensus::admit`].
#[derive(Debug)]
#[non_exhaustive]
pub struct AdmittedCall {
    /// What it asks for.
    pub method: Method,
    /// The request for that method.
    pub body: Bytes,
    ticket: Ticket,
}

impl Consensus {
    /// Checks a call, and unpacks [`Method::Enclosed`]. An [`Inbound`] that serves some methods
    /// itself calls this first, and passes the others to [`Consensus::serve`].
    ///
    /// # Errors
    /// The cluster was restored or forced anew, and only one of the two members took part in that.
    pub fn admit(&self, method: Method, body: Bytes) -> Result<AdmittedCall, String> {
        let ticket = decode_ticket(method, &body).map_err(|it| it.to_string())?;
        let (caller, method, body) = decode_call(method, body).map_err(|it| it.to_string())?;
        if matches!(method, Method::Append | Method::Vote) {
            self.inner.lineage_monitor.fence.admit_writer(&caller)?;
        } else if !method.is_open() {
            self.inner.lineage_monitor.fence.admit(&caller)?;
        }
        Ok(AdmittedCall { method, body, ticket })
    }

    /// Serves a call of another member.
    ///
    /// # Errors
    /// As [`Inbound::call`].
    #[quorate_macros::boxed]
    pub async fn serve(&self, call: AdmittedCall) -> Result<Bytes, String> {
        let AdmittedCall { method, body, ticket } = call;
        if matches!(method, Method::Propose | Method::ReadIndex) {
            self.inner.network.forwarded.note();
        }
        if method == Method::Propose {
            return Ok(self.serve_proposal(body, ticket).await);
        }
        if !method.is_open() {
            return self.serve_call(method, body).await;
        }
        let report =
            self.inner.lineage_monitor.answer(body.clone()).map_err(|it| it.to_string())?;
        Ok(append_report(self.serve_call(method, body).await?, report))
    }

    /// Checks a stream by its first frame, which is returned unless it only names the lineage.
    fn admit_stream(&self, first: Bytes) -> Result<Option<Bytes>, String> {
        let preface = decode_preface(&first).map_err(|error| error.to_string())?;
        let ordinary = preface.is_none().then_some(first);
        self.inner.lineage_monitor.fence.admit_writer(&preface.unwrap_or_default())?;
        Ok(ordinary)
    }
}

#[async_impl]
impl Inbound for Consensus {
    async fn call(&self, method: Method, body: Bytes) -> Result<Bytes, String> {
        self.serve(self.admit(method, body)?).await
    }

    fn append(
        &self,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, String>> {
        let consensus = self.clone();
        let replies = StreamExt::into_future(requests).map(move |(first, rest)| {
            match first.map(|first| consensus.admit_stream(first)) {
                Some(Ok(first)) => consensus.serve_appends(stream::iter(first).chain(rest).boxed()),
                Some(Err(reason)) => stream::iter([Err(reason)]).boxed(),
                None => stream::empty().boxed(),
            }
        });
        replies.flatten_stream().boxed()
    }

    async fn snapshot(
        &self,
        frames: BoxStream<'static, Result<Bytes, String>>,
    ) -> Result<Bytes, String> {
        let (first, rest) = StreamExt::into_future(frames).await;
        let first = self.admit_stream(first.ok_or("the snapshot has no frame")??)?;
        self.serve_snapshot(stream::iter(first.map(Ok)).chain(rest).boxed()).await
    }
}
