//! Lets the updates of one key in this process take turns. Otherwise each round of a race would have one winner, and
//! many updates would cost the square of their number.
//!
//! Invariant: no result depends on a turn, because each write still compares the revision that it has read.

use quorate_seams::sync::Mutex;
use quorate_seams::{Moment, sleep_until};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;

/// After a turn of this length, the others go on without it: its future may no longer be polled.
const PATIENCE: Duration = Duration::from_secs(1);

/// The queues of the keys that are being updated. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Turns(Arc<Mutex<BTreeMap<String, Arc<Queue>>>>);

#[derive(Debug, Default)]
struct Queue {
    lock: Arc<tokio::sync::Mutex<()>>,
    turns_taken: AtomicU64,
}

/// A place in a queue, and then the turn.
pub(crate) struct Turn<'a> {
    turns: &'a Turns,
    key: &'a str,
    /// `None` only while it is dropped.
    queue: Option<Arc<Queue>>,
    held: Option<OwnedMutexGuard<()>>,
}

impl Turns {
    pub(crate) async fn take<'a>(&'a self, key: &'a str) -> Turn<'a> {
        loop {
            let queue = Arc::clone(self.0.lock().entry(key.to_owned()).or_default());
            let mut turn = Turn { turns: self, key, queue: Some(queue), held: None };
            if turn.wait().await {
                return turn;
            }
        }
    }
}

impl Turn<'_> {
    /// Returns `false`, and gives the queue up, if that stands still.
    async fn wait(&mut self) -> bool {
        let Some(queue) = &self.queue else { return false };
        let mut locked = pin!(Arc::clone(&queue.lock).lock_owned());
        loop {
            let taken = queue.turns_taken.load(Ordering::Relaxed);
            tokio::select! {
                biased;
                held = &mut locked => {
                    queue.turns_taken.fetch_add(1, Ordering::Relaxed);
                    self.held = Some(held);
                    return true;
                }
                () = sleep_until(Moment::now() + PATIENCE) => {}
            }
            if queue.turns_taken.load(Ordering::Relaxed) == taken {
                let mut queues = self.turns.0.lock();
                if queues.get(self.key).is_some_and(|current| Arc::ptr_eq(current, queue)) {
                    queues.remove(self.key);
                }
                return false;
            }
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut queues = self.turns.0.lock();
        self.queue = None;
        if queues.get(self.key).is_some_and(|queue| Arc::strong_count(queue) == 1) {
            queues.remove(self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_turn_that_never_ends_holds_up_nobody_and_no_queue_is_left() {
        let turns = Turns::default();
        let stuck = turns.take("key").await;
        drop(turns.take("key").await);
        drop(stuck);
        assert!(turns.0.lock().is_empty());
    }
}
