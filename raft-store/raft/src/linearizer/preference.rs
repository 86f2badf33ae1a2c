//! Which voters a confirmation asks first, and how long it waits before it asks the others.
//!
//! Invariant: safety depends on nothing here. Whoever is asked, a majority has to answer.

use crate::peers::Peers;
use quorate_seams::Moment;
use quorate_seams::sync::Mutex;
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::time::Duration;

/// What an answer may take beyond one and a half round trips.
const SLACK: Duration = Duration::from_millis(2);

/// When each voter last left a confirmation waiting.
#[derive(Debug, Default)]
pub(super) struct Preference(Mutex<BTreeMap<u64, Moment>>);

impl Preference {
    /// Sorts the nearest voter first. One that has left a confirmation waiting comes last, until it
    /// answers again.
    pub(super) fn sort(&self, voters: &mut [u64], peers: &Peers) {
        let mut missed = self.0.lock();
        if !missed.is_empty() {
            let followed = peers.last_followed();
            missed.retain(|id, missed| {
                voters.contains(id) && !followed.iter().any(|(at, by)| by == id && *at > *missed)
            });
        }
        voters.sort_by_cached_key(|id| {
            (missed.contains_key(id), peers.round_trip(MemberId(*id)).unwrap_or(Duration::MAX))
        });
    }

    pub(super) fn record_miss(&self, voter: u64) {
        self.0.lock().insert(voter, Moment::now());
    }
}

/// How long the answers of these voters are awaited before the others are asked.
pub(super) fn patience(asked: &[u64], peers: &Peers) -> Duration {
    let farthest = asked.iter().filter_map(|id| peers.round_trip(MemberId(*id))).max();
    farthest.unwrap_or_default() * 3 / 2 + SLACK
}
