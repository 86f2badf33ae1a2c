//! A lease that is kept alive.

use crate::Error;
use crate::retry::retry;
use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, SystemClock, spawn_detached, timeout};
use quorate_store::{Error as StoreError, SharedStore};
use quorate_types::LeaseId;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// How long the holders of locks and leaderships have to drop them, once they are told that their instance stops.
const NOTICE: Duration = Duration::from_secs(1);

/// When a renewal was sent, and its answer. The store counts from when it receives the request, which is later.
type Renewal = (Monotonic, Option<Result<Duration, StoreError>>);

/// A lease that is renewed in the background: what it owns lasts as long as this process does.
///
/// Clones share the lease. It is revoked once they and all locks and leaderships taken with them
/// have been dropped; if the process dies, it expires after its time to live.
#[derive(Clone, Debug)]
pub struct Session {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    lease: Lease,
    /// A session has one key per name, so its own claims to a name take turns.
    turns: Mutex<BTreeMap<Bytes, Weak<tokio::sync::Mutex<()>>>>,
    /// Dropping it ends the renewals.
    _owner: oneshot::Sender<()>,
}

#[derive(Clone, Debug)]
struct Lease {
    store: SharedStore,
    clock: SharedClock,
    id: LeaseId,
    ttl: Duration,
    /// The boot time until which it lives for certain; `None` once it is lost.
    deadline: watch::Sender<Option<Monotonic>>,
    /// Each claim holds a receiver.
    claims: watch::Sender<()>,
}

impl Session {
    /// Grants a lease and keeps it alive. The store may round `ttl` up.
    ///
    /// # Errors
    /// `ttl` is out of range, or the store failed.
    pub async fn start(store: SharedStore, ttl: Duration) -> Result<Self, Error> {
        Self::start_with_clock(store, ttl, SystemClock::shared()).await
    }

    /// As [`Session::start`], with the clock that times the renewals.
    ///
    /// # Errors
    /// As [`Session::start`].
    #[doc(hidden)]
    pub async fn start_with_clock(
        store: SharedStore,
        ttl: Duration,
        clock: SharedClock,
    ) -> Result<Self, Error> {
        Self::start_until(store, ttl, clock, watch::channel(false).1).await
    }

    /// As [`Session::start_with_clock`], for a session that ends with its instance, when `is_ending`
    /// becomes true. That receiver is dropped once the lease is revoked.
    ///
    /// # Errors
    /// As [`Session::start`].
    #[doc(hidden)]
    pub async fn start_until(
        store: SharedStore,
        ttl: Duration,
        clock: SharedClock,
        is_ending: watch::Receiver<bool>,
    ) -> Result<Self, Error> {
        // The lease of an attempt whose response was lost has no keys, and expires.
        let grant = || async {
            let sent = clock.boot_time();
            Ok((sent, store.lease_grant(LeaseId::NONE, ttl).await?))
        };
        let (sent, granted) = retry(grant).await?;
        let deadline = watch::Sender::new(Some(sent + granted.ttl));
        let claims = watch::Sender::new(());
        let lease = Lease { store, clock, id: granted.id, ttl: granted.ttl, deadline, claims };
        let (owner, dropped) = oneshot::channel();
        spawn_detached(lease.clone().run(dropped, is_ending));
        Ok(Self { inner: Arc::new(Inner { lease, turns: Mutex::default(), _owner: owner }) })
    }

    /// The lease. Keys that are attached to it are deleted when the session ends.
    #[must_use]
    pub fn lease(&self) -> LeaseId {
        self.inner.lease.id
    }

    /// Whether the lease has ended, or may have because it was not renewed in time. A lost session
    /// stays lost.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.inner.lease.remaining().is_none()
    }

    /// For how long the lease certainly lasts without another renewal; `None` if the session is lost.
    #[must_use]
    pub fn remaining(&self) -> Option<Duration> {
        self.inner.lease.remaining()
    }

    /// Waits until the session is lost. If the store cannot be reached, that is no later than the
    /// lease can expire. A revocation by someone else is noticed at the next renewal.
    pub async fn lost(&self) {
        self.inner.lease.lost().await;
    }

    /// Revokes the lease, which releases everything that the session and its clones hold.
    ///
    /// # Errors
    /// The store failed; the lease expires after its time to live.
    pub async fn close(self) -> Result<(), Error> {
        self.abandon();
        Ok(self.inner.lease.revoke().await?)
    }

    pub(crate) fn store(&self) -> &SharedStore {
        &self.inner.lease.store
    }

    /// Counts as a claim until it is dropped.
    pub(crate) fn count_claim(&self) -> watch::Receiver<()> {
        self.inner.lease.claims.subscribe()
    }

    /// Gives the session up, so that its keys are deleted.
    #[doc(hidden)]
    pub fn abandon(&self) {
        self.inner.lease.deadline.send_replace(None);
    }

    /// Runs a request, unless the session is lost first.
    pub(crate) async fn unless_lost<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            biased;
            () = self.lost() => {}
            done = request => match done {
                Err(Error::Store(StoreError::LeaseNotFound(_))) => self.abandon(),
                Ok(_) if self.is_lost() => {}
                done => return done,
            },
        }
        Err(Error::SessionLost { lease: self.lease() })
    }

    /// The mutex that this session's claims to a prefix take turns at.
    pub(crate) fn turn(&self, prefix: &Bytes) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.inner.turns.lock();
        turns.get(prefix).and_then(Weak::upgrade).unwrap_or_else(|| {
            turns.retain(|_, turn| turn.strong_count() > 0);
            let turn = Arc::default();
            turns.insert(prefix.clone(), Arc::downgrade(&turn));
            turn
        })
    }
}

