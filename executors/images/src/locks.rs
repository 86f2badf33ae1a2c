//! Locks by key, with which callers wait for each other instead of fetching the same thing twice.

use crate::Digest;
use quorate_seams::sync::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// A lock, and the value that it guards, exist as long as somebody has it.
#[derive(Debug, Default)]
pub(crate) struct Locks<T = ()>(Mutex<HashMap<Digest, Weak<tokio::sync::Mutex<T>>>>);

impl<T: Default> Locks<T> {
    pub(crate) fn get(&self, key: Digest) -> Arc<tokio::sync::Mutex<T>> {
        let mut all = self.0.lock();
        all.retain(|_, lock| lock.strong_count() > 0);
        let known = all.entry(key).or_default();
        let lock = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&lock);
        lock
    }
}
