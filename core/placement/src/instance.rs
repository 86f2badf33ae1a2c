//! What all placements of an instance share: its lease, and the records of the cluster.

use crate::calls::Endpoint;
use crate::follow::{Progress, Sink, find, follow, until};
use crate::holdings::Published;
use crate::lease::Lease;
use crate::presence::PresenceTracker;
use crate::records::Records;
use crate::writes::{persist, put};
use crate::{Error, InstanceInfo, Options, keys, known_names};
use bytes::{Buf, Bytes};
use quorate_coordination::retry::{back_off, commit};
use quorate_seams::Clock;
use quorate_store::{KeyValue, Op, SharedStore, Txn, TxnResponse};
use quorate_types::{LeaseId, Revision};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::watch;

pub(crate) struct Instance {
    pub(crate) store: SharedStore,
    pub(crate) options: Options,
    pub(crate) state: watch::Sender<State>,
    pub(crate) endpoint: Endpoint,
}

#[derive(Default)]
pub(crate) struct State {
    /// What this instance's records should say.
    pub(crate) info: InstanceInfo,
    /// The latest lease, which may be lost.
    pub(crate) lease: Option<Arc<Lease>>,
    pub(crate) leases_lost: u64,
    pub(crate) is_stopped: bool,
    pub(crate) instances: Records,
    pub(crate) presence: PresenceTracker,
    pub(crate) holdings: Published,
    /// Whether this process has asked to be drained.
    wants_drain: bool,
    /// Whether it is about to stop, and to return.
    is_restarting: bool,
    /// The keys below [`keys::NAMES`], and when they were written.
    pub(crate) names: BTreeMap<Bytes, Revision>,
    pub(crate) successions: BTreeMap<LeaseId, u64>,
    /// The instances that take calls.
    pub(crate) callees: BTreeSet<LeaseId>,
    /// The keys below [`keys::DRAINS`].
    drains: BTreeSet<Bytes>,
    /// The instances to whose names another has objected.
    pub(crate) duplicates: BTreeSet<LeaseId>,
    /// Whether grants have to wait, after a restore.
    pub(crate) is_on_hold: bool,
    pub(crate) progress: Progress,
}

impl State {
    pub(crate) fn set_wants_drain(&mut self, wants_drain: bool) {
        self.wants_drain = wants_drain;
        self.is_restarting &= wants_drain;
        self.update_draining();
    }

    pub(crate) fn set_restarting(&mut self) {
        self.is_restarting = true;
        self.update_draining();
    }

    /// Whether items are to leave this instance, given whether they would wait for it to return.
    pub(crate) fn is_draining(&self, items_wait: bool) -> bool {
        self.wants_drain || self.has_drain(&self.info.name) || (self.is_restarting && !items_wait)
    }

    /// Whether the store says that an instance is to stay drained.
    pub(crate) fn has_drain(&self, name: &str) -> bool {
        self.drains.contains(&keys::drain(name))
    }

    fn update_draining(&mut self) {
        self.info.draining = self.is_draining(false);
    }

    /// The lease, if it is valid and has a record, by which a restore would find it.
    pub(crate) fn registered(&self) -> Result<&Arc<Lease>, Error> {
        if self.is_stopped {
            return Err(Error::Stopped);
        }
        let lease = self.lease.as_ref();
        lease
            .filter(|lease| lease.is_valid() && self.instances.get(lease.id).is_some())
            .ok_or(Error::Stale { source: None })
    }
}

impl Instance {
    pub(crate) fn new(store: SharedStore, options: Options) -> Self {
        let state = State {
            info: options.info.clone(),
            wants_drain: options.info.draining,
            ..State::default()
        };
        Self { store, options, state: watch::Sender::new(state), endpoint: Endpoint::default() }
    }

    pub(crate) fn clock(&self) -> &dyn Clock {
        &*self.options.clock
    }

    /// Commits a transaction that is safe to repeat.
    pub(crate) async fn write(&self, txn: Txn) -> TxnResponse {
        persist(|| self.store.txn(txn.clone())).await
    }