impl Lease {
    async fn run(self, dropped: oneshot::Receiver<()>, mut is_ending: watch::Receiver<bool>) {
        let ending = async { is_ending.wait_for(|is_ending| *is_ending).await.is_ok() };
        tokio::select! {
            biased;
            _ = dropped => {}
            () = self.lost() => {}
            true = ending => {
                self.deadline.send_replace(None);
                timeout(&*self.clock, NOTICE, self.claims.closed()).await;
            }
            () = self.keep_alive() => {}
        }
        self.deadline.send_replace(None);
        if let Err(error) = self.revoke().await {
            tracing::debug!(lease = %self.id, %error, "cannot revoke a lease; it will expire");
        }
    }

    /// Renews the lease until it is lost.
    async fn keep_alive(&self) {
        let interval = self.ttl / 3;
        // A renewal that is late still counts, so it goes on beside the next one.
        let mut renewals = Vec::<BoxFuture<'_, Renewal>>::new();
        let mut earliest = self.clock.boot_time() + interval / 10;
        while let Some(remaining) = self.remaining() {
            let now = self.clock.boot_time();
            let pause = remaining.saturating_sub(self.ttl - interval).max(earliest.max(now) - now);
            tokio::select! {
                biased;
                (sent, outcome) = poll_fn(|cx| poll_renewals(&mut renewals, cx)) => {
                    match outcome {
                        Some(Ok(ttl)) => self.extend(sent + ttl),
                        Some(Err(StoreError::LeaseNotFound(_))) => return,
                        Some(Err(error)) => {
                            tracing::debug!(lease = %self.id, %error, "cannot renew a lease");
                        }
                        None => {}
                    }
                    earliest = earliest.min(self.clock.boot_time() + interval / 10);
                }
                () = self.clock.sleep(pause.min(remaining)) => {
                    earliest = self.clock.boot_time() + interval;
                    renewals.push(Box::pin(self.renew()));
                }
            }
        }
    }

    async fn renew(&self) -> Renewal {
        let sent = self.clock.boot_time();
        (sent, timeout(&*self.clock, self.ttl, self.store.lease_keep_alive(self.id)).await)
    }

    fn extend(&self, until: Monotonic) {
        let now = self.clock.boot_time();
        self.deadline.send_modify(|deadline| {
            *deadline =
                deadline.filter(|deadline| now < *deadline).map(|deadline| until.max(deadline));
        });
    }

    fn remaining(&self) -> Option<Duration> {
        let deadline = self.deadline.borrow();
        let now = self.clock.boot_time();
        deadline.filter(|deadline| now < *deadline).map(|deadline| deadline - now)
    }

    async fn lost(&self) {
        let mut deadline = self.deadline.subscribe();
        while let Some(remaining) = self.remaining() {
            timeout(&*self.clock, remaining, deadline.changed()).await;
        }
    }

    async fn revoke(&self) -> Result<(), StoreError> {
        retry(|| async {
            match self.store.lease_revoke(self.id).await {
                Err(StoreError::LeaseNotFound(_)) => Ok(()),
                revoked => revoked,
            }
        })
        .await
    }
}

/// Removes a renewal that has ended. It polls the oldest first: `FuturesUnordered` goes by the order of
/// waking, which a simulation cannot replay.
fn poll_renewals(
    renewals: &mut Vec<BoxFuture<'_, Renewal>>,
    cx: &mut Context<'_>,
) -> Poll<Renewal> {
    for position in 0..renewals.len() {
        if let Poll::Ready(renewal) = renewals[position].as_mut().poll(cx) {
            drop(renewals.remove(position));
            return Poll::Ready(renewal);
        }
    }
    Poll::Pending
}
