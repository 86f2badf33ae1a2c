//! Watches: a ring buffer of recent revisions, and cursors that fall back to the history in the
//! database.
//!
//! Applied changes are published to the ring once per batch, which wakes the watchers of the
//! changed keys. Each watcher then reads at its own pace, a limited number of bytes at a time. Ring
//! and history are indexed by key, so a watcher pays for its own events and not for those of
//! others.
//!
//! Invariants: apply never waits for a watcher. A watcher receives every revision that touches its
//! range exactly once, in order and whole, or its stream ends with an error.

mod blocks;
mod catch_up;
mod history;
mod interests;
mod key_order;
mod page;
mod part;
mod progress;
mod ring;
mod set;
mod stream;
#[cfg(test)]
mod tests;
mod waking;
mod watchers;

pub(crate) use ring::Ring;
pub use set::{WatchItem, WatchSet};
pub(crate) use stream::Watcher;

fn stopped() -> quorate_store::Error {
    quorate_store::Unavailability::Stopped.error()
}

fn replaced() -> quorate_store::Error {
    quorate_store::Error::unavailable("the member's state was replaced by an older one")
}
