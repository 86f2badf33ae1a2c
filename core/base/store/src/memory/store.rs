//! The store's handle: each request takes the lock, ends the leases that are due, runs, and
//! notifies the watchers.

use super::state::{MemoryState, OrderedFailure};
use super::watch as watching;
use crate::{
    Error, LeaseGranted, LeaseTimeToLive, RangeRequest, RangeResponse, Status, Store, Txn,
    TxnResponse, WatchRequest, WatchStream,
};
use quorate_macros::async_impl;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock};
use quorate_types::{LeaseId, MemberId, Revision, Term};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The state that the handle and its watchers share.
#[derive(Debug)]
pub(super) struct SharedState {
    clock: SharedClock,
    state: Mutex<MemoryState>,
    changed: watch::Sender<()>,
}

impl SharedState {
    /// Ends the leases that are due, then runs a step on the state.
    pub(super) fn with<T>(&self, step: impl FnOnce(&mut MemoryState, Monotonic) -> T) -> T {
        let mut state = self.state.lock();
        let before = state.history.current();
        let now = self.clock.now();
        state.expire(now);
        let result = step(&mut state, now);
        let changed = state.history.current() != before;
        drop(state);
        if changed {
            self.notify();
        }
        result
    }

    /// Notifies every watcher.
    fn notify(&self) {
        self.changed.send_replace(());
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    pub(super) fn clock(&self) -> &SharedClock {
        &self.clock
    }
}

/// A store in memory, the reference for all others. Needs no runtime of its own.
///
/// It is member 1 and leads in term 1 unless [`MemoryStore::set_leadership`] says otherwise; it
/// serves every request whoever leads, and only fenced transactions depend on it.
#[derive(Debug)]
pub struct MemoryStore {
    shared: Arc<SharedState>,
    status: watch::Sender<Status>,
}

impl MemoryStore {
    /// The member that every memory store is.
    pub const MEMBER: MemberId = MemberId(1);

    /// An empty store at revision 1 whose leases end by the given clock.
    #[must_use]
    pub fn new(clock: SharedClock) -> Arc<Self> {
        let status = Status {
            revision: Revision(1),
            compacted: Revision::NONE,
            member: Self::MEMBER,
            leader: Some(Self::MEMBER),
            term: Term(1),
        };
        let shared = SharedState {
            clock,
            state: Mutex::new(MemoryState::new()),
            changed: watch::Sender::new(()),
        };
        Arc::new(Self { shared: Arc::new(shared), status: watch::Sender::new(status) })
    }

    /// For tests: changes who leads and in which term. Transactions fenced with another term are
    /// refused from now on.
    pub fn set_leadership(&self, leader: Option<MemberId>, term: Term) {
        let now = self.status();
        self.status.send_replace(Status { leader, term, ..now });
    }

    /// For tests: the next transaction fails with this error and is not applied. Several such
    /// requests are served in order.
    pub fn fail_next(&self, error: Error) {
        self.order(OrderedFailure { error, applied: false });
    }

    /// For tests: as [`MemoryStore::fail_next`], but the transaction is applied all the same, as
    /// happens when an answer is lost.
    pub fn fail_next_after_applying(&self, error: Error) {
        self.order(OrderedFailure { error, applied: true });
    }

    fn order(&self, failure: OrderedFailure) {
        self.shared.with(|state, _| state.ordered_failures.push_back(failure));
    }

    fn term(&self) -> Term {
        self.status.borrow().term
    }
}

#[async_impl]
impl Store for MemoryStore {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.shared.with(|state, _| state.range(&request))
    }

    async fn page(&self, request: RangeRequest) -> Result<RangeResponse, Error> {
        self.shared.with(|state, _| state.page(&request))
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, Error> {
        self.shared.with(|state, _| state.txn(&txn, self.term()))
    }

    async fn compact(&self, revision: Revision) -> Result<(), Error> {
        let done = self.shared.with(|state, _| state.compact(revision));
        self.shared.notify();
        done
    }

    async fn watch(&self, request: WatchRequest) -> Result<WatchStream, Error> {
        request.range.check()?;
        Ok(watching::open(Arc::clone(&self.shared), request))
    }

    async fn lease_grant(&self, id: LeaseId, ttl: Duration) -> Result<LeaseGranted, Error> {
        let granted = self.shared.with(|state, now| state.grant(id, ttl, now));
        // Waiting watchers must not sleep beyond the new deadline.
        self.shared.notify();
        granted
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<(), Error> {
        self.shared.with(|state, _| state.revoke(id))
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<Duration, Error> {
        self.shared.with(|state, now| state.leases.renew(id, now))
    }

    async fn lease_time_to_live(&self, id: LeaseId) -> Result<LeaseTimeToLive, Error> {
        self.shared.with(|state, now| state.time_to_live(id, now))
    }

    async fn leases(&self) -> Result<Vec<LeaseId>, Error> {
        Ok(self.shared.with(|state, _| state.leases.ids()))
    }

    fn status(&self) -> Status {
        let (revision, compacted) =
            self.shared.with(|state, _| (state.history.current(), state.history.compacted()));
        Status { revision, compacted, ..*self.status.borrow() }
    }

    fn status_watch(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }
}