    /// Commits a transaction for a caller of the API, at most once, and returns its revision.
    pub(crate) async fn commit(&self, txn: Txn) -> Result<Revision, Error> {
        self.state.borrow().registered()?;
        match commit(&self.store, txn).await {
            Ok(TxnResponse { revision, .. })
            | Err(quorate_store::Error::AlreadyApplied { revision }) => Ok(revision),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) async fn follow_cluster(self: Arc<Self>) {
        follow(&self.store, keys::CLUSTER.into(), &self.state, ClusterSink(&self.options)).await;
    }

    /// Keeps the instance registered, under a new lease whenever one is lost.
    pub(crate) async fn stay_registered(self: Arc<Self>, first: Lease) {
        let mut lease = Arc::new(first);
        loop {
            self.state.send_modify(|state| state.lease = Some(lease.clone()));
            tokio::select! {
                biased;
                () = lease.lost() => {}
                () = self.publish_record(lease.id) => {}
                () = self.defend_name(lease.id) => {}
                () = self.publish_holdings(lease.id) => {}
            }
            tracing::warn!("this instance has lost its lease, and with it all items that it owned");
            self.state.send_modify(|state| state.leases_lost += 1);
            let next = Arc::new(self.next_lease().await);
            // After an outage the store has extended the lost lease, and others would wait for it.
            lease.release(&self.store).await;
            lease = next;
        }
    }

    async fn next_lease(&self) -> Lease {
        let mut failures = 0_u32;
        loop {
            match Lease::acquire(&self.store, &self.options).await {
                Ok(lease) if lease.is_valid() => return lease,
                Ok(_) => tracing::debug!("a lease was granted too late to be used"),
                Err(error) => tracing::debug!(%error, "cannot get a lease"),
            }
            failures = failures.saturating_add(1);
            back_off(failures).await;
        }
    }

    async fn publish_record(&self, lease: LeaseId) {
        let key = keys::instance(lease);
        loop {
            let (txn, seen) = find(&self.state, |state| {
                let mut txn = state.instances.correction(&key, lease, Some(&state.info))?;
                if state.instances.get(lease).is_none() {
                    txn.success.extend(self.introduction(lease));
                }
                Some((txn, state.progress.revision))
            })
            .await;
            self.write(txn).await;
            until(&self.state, |state| state.progress.revision > seen).await;
        }
    }

    /// What is written along with the first record of a lease.
    fn introduction(&self, lease: LeaseId) -> impl Iterator<Item = Op> {
        let succession = self.options.succession.map(|succession| {
            put(keys::succession(lease), succession.to_be_bytes().to_vec().into(), lease)
        });
        let callee = self.options.transport.as_ref();
        let callee = callee.map(|_| put(keys::callee(lease), Bytes::new(), lease));
        succession.into_iter().chain(callee).chain([known_names::record(&self.options.info.name)])
    }
}

struct ClusterSink<'a>(&'a Options);

impl Sink<State> for ClusterSink<'_> {
    fn progress<'a>(&self, state: &'a mut State) -> &'a mut Progress {
        &mut state.progress
    }

    fn clear(&self, state: &mut State) {
        state.instances = Records::default();
        state.presence.is_current = false;
        state.is_on_hold = false;
        state.duplicates.clear();
        state.holdings.clear();
        state.names.clear();
        state.successions.clear();
        state.callees.clear();
        state.drains.clear();
        state.update_draining();
    }

    fn apply(&self, state: &mut State, key: &[u8], kv: Option<&KeyValue>) {
        if key == keys::HOLD.as_bytes() {
            state.is_on_hold = kv.is_some();
        } else if key.starts_with(keys::INSTANCES.as_bytes()) {
            state.instances.apply(key, kv, self.0.clock.now());
            state.presence.is_current = false;
        } else if key.starts_with(keys::NAMES.as_bytes()) {
            if kv.is_none() {
                state.presence.forget(&String::from_utf8_lossy(&key[keys::NAMES.len()..]));
            }
            state.names.remove(key);
            state.names.extend(kv.map(|kv| (Bytes::copy_from_slice(key), kv.mod_revision)));
        } else if key.starts_with(keys::SUCCESSIONS.as_bytes())
            && let Some((_, lease)) = keys::split_lease(key)
        {
            let succession = kv.and_then(|kv| kv.value.clone().try_get_u64().ok());
            state.successions.remove(&lease);
            state.successions.extend(succession.map(|succession| (lease, succession)));
        } else if key.starts_with(keys::CALLEES.as_bytes())
            && let Some((_, lease)) = keys::split_lease(key)
        {
            state.callees.remove(&lease);
            state.callees.extend(kv.map(|_| lease));
        } else if key.starts_with(keys::HOLDINGS.as_bytes())
            && let Some((_, lease)) = keys::split_lease(key)
        {
            state.holdings.apply(lease, kv);
        } else if key.starts_with(keys::DRAINS.as_bytes()) {
            if kv.is_some() {
                state.drains.insert(Bytes::copy_from_slice(key));
            } else {
                state.drains.remove(key);
            }
            state.update_draining();
        } else if key.starts_with(keys::DUPLICATES.as_bytes())
            && let Some((_, lease)) = keys::split_lease(key)
        {
            if kv.is_some() {
                state.duplicates.insert(lease);
            } else {
                state.duplicates.remove(&lease);
            }
        }
    }

    fn settle(&self, state: &mut State) {
        let Options { info, clock, event_log, .. } = self.0;
        for line in state.presence.compare(&state.instances, &info.name, clock.now()) {
            event_log.log(&**clock, line);
        }
    }
}
