//! Whether a member keeps up with the others. Pure.
//!
//! A follower whose disk hangs still answers polls and hears from its leader, but its watches stand still.

use quorate_seams::Monotonic;
use quorate_types::Revision;
use std::time::Duration;

/// The oldest revision that a member was found to lack, and when.
#[derive(Debug, Default)]
pub(super) struct Lag(Option<(Revision, Monotonic)>);

impl Lag {
    /// Records the revision that the member `has` while the `newest` is known to exist. Returns for
    /// how long it has been behind, at least.
    pub(super) fn record(&mut self, has: Revision, newest: Revision, now: Monotonic) -> Duration {
        self.0.take_if(|(lacked, _)| *lacked <= has);
        if has < newest {
            self.0.get_or_insert((newest, now));
        }
        self.0.map_or(Duration::ZERO, |(_, since)| now - since)
    }
}
