//! Starts drivers, and wakes only those that a change concerns.

use super::batch::Batcher;
use super::driver::Driver;
use super::failures::FailureCounts;
use crate::assignment::Handler;
use crate::context::Context;
use crate::lease::Lease;
use crate::view::View;
use bytes::Bytes;
use quorate_seams::sync::Mutex;
use quorate_seams::{Task, spawn};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Notify, mpsc};

/// What the drivers share.
pub(super) struct Worker {
    pub(super) context: Arc<Context>,
    pub(super) lease: Arc<Lease>,
    pub(super) failures: Mutex<FailureCounts>,
    pub(super) refusals: Mutex<FailureCounts>,
    pub(super) reads: Batcher,
    pub(super) writes: Batcher,
    /// Each driver sends its key when it ends, or `None` if it has panicked.
    pub(super) ended: mpsc::UnboundedSender<Option<Bytes>>,
}

struct RunningDriver {
    changed: Arc<Notify>,
    _task: Task<()>,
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
    let (ended, ends) = mpsc::unbounded_channel();
    let worker = Arc::new(Worker {
        context,
        lease,
        failures: Mutex::default(),
        refusals: Mutex::default(),
        reads: Batcher::default(),
        writes: Batcher::default(),
        ended,
    });
    let store = &worker.context.instance.store;
    tokio::select! {
        biased;
        // After a driver's panic, nothing says whether its task has ended.
        () = dispatch(&worker, ends) => worker.lease.abandon(),
        never = worker.reads.run(store) => match never {},
        never = worker.writes.run(store) => match never {},
    }
}

/// Returns only if a driver has panicked.
async fn dispatch(worker: &Arc<Worker>, mut ends: mpsc::UnboundedReceiver<Option<Bytes>>) {
    let mut view = worker.context.view.subscribe();
    let changes = view.borrow().subscribe();
    let mut drivers = BTreeMap::<Bytes, RunningDriver>::new();
    let mut mode = Mode::default();
    let mut ended = None;
    loop {
        let mut keys = changes.take();
        // The item may have changed after its driver's last look.
        keys.extend(ended.take());
        if mode.update(&view.borrow(), &worker.lease) {
            keys.extend(drivers.keys().cloned());
        }
        for key in keys {
            if let Some(driver) = drivers.get(&key) {
                driver.changed.notify_waiters();
            } else if view.borrow().items.get(&key).is_some_and(|it| it.involves(worker.lease.id)) {
                let changed = Arc::<Notify>::default();
                let mut driver = Driver::new(worker.clone(), key.clone(), changed.clone());
                let task = spawn(async move { driver.run().await });
                drivers.insert(key, RunningDriver { changed, _task: task });
            }
        }
        tokio::select! {
            biased;
            Some(key) = ends.recv() => {
                let Some(key) = key else { return };
                drivers.remove(&key);
                ended = Some(key);
            }
            _ = view.changed() => {}
        }
    }
}
