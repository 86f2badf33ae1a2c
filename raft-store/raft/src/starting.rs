//! Serves other members while this one starts, so that members that start together do not wait for
//! each other.

use crate::options::Timing;
use crate::transport::{Inbound, Method};
use crate::wire::{self, HelloResponse};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use quorate_macros::async_impl;
use quorate_seams::{SharedClock, timeout};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const STARTING: &str = "it is still starting";

/// What to serve before [`crate::Consensus::start`] has returned. It answers what another member
/// asks during its own start. All other calls wait for up to an election timeout.
#[derive(Clone)]
pub struct StartingInbound {
    service: watch::Sender<Option<Arc<dyn Inbound>>>,
    clock: SharedClock,
    limit: Duration,
}

impl StartingInbound {
    /// For a member with this timing.
    #[must_use]
    pub fn new(timing: Timing, clock: SharedClock) -> Self {
        Self { service: watch::Sender::new(None), clock, limit: timing.election_max }
    }

    /// Passes on all calls from now on, and those that wait.
    pub fn started(&self, service: Arc<dyn Inbound>) {
        self.service.send_replace(Some(service));
    }

    fn current(&self) -> Option<Arc<dyn Inbound>> {
        self.service.borrow().clone()
    }

    async fn wait(self) -> Result<Arc<dyn Inbound>, String> {
        let mut service = self.service.subscribe();
        let started = async { service.wait_for(Option::is_some).await.is_ok() };
        timeout(&*self.clock, self.limit, started).await;
        self.current().ok_or_else(|| STARTING.to_owned())
    }
}

#[async_impl]
impl Inbound for StartingInbound {
    async fn call(&self, method: Method, body: Bytes) -> Result<Bytes, String> {
        let service = match (self.current(), method.inner(&body)) {
            (Some(service), _) => service,
            // The checks for a rolled-back disk and for lineages send a body. A new process has
            // seen no log.
            (None, Method::Hello) if !body.is_empty() => {
                return Ok(wire::encode_hello_response(&HelloResponse::new(0, true, None)));
            }
            (None, Method::Compare | Method::FetchEntries) => return Err(STARTING.to_owned()),
            (None, _) => self.clone().wait().await?,
        };
        service.call(method, body).await
    }

    fn append(
        &self,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, String>> {
        if let Some(service) = self.current() {
            return service.append(requests);
        }
        let replies = self.clone().wait().map(move |service| match service {
            Ok(service) => service.append(requests),
            Err(reason) => stream::iter([Err(reason)]).boxed(),
        });
        replies.flatten_stream().boxed()
    }

    async fn snapshot(
        &self,
        frames: BoxStream<'static, Result<Bytes, String>>,
    ) -> Result<Bytes, String> {
        self.clone().wait().await?.snapshot(frames).await
    }
}

impl fmt::Debug for StartingInbound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StartingInbound")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::member::{NoPeers, simulate};
    use crate::wire::HelloRequest;

    #[test]
    fn another_starting_member_is_answered_at_once_and_all_others_wait() {
        simulate(1, async |stage| {
            let inbound = StartingInbound::new(Timing::default(), stage.clock());
            let check = wire::encode_hello_request(&HelloRequest { member: 2, incarnation: 5 });
            let answer = inbound.call(Method::Hello, check).now_or_never().unwrap().unwrap();
            assert_eq!(wire::decode_hello_response(answer).unwrap().seen(), None);
            assert_eq!(inbound.call(Method::Hello, Bytes::new()).await.unwrap_err(), STARTING);

            let mut waiting = inbound.call(Method::Hello, Bytes::new());
            assert_eq!((&mut waiting).now_or_never(), None);
            let consensus = stage.first_of(1, NoPeers).await;
            inbound.started(Arc::new(consensus));
            waiting.await.unwrap();
        });
    }
}
