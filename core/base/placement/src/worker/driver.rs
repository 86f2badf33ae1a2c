//! An instance's side of the hand-over, for one item.
//!
//! Invariants: a grant is released only while no task runs. After a release, the driver waits until
//! the view shows it, so that it never takes a released grant for its own.

use super::dispatch::Worker;
use super::failures::BACKOFF;
use super::task::RunningTask;
use crate::assignment::{Channels, Handler};
use crate::context::Context;
use crate::follow::{find, until};
use crate::item::{Failure, Item, Move, Phase, Row, StoredGrant};
use crate::keys::PRIMARY;
use crate::records::encode;
use crate::writes;
use bytes::Bytes;
use futures::future::join;
use quorate_seams::{entropy, timeout};
use quorate_store::{Compare, CompareTarget, Op, RangeRequest, Txn};
use quorate_types::{LeaseId, Revision};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;

/// How much of an error's message is stored. The log has all of it.
const MAX_MESSAGE_BYTES: usize = 512;

pub(super) struct Driver {
    pub(super) worker: Arc<Worker>,
    pub(super) context: Arc<Context>,
    pub(super) lease: LeaseId,
    pub(super) key: Bytes,
    /// Signals a change of the item, of the handler, or of whether the instance drains.
    pub(super) changed: watch::Sender<()>,
}

impl Driver {
    pub(super) fn new(worker: Arc<Worker>, key: Bytes, changed: watch::Sender<()>) -> Self {
        Self { context: worker.context.clone(), lease: worker.lease.id, worker, key, changed }
    }

    /// Returns once the item no longer involves this instance.
    pub(super) async fn run(self) {
        loop {
            let item = self.item();
            if let Some(failure) = item.failure_of(self.lease) {
                Box::pin(self.back_off(failure)).await;
            } else if let Some(replica) = item.replica_of(self.lease) {
                let outcome = self.serve(replica).await;
                Box::pin(self.release(outcome.err())).await;
            } else {
                return;
            }
        }
    }

    /// Runs a task until it fails or has to end.
    async fn serve(&self, replica: u8) -> Result<(), String> {
        let Some(row) = self.row().await else { return Ok(()) };
        let Some(handler) = self.context.view.borrow().handler.clone() else { return Ok(()) };
        let Some(create) = handler.upgrade() else { return Ok(()) };
        let has_to_end = |item: &Item| self.has_to_end(item, replica, &row, &handler);
        if has_to_end(&self.item()) {
            return Ok(());
        }
        let value = self.context.item_type.decode(&self.key, &row.value)?;
        let channels = Channels::new(self.key.clone(), replica, value);
        let task = RunningTask::start(&self.worker, create, channels);
        let delivered = watch::Sender::new(row.clone());
        // It happens only if somebody else revokes the lease or deletes the key.
        let is_taken = |item: &Item| {
            task.grant().is_some_and(|grant| item.grant(replica) != Some(grant.stored()))
        };
        // A new item with the same key does not wait for the grace period.
        let is_replaced =
            |item: &Item| item.row.as_ref().is_some_and(|new| new.created != row.created);
        let is_ending = watch::Sender::new(false);
        let as_replica = async {
            let outcome = tokio::select! {
                biased;
                error = task.failed() => Err(error),
                () = until(&is_ending, |is_ending| *is_ending) => Ok(()),
                () = self.until(|item| has_to_end(item) || is_taken(item)) => Ok(()),
                error = self.deliver_values(&task, &delivered) => Err(error),
                outcome = self.take_over(&task, &delivered) => outcome,
            };
            is_ending.send_replace(true);
            self.revoke(&task, |item| is_taken(item) || is_replaced(item)).await;
            outcome
        };
        let as_primary = self.serve_as_primary(&task, &delivered, &is_ending);
        let (as_replica, as_primary) = join(as_replica, as_primary).await;
        task.stop().await;
        as_replica.and(as_primary)
    }

    /// Gives a task its grace period, which ends early once `is_void` holds.
    pub(super) async fn revoke(&self, task: &RunningTask, is_void: impl Fn(&Item) -> bool) {
        tokio::select! {
            biased;
            () = task.revoke() => {}
            () = self.until(is_void) => {}
        }
    }

