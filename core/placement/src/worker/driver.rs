//! An instance's side of the hand-over, for one item.
//!
//! Invariants: a grant is released only while no task runs. After a release, the driver waits until
//! the view shows it, so that it never takes a released grant for its own.

use super::dispatch::Worker;
use crate::backoff::BACKOFF;
use crate::context::Context;
use crate::item::{Failure, Item, Move, Phase, StoredGrant};
use crate::keys::PRIMARY;
use crate::records::encode;
use crate::{signal, writes};
use bytes::Bytes;
use quorate_seams::{Monotonic, entropy};
use quorate_store::{
    Compare, CompareTarget, KeyValue, Op, OpResponse, RangeRequest, Txn, TxnResponse,
};
use quorate_types::{LeaseId, Revision};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Notify;

/// How much of an error's message is stored. The log has all of it.
const MAX_MESSAGE_BYTES: usize = 512;

pub(super) struct Driver {
    pub(super) worker: Arc<Worker>,
    pub(super) context: Arc<Context>,
    pub(super) lease: LeaseId,
    pub(super) key: Bytes,
    /// Signals a change of the item, of the handler, or of whether the instance drains.
    pub(super) changed: Arc<Notify>,
    is_done: bool,
}

impl Driver {
    pub(super) fn new(worker: Arc<Worker>, key: Bytes, changed: Arc<Notify>) -> Self {
        let context = worker.context.clone();
        Self { context, lease: worker.lease.id, worker, key, changed, is_done: false }
    }

    /// Returns once the item no longer involves this instance. The steps that soon end are boxed, so
    /// that they take no memory while the item is owned.
    pub(super) async fn run(&mut self) {
        loop {
            let item = self.item();
            if let Some(failure) = item.failure_of(self.lease) {
                if failure.is_refusal() {
                    Box::pin(self.wait_for_room(failure)).await;
                } else {
                    Box::pin(self.back_off(failure)).await;
                }
            } else if let Some(replica) = item.replica_of(self.lease) {
                drop(item);
                let error = self.serve(replica).await.err();
                Box::pin(self.release(error)).await;
            } else {
                self.is_done = true;
                return;
            }
        }
    }

    pub(super) async fn write(&self, txn: Txn) {
        self.worker.writes.commit(self.key.clone(), txn).await;
    }

    /// When the row was last changed, as of the grant or later. `None` if it was removed.
    pub(super) async fn row_revision(&self, granted: Revision) -> Option<Revision> {
        // The member that has reported the grant can answer without asking the leader.
        let (revision, mut row) = self.read(self.row_request().serializable()).await;
        if revision < granted {
            row = self.read_row().await;
        }
        // A row that was inserted again needs a grant with a new epoch.
        row.filter(|row| row.create_revision < granted).map(|row| row.mod_revision)
    }

    /// The key of the item's row, without its value.
    pub(super) async fn read_row(&self) -> Option<KeyValue> {
        self.read(self.row_request()).await.1
    }

    async fn read(&self, request: RangeRequest) -> (Revision, Option<KeyValue>) {
        let read = self.worker.reads.commit(self.key.clone(), Txn::ops([Op::Range(request)]));
        let TxnResponse { revision, mut responses, .. } = read.await;
        match responses.pop() {
            Some(OpResponse::Range(mut found)) => (revision, found.kvs.pop()),
            _ => (revision, None),
        }
    }

    /// Gives up this instance's grant and move, and records the task's error with that.
    async fn release(&self, error: Option<String>) {
        self.give_up(error.map(|error| self.record_failure(error))).await;
    }

    /// Gives up this instance's grant and move. `failure` writes its failure along with that.
    pub(super) async fn give_up(&self, failure: Option<Op>) {
        let item = self.item();
        let grant = item.grant_of(self.lease);
        let moving = item.move_of(self.lease);
        let has_failed = failure.is_some();
        let mut ops = Vec::new();
        ops.extend(grant.map(|grant| Op::Txn(self.hand_over(grant, item.ready_successor(grant)))));
        ops.extend(moving.map(|moving| Op::Txn(self.deletion(moving))));
        ops.extend(failure);
        if ops.is_empty() {
            return;
        }
        self.write(Txn::ops(ops)).await;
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
        let clock = self.context.instance.clock();
        let end = clock.now() + BACKOFF.delay(failure.count, entropy());
        let mut delay = clock.sleep_until(round_down(end));
        let is_changed =
            |item: &Item| item.row.as_ref().is_none_or(|row| row.modified > failure.modified);
        let changed = async {
            clock.sleep(BACKOFF.base).await;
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
        self.delete_failure(failure).await;
    }

    pub(super) async fn delete_failure(&self, failure: &Failure) {
        let key = self.context.keys.failure(&self.key, self.lease);
        let unchanged = Compare::mod_revision(key.clone(), failure.modified);
        self.write(Txn::delete(key).when(unchanged)).await;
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
        writes::delete_attached(key, self.lease)
    }

    fn deletion(&self, moving: Move) -> Txn {
        Txn::delete(self.context.keys.move_of(&self.key)).when(self.exists(moving))
    }

    pub(super) fn item(&self) -> Arc<Item> {
        self.context.view.borrow().item(&self.key)
    }

    pub(super) fn find<T>(&self, look: impl Fn(&Item) -> Option<T>) -> impl Future<Output = T> {
        signal::wait(&self.changed, move || look(&self.item()))
    }

    pub(super) fn until(&self, condition: impl Fn(&Item) -> bool) -> impl Future<Output = ()> {
        self.find(move |item| condition(item).then_some(()))
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        // If the driver was stopped, so was the receiver.
        drop(self.worker.ended.send(self.is_done.then(|| self.key.clone())));
    }
}

/// Rounds to tenths of a second, so that many back-offs end with one write.
fn round_down(time: Monotonic) -> Monotonic {
    Monotonic(Duration::new(time.0.as_secs(), time.0.subsec_millis() / 100 * 100_000_000))
}

fn is_over(item: &Item, moving: Move) -> bool {
    item.moving.is_none_or(|current| current.created != moving.created)
}
