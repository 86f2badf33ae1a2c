//! A queue of objects for a reconciler that handles many of them in one call, so that its writes
//! share transactions.
//!
//! The runtime calls a reconciler for one key at a time. The reconcilers of this crate use one key,
//! [`Inbox::key`], for all of their objects, and this queue contains the objects that are due.

use quorate_reconcile::queue::{Outcome, WorkQueue};
use quorate_reconcile::{Context, Error, Next};
use quorate_resources::Change;
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use std::sync::Arc;

/// Most objects that one call takes.
const BATCH_SIZE: usize = 2048;

/// The queue of one reconciler. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inbox(Arc<Mutex<WorkQueue<ObjectKey>>>);

impl Inbox {
    /// The one key that the runtime knows.
    pub(crate) fn key() -> ObjectKey {
        ObjectKey::cluster("simulated")
    }

    /// Empties the queue: a reconciler that starts anew receives all objects again.
    pub(crate) fn clear(&self) {
        *self.0.lock() = WorkQueue::default();
    }

    pub(crate) fn add(&self, key: ObjectKey) {
        self.0.lock().add(key);
    }

    /// Calls `decide` for every object that is due, and commits the changes that it returns. The
    /// outcome that comes with a change applies once the change is committed; if it is refused, the
    /// object is retried with back-off.
    pub(crate) async fn work(
        &self,
        cx: &Context,
        decide: impl Fn(&ObjectKey) -> (Option<Change>, Outcome) + Send,
    ) -> Result<Next, Error> {
        let (mut groups, mut waiting) = (Vec::new(), Vec::new());
        for key in self.take(cx) {
            match decide(&key) {
                (None, outcome) => self.finish(cx, &key, outcome),
                (Some(change), outcome) => {
                    groups.push(vec![change]);
                    waiting.push((key, outcome));
                }
            }
        }
        match cx.commit_each(groups).await {
            Ok(results) => {
                for ((key, outcome), result) in waiting.into_iter().zip(results) {
                    if let Err(error) = &result {
                        tracing::debug!(%key, %error, "write failed, retrying");
                    }
                    let next = if result.is_ok() { outcome } else { Outcome::Failed };
                    self.finish(cx, &key, next);
                }
                Ok(self.next(cx))
            }
            Err(error) => {
                waiting.iter().for_each(|(key, _)| self.finish(cx, key, Outcome::Failed));
                Err(error)
            }
        }
    }

    fn take(&self, cx: &Context) -> Vec<ObjectKey> {
        let (now, mut queue) = (cx.clock().now(), self.0.lock());
        std::iter::from_fn(|| queue.pop(now)).take(BATCH_SIZE).collect()
    }

    fn finish(&self, cx: &Context, key: &ObjectKey, outcome: Outcome) {
        let jitter = cx.objects().seams().random.next_u64();
        self.0.lock().finish(key, cx.clock().now(), outcome, jitter);
    }

    fn next(&self, cx: &Context) -> Next {
        let now = cx.clock().now();
        let due = self.0.lock().next_due(now);
        due.map_or(Next::Done, |due| Next::After(due - now))
    }
}
