//! Lets the writers of this process take turns at an object that admission adds to all their transactions, such as a
//! quota. If they all retried at once, only one would succeed in each round.

use super::Objects;
use crate::{GroupKind, ObjectKey};
use quorate_seams::sync::Mutex;
use quorate_seams::timeout;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// After this time a writer goes ahead without its turn. Its transaction is checked as any other.
const MAX_WAIT: Duration = Duration::from_secs(2);

#[derive(Default)]
struct WriterQueues(Mutex<BTreeMap<(GroupKind, ObjectKey), Weak<Semaphore>>>);

impl WriterQueues {
    fn queue(&self, kind: GroupKind, key: ObjectKey) -> Arc<Semaphore> {
        let mut queues = self.0.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        let slot = queues.entry((kind, key)).or_default();
        let queue = slot.upgrade().unwrap_or_else(|| Arc::new(Semaphore::new(1)));
        *slot = Arc::downgrade(&queue);
        queue
    }
}

impl Objects {
    /// Waits for the writers that have met a conflict on this object before.
    pub(super) async fn turn(
        &self,
        kind: GroupKind,
        key: ObjectKey,
    ) -> Option<OwnedSemaphorePermit> {
        let queue = self.shared("turns", WriterQueues::default).queue(kind, key);
        timeout(&*self.seams().clock, MAX_WAIT, queue.acquire_owned()).await?.ok()
    }
}
