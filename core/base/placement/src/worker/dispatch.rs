//! Starts drivers, and wakes only those that a change concerns.

use super::driver::Driver;
use super::failures::FailureCounts;
use crate::assignment::Handler;
use crate::context::Context;
use crate::lease::Lease;
use crate::view::View;
use crate::writes::persist;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_seams::spawn;
use quorate_seams::sync::Mutex;
use quorate_store::{RangeRequest, RangeResponse, Txn, TxnResponse};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Semaphore, watch};

/// How many reads the drivers of one placement have in flight, and how many writes.
const MAX_REQUESTS: usize = 64;

/// What the drivers share.
pub(super) struct Worker {
    pub(super) context: Arc<Context>,
    pub(super) lease: Arc<Lease>,
    pub(super) failures: Mutex<FailureCounts>,
    reads: Semaphore,
    writes: Semaphore,
}

impl Worker {
    pub(super) async fn read(&self, request: RangeRequest) -> RangeResponse {
        let _permit = self.reads.acquire().await;
        persist(|| self.context.instance.store.range(request.clone())).await
    }

    pub(super) async fn write(&self, txn: Txn) -> TxnResponse {
        let _permit = self.writes.acquire().await;
        self.context.instance.write(txn).await
    }
}

/// What concerns all drivers at once.
#[derive(Default)]
struct Mode {
    handler: Option<Handler>,
    accepts_items: bool,
}

impl Mode {
    /// Returns whether it has changed.
    fn update(&mut self, view: &View, lease: &Lease) -> bool {
        let new =
            Self { handler: view.handler.clone(), accepts_items: view.accepts_items(lease.id) };
        let old = std::mem::replace(self, new);
        let has_same_handler = match &old.handler {
            Some(handler) => view.is_served_by(handler),
            None => view.handler.is_none(),
        };
        !has_same_handler || old.accepts_items != self.accepts_items
    }
}

/// Runs until it is dropped, which stops all tasks.
pub(crate) async fn run(context: Arc<Context>, lease: Arc<Lease>) {
    let mut view = context.view.subscribe();
    let changes = view.borrow().subscribe();
    let worker = Arc::new(Worker {
        context,
        lease,
        failures: Mutex::default(),
        reads: Semaphore::new(MAX_REQUESTS),
        writes: Semaphore::new(MAX_REQUESTS),
    });
    let mut signals = BTreeMap::<Bytes, watch::Sender<()>>::new();
    let mut drivers = FuturesUnordered::new();
    let mut mode = Mode::default();
    let mut ended = None;
    loop {
        let mut keys = changes.take();
        // The item may have changed after its driver's last look.
        keys.extend(ended.take());
        if mode.update(&view.borrow(), &worker.lease) {
            keys.extend(signals.keys().cloned());
        }
        for key in keys {
            if let Some(signal) = signals.get(&key) {
                signal.send_replace(());
            } else if view.borrow().item(&key).involves(worker.lease.id) {
                let signal = signals.entry(key.clone()).or_default().clone();
                let driver = spawn(Driver::new(worker.clone(), key.clone(), signal).run());
                drivers.push(async move { driver.join().await.map(|()| key) });
            }
        }
        tokio::select! {
            biased;
            Some(key) = drivers.next() => {
                // After a driver's panic, nothing says whether its task has ended.
                let Some(key) = key else { return worker.lease.abandon() };
                signals.remove(&key);
                ended = Some(key);
            }
            _ = view.changed() => {}
        }
    }
}