    fn has_to_end(&self, item: &Item, replica: u8, row: &Row, handler: &Handler) -> bool {
        let item_type = &self.context.item_type;
        let has_to_restart = item_type.policy.restarts_on_change()
            && item.row.as_ref().is_some_and(|now| !item_type.is_same(&now.value, &row.value));
        let view = self.context.view.borrow();
        let is_removed = item.row.as_ref().is_none_or(|current| current.created != row.created);
        let is_evicted = item.move_of(self.lease).is_some_and(|it| it.phase == Phase::Evicting);
        let is_leaving = match item.grant_of(self.lease) {
            Some(grant) => item.ready_successor(grant).is_some(),
            // The role may have been offered just as the replica was released.
            None => replica == PRIMARY || !view.accepts_items(self.lease),
        };
        is_removed
            || has_to_restart
            || is_evicted
            || is_leaving
            || item.replica_of(self.lease) != Some(replica)
            || !view.is_served_by(handler)
    }

    /// The item's row, which may reach the view later than its grant. `None` if it was removed.
    async fn row(&self) -> Option<Row> {
        if self.item().row.is_none() {
            let found = Box::pin(self.worker.read(self.row_request())).await;
            let modified = found.kvs.first()?.mod_revision;
            until(&self.context.view, |view| view.rows.revision >= modified).await;
        }
        self.item().row.clone()
    }

    /// Passes changed values to the task. It returns if one cannot be decoded.
    async fn deliver_values(&self, task: &RunningTask, delivered: &watch::Sender<Row>) -> String {
        loop {
            let old = delivered.borrow().clone();
            let is_update = |new: &Row| new.created == old.created && new.modified != old.modified;
            let new = self.find(|item| item.row.clone().filter(is_update)).await;
            if !self.context.item_type.is_same(&new.value, &old.value) {
                match self.context.item_type.decode(&self.key, &new.value) {
                    Ok(value) => drop(task.channels.value.send_replace(value)),
                    Err(error) => return error,
                }
            }
            delivered.send_replace(new);
        }
    }

    /// Gets the task its grant. It returns only if the task has to end.
    async fn take_over(
        &self,
        task: &RunningTask,
        delivered: &watch::Sender<Row>,
    ) -> Result<(), String> {
        let limit = self.context.item_type.prepare_timeout();
        let prepared = until(&task.channels.is_prepared, |is_prepared| *is_prepared);
        if timeout(self.context.instance.clock(), limit, prepared).await.is_none() {
            return Err(format!("it did not call `acquire` within {limit:?} (`prepare_timeout`)"));
        }
        let grant = Box::pin(self.ask_for_grant(task.channels.replica)).await;
        let created = delivered.borrow().created;
        // The grant was made for an earlier row with this key.
        if created > grant.revision {
            return Ok(());
        }
        let Some(modified) = Box::pin(self.row_revision(grant.revision)).await else {
            return Ok(());
        };
        until(delivered, |row| row.modified >= modified).await;
        task.give(grant, created);
        std::future::pending().await
    }

    async fn ask_for_grant(&self, replica: u8) -> StoredGrant {
        let granted =
            |item: &Item| item.grant(replica).filter(|it| it.lease == self.lease).cloned();
        if let Some(moving) = self.item().successor(replica).filter(|it| it.lease == self.lease) {
            // The owner may hand over although the answer to this write is lost.
            tokio::select! {
                biased;
                grant = self.find(granted) => return grant,
                _ = self.worker.write(self.readiness(moving)) => {}
            }
        }
        self.find(granted).await
    }

    /// When the row was last changed, as of the grant or later. `None` if it was removed.
    pub(super) async fn row_revision(&self, granted: Revision) -> Option<Revision> {
        // The member that has reported the grant can answer without asking the leader.
        let mut found = self.worker.read(self.row_request().serializable()).await;
        if found.revision < granted {
            found = self.worker.read(self.row_request()).await;
        }
        // A row that was inserted again needs a grant with a new epoch.
        found.kvs.first().filter(|row| row.create_revision < granted).map(|row| row.mod_revision)
    }

    /// Gives up this instance's grant and move, and records the task's error with that.
    async fn release(&self, error: Option<String>) {
        let item = self.item();
        let grant = item.grant_of(self.lease);
        let moving = item.move_of(self.lease);
        let has_failed = error.is_some();
        let mut ops = Vec::new();
        ops.extend(grant.map(|grant| Op::Txn(self.hand_over(grant, item.ready_successor(grant)))));
        ops.extend(moving.map(|moving| Op::Txn(self.deletion(moving))));
        ops.extend(error.map(|error| self.record_failure(error)));
        if ops.is_empty() {
            return;
        }
        self.worker.write(Txn::ops(ops)).await;
        self.until(|item| {
            grant.is_none_or(|grant| !item.grants.contains(grant))
                && moving.is_none_or(|moving| is_over(item, moving))
                && (!has_failed || item.failure_of(self.lease).is_some())
        })
        .await;
    }

