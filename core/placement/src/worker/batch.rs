//! Sends the transactions of many drivers as one. While a batch is in flight, the next one gathers.
//!
//! Invariant: a batch has at most one transaction for each item, because a key may be written only once in it.

use crate::signal::Signal;
use crate::writes::{BATCH_BYTES, BATCH_OPS, is_over_limit, log_failure};
use bytes::Bytes;
use quorate_coordination::retry::back_off;
use quorate_store::{Op, OpResponse, SharedStore, Txn, TxnResponse};
use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;
use tokio::sync::oneshot;

#[derive(Default)]
pub(super) struct Batcher(Signal<VecDeque<Request>>);

struct Request {
    item: Bytes,
    txn: Txn,
    response: oneshot::Sender<TxnResponse>,
}

impl Batcher {
    /// Repeats a transaction until it has been committed.
    pub(super) async fn commit(&self, item: Bytes, txn: Txn) -> TxnResponse {
        let (response, committed) = oneshot::channel();
        self.0.update(|queue| queue.push_back(Request { item, txn, response }));
        match committed.await {
            Ok(response) => response,
            // The lease has ended, and the caller is about to be dropped.
            Err(_) => std::future::pending().await,
        }
    }

    pub(super) async fn run(&self, store: &SharedStore) -> Infallible {
        let mut most = BATCH_OPS;
        let mut limit = most;
        let mut failures = 0_u32;
        loop {
            self.0.until(|queue| !queue.is_empty()).await;
            let batch = self.take(limit);
            if batch.is_empty() {
                continue;
            }
            let txn = Txn::ops(batch.iter().map(|request| Op::Txn(request.txn.clone())));
            let error = match store.txn(txn).await {
                Ok(response) => {
                    failures = 0;
                    limit = most.min(2 * limit);
                    answer(batch, response);
                    continue;
                }
                Err(error) => error,
            };
            let size = batch.len();
            // At the back, a transaction that the store refuses holds up no other.
            self.0.lock().extend(batch);
            if error.is_transient() || size == 1 {
                failures = failures.saturating_add(1);
                log_failure(&error, failures);
                back_off(failures).await;
                continue;
            }
            limit = size / 2;
            if is_over_limit(&error) {
                most = limit;
            }
        }
    }

    /// Takes the oldest requests whose callers still wait.
    fn take(&self, limit: usize) -> Vec<Request> {
        let mut queue = self.0.lock();
        let mut batch = Vec::new();
        let mut items = BTreeSet::new();
        let mut bytes = 0;
        while batch.len() < limit
            && bytes < BATCH_BYTES
            && let Some(request) = queue.pop_front_if(|next| !items.contains(&next.item))
        {
            if !request.response.is_closed() {
                bytes += request.txn.payload_bytes();
                items.insert(request.item.clone());
                batch.push(request);
            }
        }
        if queue.is_empty() {
            queue.shrink_to(BATCH_OPS);
        }
        batch
    }
}

fn answer(batch: Vec<Request>, response: TxnResponse) {
    for (request, nested) in batch.into_iter().zip(response.responses) {
        if let OpResponse::Txn(nested) = nested {
            drop(request.response.send(TxnResponse { revision: response.revision, ..nested }));
        }
    }
}
