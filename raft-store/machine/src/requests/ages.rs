//! How old the remembered requests are. Cluster version 7 keeps this after the count of the requests.

use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Ages {
    /// The leader's clock at the latest request.
    wall: Timestamp,
    /// A time that follows that clock forward, and stands while the clock is set back. Requests are stamped with it.
    pub(super) now: Timestamp,
    pub(super) ids: Young,
    pub(super) keys: Young,
    /// The revision at which the newest forgotten key was applied.
    pub(super) forgotten_keys: i64,
    /// The bytes that young keys may take, for the status.
    pub(super) key_budget: u64,
}

/// The requests of one queue that are kept whatever the window is.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Young {
    /// The number and the stamp of the oldest.
    pub(super) oldest: Option<(u64, Timestamp)>,
    pub(super) bytes: u64,
}

impl Ages {
    pub(super) fn advance_to(&mut self, wall: Timestamp) {
        self.now = self.now + (wall - self.wall);
        self.wall = wall;
    }
}

impl Young {
    /// Whether the oldest has reached this age.
    pub(super) fn has_aged(&self, now: Timestamp, age: Duration) -> bool {
        self.oldest.is_some_and(|(_, stamp)| now - stamp >= age)
    }
}
