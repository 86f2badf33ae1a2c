//! Records by which a process tells the others about itself, for as long as it is alive.
//!
//! Invariants: all records share one lease. Unlike a [`Session`](crate::Session), a presence outlasts the loss of its lease:
//! it takes another one, and writes its records again.

use bytes::Bytes;
use quorate_seams::sync::Mutex;
use quorate_seams::{Monotonic, SharedClock, Task, spawn, timeout};
use quorate_store::{Error, Op, PutOp, SharedStore, Txn};
use quorate_types::LeaseId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The limits of the time to live. Below them a busy process would seem dead, and above them a dead one would count for long.
const MIN_TTL: Duration = Duration::from_secs(3);
const MAX_TTL: Duration = Duration::from_secs(10);
const RENEWALS_PER_TTL: u32 = 3;

/// The records of one process.
#[derive(Debug)]
pub struct Presence {
    store: SharedStore,
    clock: SharedClock,
    name: String,
    ttl: Duration,
    state: Mutex<State>,
    /// Held while the records are written, so that an older value never replaces a newer one.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    records: BTreeMap<String, Bytes>,
    /// What the store has under `lease`.
    written: BTreeMap<String, Bytes>,
    /// The lease, and the boot time until which it lives for certain.
    lease: Option<(LeaseId, Monotonic)>,
    is_withdrawn: bool,
}

impl Presence {
    /// The longest that records outlive their process, while the store has a leader.
    pub const MAX_TTL: Duration = MAX_TTL;

    /// Writes nothing yet. The records expire once the task is dropped.
    #[must_use]
    pub fn start(
        store: SharedStore,
        name: &str,
        ttl: Duration,
        clock: SharedClock,
    ) -> (Arc<Self>, Task<()>) {
        let presence = Arc::new(Self {
            store,
            clock,
            name: name.to_owned(),
            ttl: ttl.clamp(MIN_TTL, MAX_TTL),
            state: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        });
        let task = spawn(Arc::clone(&presence).run());
        (presence, task)
    }

    /// The name of the process, with which the keys of its records end.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// How long its records outlive it.
    #[must_use]
    pub fn ttl(&self) -> Duration {
        self.ttl
    }

    /// The lease, if records are written under it and it has certainly not expired.
    #[must_use]
    pub fn live_lease(&self) -> Option<LeaseId> {
        let state = self.state.lock();
        let (lease, deadline) = state.lease?;
        (!state.written.is_empty() && self.clock.boot_time() < deadline).then_some(lease)
    }

    /// Sets the record below a prefix.
    ///
    /// # Errors
    /// The store failed. The record is then written later.
    pub async fn publish(&self, prefix: &str, value: Bytes) -> Result<(), Error> {
        self.state.lock().records.insert(format!("{prefix}{}", self.name), value);
        match self.write().await {
            Err(Error::LeaseNotFound(_)) => self.write().await,
            written => written,
        }
    }

    /// Deletes the records for good. If the store does not answer, they expire.
    pub async fn withdraw(&self) {
        let lease = {
            let mut state = self.state.lock();
            state.is_withdrawn = true;
            state.lease.take()
        };
        if let Some((lease, _)) = lease
            && let Err(error) = self.store.lease_revoke(lease).await
        {
            tracing::debug!(%lease, %error, "cannot revoke a lease; it will expire");
        }
    }

    async fn run(self: Arc<Self>) {
        let interval = self.ttl / RENEWALS_PER_TTL;
        let mut pause = interval;
        for round in (0..RENEWALS_PER_TTL).cycle() {
            self.clock.sleep(pause).await;
            let renewed = timeout(&*self.clock, interval, self.renew(round == 0)).await;
            let written = timeout(&*self.clock, self.ttl, self.write()).await;
            let is_well = matches!(renewed, Some(Ok(()))) && matches!(written, Some(Ok(())));
            pause = if is_well { interval } else { interval / 4 };
        }
    }

    /// With `counts_keys`, it also notices that a process of the same name has replaced a record.
    async fn renew(&self, counts_keys: bool) -> Result<(), Error> {
        let Some((lease, _)) = self.state.lock().lease else { return Ok(()) };
        let sent = self.clock.boot_time();
        let ttl = self.store.lease_keep_alive(lease).await.inspect_err(|it| self.notice(it))?;
        if let Some((current, deadline)) = &mut self.state.lock().lease
            && *current == lease
        {
            *deadline = sent + ttl;
        }
        if counts_keys {
            let attached = self.store.lease_time_to_live(lease).await?.keys.len();
            let mut state = self.state.lock();
            if attached < state.written.len() {
                state.written.clear();
            }
        }
        Ok(())
    }

    /// Writes the records, unless the store has them.
    async fn write(&self) -> Result<(), Error> {
        let _turn = self.turn.lock().await;
        let records = {
            let state = self.state.lock();
            if state.is_withdrawn || state.written == state.records {
                return Ok(());
            }
            state.records.clone()
        };
        let lease = self.lease().await?;
        let put = |(key, value): (&String, &Bytes)| {
            Op::Put(PutOp {
                key: key.clone().into(),
                value: value.clone(),
                lease,
                ..PutOp::default()
            })
        };
        let txn = Txn::ops(records.iter().map(put));
        self.store.txn(txn).await.inspect_err(|it| self.notice(it))?;
        let mut state = self.state.lock();
        if state.lease.is_some_and(|(current, _)| current == lease) {
            state.written = records;
        }
        Ok(())
    }

    async fn lease(&self) -> Result<LeaseId, Error> {
        let current = self.state.lock().lease;
        if let Some((lease, _)) = current {
            return Ok(lease);
        }
        let sent = self.clock.boot_time();
        let granted = self.store.lease_grant(LeaseId::NONE, self.ttl).await?;
        let mut state = self.state.lock();
        if !state.is_withdrawn {
            state.lease = Some((granted.id, sent + granted.ttl));
        }
        Ok(granted.id)
    }

    /// Forgets the lease if an error says that it has ended.
    fn notice(&self, error: &Error) {
        let mut state = self.state.lock();
        if state.lease.is_some_and(|(lease, _)| *error == Error::LeaseNotFound(lease)) {
            state.lease = None;
            state.written.clear();
        }
    }
}
