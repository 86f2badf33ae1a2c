//! The [`Store`] contract, implemented by any member.

use crate::flows::is_system;
use crate::leases::{decode_reply, encode_request};
use crate::member_store::{Inner, MemberStore};
use crate::read_txn::consistency;
use crate::reads::is_single;
use crate::space::Writer;
use crate::status::status_of;
use crate::version;
use futures::future::BoxFuture;
use quorate_macros::async_impl;
use quorate_mvcc::{Command, Mvcc, Reply};
use quorate_raft::{Flow, FlowOrigin, Method};
use quorate_store::join::{JoinRequest, JoinResponse, in_steps};
use quorate_store::{
    Consistency, Error, LeaseGranted, LeaseTimeToLive, RangeRequest, RangeResponse, Status, Store,
    Txn, TxnResponse, WatchRequest, WatchStream,
};
use quorate_types::{LeaseId, Revision, limits};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

impl Inner {
    pub(crate) fn propose<'a>(
        &'a self,
        command: &Command,
    ) -> impl Future<Output = Result<Reply, Error>> + Send + use<'a> {
        self.propose_from(command, FlowOrigin::Local)
    }

    pub(crate) fn propose_from<'a>(
        &'a self,
        command: &Command,
        origin: FlowOrigin,
    ) -> impl Future<Output = Result<Reply, Error>> + Send + use<'a> {
        let flow = Flow { origin, is_system: is_system(command) };
        let bytes = command.encode().map_err(|error| Error::unavailable(error.to_string()));
        let bytes = bytes.and_then(|bytes| version::check(bytes, || Ok(self.state()?.version())));
        async move {
            let proposed = self.consensus.propose_as(bytes?, flow);
            self.counted(&self.counters.writes, proposed).await
        }
    }

    pub(crate) async fn txn(
        &self,
        txn: Txn,
        by: Writer,
        origin: FlowOrigin,
    ) -> Result<TxnResponse, Error> {
        self.check(&txn)?;
        if let Some(as_of) = consistency(&txn) {
            return Box::pin(self.read_txn(txn, as_of)).await;
        }
        if txn.has_puts() {
            self.check_space(Some(&txn), by).await?;
        }
        // Encoded and dropped before the wait, so that the future does not hold the transaction.
        let proposed = self.propose_from(&Command::Txn(txn), origin);
        match proposed.await? {
            Reply::Txn(response) => Ok(response),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn read(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.counted(&self.counters.reads, self.answer(request)).await
    }

    async fn answer(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.reach(request.consistency).await?;
        if is_single(&request) {
            return self.state()?.range(&request);
        }
        self.read_applied(request, |state, request| state.range(&request)).await
    }

    /// The first keys of a range.
    pub(crate) async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.reach(request.consistency).await?;
        self.read_applied(request, |state, request| state.page(&request)).await
    }

    /// Waits until this member has applied what a read must see.
    pub(crate) async fn reach(&self, consistency: Consistency) -> Result<(), Error> {
        match consistency {
            Consistency::Linearizable => self.consensus.read_barrier().await?,
            // Nothing here waits, so a caller that reads in a loop has to yield to other tasks.
            Consistency::Serializable => tokio::task::coop::consume_budget().await,
        }
        Ok(())
    }

    pub(crate) fn lease_seconds(&self, ttl: Duration) -> Result<i64, Error> {
        let limit = limits::MAX_LEASE_TTL_SECONDS;
        let round_up = u64::from(ttl.subsec_nanos() > 0);
        let seconds = i64::try_from(ttl.as_secs().saturating_add(round_up)).unwrap_or(i64::MAX);
        if (1..=limit).contains(&seconds) {
            Ok(seconds.max(self.min_lease_seconds()))
        } else {
            Err(Error::LeaseTtl { seconds, limit })
        }
    }

    pub(crate) async fn lease_grant(
        &self,
        id: LeaseId,
        ttl: Duration,
    ) -> Result<LeaseGranted, Error> {
        let ttl_seconds = self.lease_seconds(ttl)?;
        // Every instance needs a lease, and one without keys takes next to no room.
        self.check_space(None, Writer::Essential).await?;
        let drawn = id == LeaseId::NONE;
        loop {
            let id = if drawn { self.draw_lease_id() } else { id };
            match self.propose(&Command::LeaseGrant { id, ttl_seconds }).await {
                Ok(Reply::LeaseGranted(granted)) => return Ok(granted),
                Ok(other) => return Err(unexpected(&other)),
                // Nothing was granted; try another random id.
                Err(Error::LeaseExists(_)) if drawn => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// A random positive lease id.
    pub(crate) fn draw_lease_id(&self) -> LeaseId {
        let bits = self.seams.random.next_u64() >> 1;
        LeaseId(i64::try_from(bits).unwrap_or(i64::MAX).max(1))
    }

    /// Asks the leader to renew a lease, or for its remaining time. After the latter, this member
    /// has applied what the leader had.
    pub(crate) async fn ask_lease(&self, method: Method, id: LeaseId) -> Result<Duration, Error> {
        if let Some(left) = self.leases.serve_here(&self.consensus, method, id).await {
            return left.ok_or(Error::LeaseNotFound(id));
        }
        // Boxed, so that the future of most renewals stays small.
        Box::pin(self.ask_leader_of_leases(method, id)).await
    }

    async fn ask_leader_of_leases(&self, method: Method, id: LeaseId) -> Result<Duration, Error> {
        let reads = method == Method::LeaseTimeToLive;
        let body = encode_request(id, reads);
        let asked = body.clone();
        let here =
            || -> BoxFuture<'_, _> { Box::pin(self.leases.serve(&self.consensus, method, &asked)) };
        let answer = self.consensus.ask_leader(method, body, &here).await?;
        let (left, applied) = decode_reply(answer).ok_or(Error::LeaseNotFound(id))?;
        if reads && (applied.is_none() || *self.consensus.applied().borrow() < applied) {
            self.consensus.read_barrier().await?;
        }
        Ok(left)
    }
}

pub(crate) fn unexpected(reply: &Reply) -> Error {
    Error::Fatal { reason: format!("unexpected reply from the state: {reply:?}") }
}

impl MemberStore {
    /// As [`Store::lease_keep_alive`] if no waiting is needed, which is often the case on the
    /// leader. Otherwise returns `None`, without any effect. For callers that renew many leases at
    /// once.
    #[must_use]
    pub fn renew_now(&self, id: LeaseId) -> Option<Result<Duration, Error>> {
        let left = self.inner.leases.renew_now(&self.inner.consensus, id)?;
        Some(left.ok_or(Error::LeaseNotFound(id)))
    }

    pub(crate) async fn lease_without_keys(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        let remaining = self.inner.ask_lease(Method::LeaseTimeToLive, id).await?;
        let state = self.inner.state()?;
        let lease = state.lease(id)?.ok_or(Error::LeaseNotFound(id))?;
        let granted = Duration::from_secs(u64::try_from(lease.ttl_seconds).unwrap_or(0));
        // A new leader extends every lease, which may exceed the granted TTL.
        let remaining = remaining.min(granted);
        Ok(LeaseTimeToLive { id, granted, remaining, keys: Vec::new() })
    }
}

#[async_impl]
impl Store for MemberStore {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.inner.read(request).await
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.inner.page(request).await
    }

    async fn read_join(&self, mut request: JoinRequest) -> Result<JoinResponse, Error> {
        if request.under_lease && request.range.consistency == Consistency::Linearizable {
            self.inner.consensus.read_barrier_under_lease().await?;
            request.range.consistency = Consistency::Serializable;
        }
        in_steps(self, request).await
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.inner.txn(txn, Writer::Anybody, self.flow.origin).await
    }

    async fn compact(&self, revision: Revision) -> Result<(), Error> {
        match self.inner.propose(&Command::Compact { revision }).await? {
            Reply::Compacted { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        request.range.check()?;
        let state: Arc<Mvcc> = self.inner.state()?;
        Ok(self.inner.watches.guard(state.watch(request)))
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        self.inner.lease_grant(id, ttl).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        match self.inner.propose(&Command::LeaseRevoke { ids: vec![id] }).await? {
            Reply::LeaseRevoked { .. } => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        self.inner.ask_lease(Method::LeaseKeepAlive, id).await
    }

    async fn lease_time_to_live(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        let found = self.lease_without_keys(id).await?;
        let keys = self.inner.read_blocking(0, move |state| Ok(state.lease_keys(id)?)).await?;
        Ok(LeaseTimeToLive { keys, ..found })
    }

    async fn leases(&self) -> Result<Vec<LeaseId>, Error> {
        self.inner.consensus.read_barrier().await?;
        let leases = self.inner.read_blocking(0, |state| Ok(state.leases()?)).await?;
        Ok(leases.into_iter().map(|lease| lease.id).collect())
    }

    fn status(&self) -> Status {
        match self.inner.state() {
            Ok(state) => {
                let leadership = self.inner.consensus.leadership();
                status_of(self.id(), &leadership.borrow(), &self.inner.contact, &state)
            }
            Err(_) => Status { leader: None, ..*self.inner.status.borrow() },
        }
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        self.inner.status.clone()
    }
}
