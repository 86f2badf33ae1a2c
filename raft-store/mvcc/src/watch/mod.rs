//! Watches: a ring buffer of recent revisions, and cursors that fall back to the history in the
//! database.
//!
//! Applied changes are published to the ring once per batch, which wakes the watchers of the
//! changed keys. Each watcher then reads at its own pace. A watcher costs no more than its cursor;
//! events are shared between watchers.
//!
//! Invariants: apply never waits for a watcher. A watcher receives every revision that touches its
//! range exactly once, in order and whole, or its stream ends with an error.

mod batches;
mod history;
mod interests;
mod ring;
mod set;
mod stream;
#[cfg(test)]
mod tests;
mod waking;
mod watchers;

pub(crate) use history::since;
pub(crate) use ring::{Cursor, Ring};
pub use set::{WatchItem, WatchSet};
pub(crate) use stream::{Watcher, refused};

use quorate_store::Event;
use quorate_types::Revision;
use std::sync::{Arc, OnceLock};

/// A part of the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pulled {
    /// Whole revisions, in order.
    pub(crate) revisions: Vec<Published>,
    /// Every revision up to and including this one is covered.
    pub(crate) complete: Revision,
}

/// All changes of one revision, shared by all watchers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Published {
    pub(crate) revision: Revision,
    pub(crate) events: Arc<Events>,
}

impl Published {
    pub(crate) fn new(revision: Revision, events: Vec<Event>) -> Self {
        let events = Events { whole: events.into(), bare: OnceLock::new() };
        Self { revision, events: Arc::new(events) }
    }
}

/// The events of a revision with the previous key-value pairs and, once a watcher needs that,
/// without them.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Events {
    whole: Arc<[Event]>,
    bare: OnceLock<Arc<[Event]>>,
}

impl Events {
    /// All events as they were recorded.
    pub(crate) fn whole(&self) -> &Arc<[Event]> {
        &self.whole
    }

    /// The events with or without the previous key-value pairs.
    pub(crate) fn with_prev_kv(&self, prev_kv: bool) -> &Arc<[Event]> {
        if prev_kv || self.whole.iter().all(|event| event.prev_kv.is_none()) {
            return &self.whole;
        }
        let bare = |event: &Event| Event { prev_kv: None, ..event.clone() };
        self.bare.get_or_init(|| self.whole.iter().map(bare).collect())
    }
}
