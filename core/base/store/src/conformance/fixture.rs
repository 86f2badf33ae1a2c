//! A store under test with its clock, and the most common requests of the cases.

use super::CaseError;
use super::watcher::Watcher;
use crate::{
    Error, KeyRange, KeyValue, Op, PutOp, RangeRequest, RangeResponse, SharedStore, Txn,
    TxnResponse, WatchRequest,
};
use async_trait::async_trait;
use quorate_seams::{ManualClock, SharedClock, SystemClock, timeout};
use quorate_types::{LeaseId, Revision};
use std::any::Any;
use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

/// How long a case waits for one answer or event unless [`Fixture::with_timeout`] says otherwise.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The clock of the store's leases.
#[derive(Clone, Debug)]
pub enum ClockControl {
    /// Cases advance it.
    Manual(Arc<ManualClock>),
    /// It is a real clock; cases wait for what must happen.
    Real,
}

/// Creates stores to be tested.
#[async_trait]
pub trait StoreFactory: Send + Sync {
    /// An empty store at revision 1, ready to serve. Panics if it cannot be created, which fails
    /// the case.
    async fn fresh(&self) -> Fixture;
}

#[async_trait]
impl<F: StoreFactory + ?Sized> StoreFactory for &F {
    async fn fresh(&self) -> Fixture {
        (**self).fresh().await
    }
}

/// A fresh store with everything that a case needs to test it.
pub struct Fixture {
    /// The store.
    pub store: SharedStore,
    /// Its clock.
    pub clock: ClockControl,
    pub(super) real: SharedClock,
    pub(super) timeout: Duration,
    kept: Vec<Box<dyn Any + Send + Sync>>,
}

impl fmt::Debug for Fixture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Fixture");
        debug.field("store", &self.store).field("clock", &self.clock).finish_non_exhaustive()
    }
}

impl Fixture {
    /// A store and its clock.
    #[must_use]
    pub fn new(store: SharedStore, clock: ClockControl) -> Self {
        let real = SystemClock::shared();
        Self { store, clock, real, timeout: DEFAULT_TIMEOUT, kept: Vec::new() }
    }

    /// Keeps what the store depends on (members, directories) until the case has ended.
    #[must_use]
    pub fn keeping(mut self, kept: impl Any + Send + Sync) -> Self {
        self.kept.push(Box::new(kept));
        self
    }

    /// Sets how long the case waits for each answer and event, in real time, before it fails.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Waits for something, up to the time limit.
    pub(super) async fn wait_for<T>(
        &self,
        awaited: &str,
        future: impl Future<Output = T>,
    ) -> Result<T, CaseError> {
        let result = timeout(&*self.real, self.timeout, future).await;
        result.ok_or_else(|| CaseError::TimedOut {
            awaited: awaited.to_owned(),
            patience: self.timeout,
        })
    }

    /// Lets a little time pass, on the real clock and on a manual one.
    pub(super) async fn let_time_pass(&self) {
        if let ClockControl::Manual(clock) = &self.clock {
            clock.advance(Duration::from_millis(250));
        }
        self.real.sleep(Duration::from_millis(5)).await;
    }

    /// Repeats a check until it is true, while time passes.
    pub(super) async fn eventually<F>(&self, awaited: &str, ask: F) -> Result<(), CaseError>
    where
        F: AsyncFn() -> Result<bool, CaseError>,
    {
        let asking = async {
            while !ask().await? {
                self.let_time_pass().await;
            }
            Ok(())
        };
        self.wait_for(awaited, asking).await?
    }

    pub(super) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, CaseError> {
        Ok(self.store.range(request).await?)
    }

    pub(super) async fn txn(&self, txn: Txn) -> Result<TxnResponse, CaseError> {
        Ok(self.store.txn(txn).await?)
    }

    /// Puts one key; returns the revision.
    pub(super) async fn put(&self, key: &str, value: &str) -> Result<Revision, CaseError> {
        Ok(self.txn(Txn::put(key.to_owned(), value.to_owned())).await?.revision)
    }

    /// Puts keys, each in its own revision.
    pub(super) async fn put_all(&self, keys: &[&str]) -> Result<Revision, CaseError> {
        let mut revision = Revision::NONE;
        for key in keys {
            revision = self.put(key, "v").await?;
        }
        Ok(revision)
    }

    /// Puts one key with a lease.
    pub(super) async fn attach(&self, key: &str, lease: LeaseId) -> Result<Revision, CaseError> {
        Ok(self.txn(Txn::ops([put_leased(key, "v", lease)])).await?.revision)
    }

    pub(super) async fn delete(&self, key: &str) -> Result<Revision, CaseError> {
        Ok(self.txn(Txn::delete(key.to_owned())).await?.revision)
    }

    /// One key as it is now.
    pub(super) async fn key(&self, key: &str) -> Result<Option<KeyValue>, CaseError> {
        Ok(self.range(RangeRequest::key(key.to_owned())).await?.kvs.pop())
    }

    /// One key, which must exist.
    pub(super) async fn existing(&self, key: &str) -> Result<KeyValue, CaseError> {
        let found = self.key(key).await?;
        found.ok_or_else(|| CaseError::Wrong(format!("key {key:?} must exist")))
    }

    /// All keys now.
    pub(super) async fn all(&self) -> Result<RangeResponse, CaseError> {
        self.range(RangeRequest::new(KeyRange::all())).await
    }

    /// The revision that a linearizable read reports.
    pub(super) async fn revision(&self) -> Result<Revision, CaseError> {
        Ok(self.range(RangeRequest::key("-")).await?.revision)
    }

    /// Opens a watch on a member that has applied everything acknowledged so far.
    pub(super) async fn watch(&self, request: WatchRequest) -> Result<Watcher<'_>, CaseError> {
        self.revision().await?;
        let from = request.from;
        Ok(Watcher::new(self, self.store.watch(request).await?, from))
    }

    /// Opens a watch on all keys with progress reports and previous keys.
    pub(super) async fn watch_all(&self, from: Revision) -> Result<Watcher<'_>, CaseError> {
        let request = WatchRequest::new(KeyRange::all()).from(from);
        self.watch(request.with_progress().with_prev_kv()).await
    }

    /// Grants a lease of so many seconds.
    pub(super) async fn grant(&self, seconds: u64) -> Result<LeaseId, CaseError> {
        let granted = self.store.lease_grant(LeaseId::NONE, Duration::from_secs(seconds)).await?;
        Ok(granted.id)
    }

    /// Sends a transaction that must be refused, and checks that it changed nothing.
    pub(super) async fn refused(&self, txn: Txn) -> Result<Error, CaseError> {
        let before = self.all().await?;
        let result = self.store.txn(txn).await;
        let after = self.all().await?;
        ensure_eq!(after, before, "state after a transaction that must be refused");
        match result {
            Err(error) => Ok(error),
            Ok(answer) => Err(CaseError::Wrong(format!("must be refused, but got {answer:?}"))),
        }
    }
}

/// A put with a lease.
pub(super) fn put_leased(key: &str, value: &str, lease: LeaseId) -> Op {
    put_op(key, value, lease, false)
}

/// A put that requests the key as it was.
pub(super) fn put_with_prev(key: &str, value: &str) -> Op {
    put_op(key, value, LeaseId::NONE, true)
}

fn put_op(key: &str, value: &str, lease: LeaseId, prev_kv: bool) -> Op {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    Op::Put(PutOp { key, value, lease, prev_kv, ..PutOp::default() })
}

/// The keys of an answer as text.
pub(super) fn keys(kvs: &[KeyValue]) -> Vec<String> {
    kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()).collect()
}
