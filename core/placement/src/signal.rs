//! A value that tasks wait on. It takes a tenth of the memory of a `watch` channel, and each owned item has several.

use quorate_seams::sync::Mutex;
use std::sync::MutexGuard;
use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(crate) struct Signal<T> {
    value: Mutex<T>,
    changed: Notify,
}

impl<T> Signal<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { value: Mutex::new(value), changed: Notify::new() }
    }

    /// A change through this guard wakes nobody.
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.value.lock()
    }

    /// Changes the value, and wakes those who wait. Return what is replaced, so that it is dropped outside the lock.
    pub(crate) fn update<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let result = change(&mut self.lock());
        self.notify();
        result
    }

    pub(crate) fn notify(&self) {
        self.changed.notify_waiters();
    }

    /// Waits until there is something to find in the value.
    pub(crate) fn find<R>(&self, look: impl Fn(&T) -> Option<R>) -> impl Future<Output = R> {
        wait(&self.changed, move || look(&self.lock()))
    }

    pub(crate) fn until(&self, condition: impl Fn(&T) -> bool) -> impl Future<Output = ()> {
        self.find(move |value| condition(value).then_some(()))
    }
}

/// Looks again after each `notify_waiters`, until it finds something.
pub(crate) async fn wait<R>(changed: &Notify, look: impl Fn() -> Option<R>) -> R {
    loop {
        let notified = changed.notified();
        if let Some(found) = look() {
            return found;
        }
        notified.await;
    }
}