    /// Passes a grant to the successor if that still waits for it, and otherwise deletes it.
    pub(super) fn hand_over(&self, grant: &StoredGrant, successor: Option<Move>) -> Txn {
        let key = self.context.keys.grant(&self.key, grant.replica);
        let mut op = Op::delete(key.clone());
        if let Some(moving) = successor {
            let pass = Txn::ops([
                writes::put_grant(key.clone(), moving.lease),
                Op::delete(self.context.keys.move_of(&self.key)),
            ]);
            op = Op::Txn(pass.when(self.exists(moving)).otherwise([op]));
        }
        let mut ops = vec![op, Op::delete(self.context.keys.status(&self.key, grant.replica))];
        if grant.replica != PRIMARY {
            // The role ends with the replica, even if the view does not show it yet.
            ops.push(self.delete_own(self.context.keys.grant(&self.key, PRIMARY)));
            ops.push(self.delete_own(self.context.keys.status(&self.key, PRIMARY)));
        }
        Txn::ops(ops).when(Compare::mod_revision(key, grant.revision))
    }

    fn record_failure(&self, mut message: String) -> Op {
        let Context { instance, name, keys, item_type, counters, .. } = &*self.context;
        let count = self.worker.failures.lock().add(&self.key, instance.clock().now());
        let item = item_type.describe(&self.key);
        tracing::warn!(placement = &**name, item, count, error = message, "a task has failed");
        counters.failures.fetch_add(1, Ordering::Relaxed);
        message.truncate(message.floor_char_boundary(MAX_MESSAGE_BYTES));
        let instance = instance.options.info.name.clone();
        let failure = Failure { instance, message, count, ..Failure::default() };
        writes::put(keys.failure(&self.key, self.lease), encode(&failure), self.lease)
    }

    /// Refuses the item for a while, or until its value changes, which may have mended it.
    async fn back_off(&self, failure: &Failure) {
        let mut delay =
            self.context.instance.clock().sleep(BACKOFF.delay(failure.count, entropy()));
        let is_changed =
            |item: &Item| item.row.as_ref().is_none_or(|row| row.modified > failure.modified);
        let changed = async {
            self.context.instance.clock().sleep(BACKOFF.base).await;
            self.until(is_changed).await;
        };
        let mut changed = std::pin::pin!(changed);
        loop {
            tokio::select! {
                biased;
                // A hand-over may have crossed the failure.
                () = self.until(|item| item.replica_of(self.lease).is_some()) => {
                    self.release(None).await;
                }
                () = &mut delay => break,
                () = &mut changed => break,
            }
        }
        let key = self.context.keys.failure(&self.key, self.lease);
        let unchanged = Compare::mod_revision(key.clone(), failure.modified);
        self.worker.write(Txn::delete(key).when(unchanged)).await;
        self.until(|item| item.failure_of(self.lease) != Some(failure)).await;
    }

    fn row_request(&self) -> RangeRequest {
        RangeRequest::key(self.context.keys.item(&self.key)).keys_only()
    }

    fn exists(&self, moving: Move) -> Compare {
        let key = self.context.keys.move_of(&self.key);
        writes::has(key, CompareTarget::CreateRevision(moving.created))
    }

    pub(super) fn readiness(&self, moving: Move) -> Txn {
        let ready = encode(&Move { phase: Phase::Ready, ..moving });
        let put = writes::put(self.context.keys.move_of(&self.key), ready, self.lease);
        Txn::ops([put]).when(self.exists(moving))
    }

    /// Deletes a key if it is attached to this instance's lease.
    pub(super) fn delete_own(&self, key: Bytes) -> Op {
        Op::Txn(Txn::delete(key.clone()).when(writes::has(key, CompareTarget::Lease(self.lease))))
    }

    fn deletion(&self, moving: Move) -> Txn {
        Txn::delete(self.context.keys.move_of(&self.key)).when(self.exists(moving))
    }

    pub(super) fn item(&self) -> Arc<Item> {
        self.context.view.borrow().item(&self.key)
    }

    pub(super) async fn find<T>(&self, look: impl Fn(&Item) -> Option<T>) -> T {
        find(&self.changed, move |()| look(&self.item())).await
    }

    pub(super) async fn until(&self, condition: impl Fn(&Item) -> bool) {
        self.find(move |item| condition(item).then_some(())).await;
    }
}

fn is_over(item: &Item, moving: Move) -> bool {
    item.moving.is_none_or(|current| current.created != moving.created)
}
