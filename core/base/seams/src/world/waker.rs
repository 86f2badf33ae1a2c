//! Wakers: a woken task is put on a list, which is sorted before the next task is chosen.

use super::scheduler::Scheduler;
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Wake;

/// Wakes one task.
pub(super) struct TaskWaker {
    pub(super) id: u64,
    pub(super) scheduler: Weak<Scheduler>,
    /// Whether it is on the list already.
    pub(super) queued: AtomicBool,
}

impl Wake for TaskWaker {
    fn wake(self: std::sync::Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &std::sync::Arc<Self>) {
        if self.queued.swap(true, Ordering::Relaxed) {
            return;
        }
        if let Some(scheduler) = self.scheduler.upgrade() {
            scheduler.woken(self.id);
        }
    }
}
