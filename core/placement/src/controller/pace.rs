//! How many moves may be in flight. Without a limit in the policy, that doubles while moves are quick. Pure.

use crate::Policy;
use quorate_seams::Monotonic;
use quorate_types::Revision;
use std::collections::VecDeque;
use std::time::Duration;

const MOST_MOVES: usize = 512;
/// A batch of moves is quick if all of them have ended within this time.
const QUICK: Duration = Duration::from_millis(500);

pub(super) struct Pace {
    least: usize,
    most: usize,
    limit: usize,
    /// The batches that may still turn out to be quick, the oldest first.
    batches: VecDeque<Batch>,
}

struct Batch {
    revision: Revision,
    moves: usize,
    slow_at: Monotonic,
}

impl Pace {
    pub(super) fn new<T: 'static>(policy: &Policy<T>) -> Self {
        let least = policy.get_max_moves();
        let most = if policy.has_max_moves() { least } else { MOST_MOVES };
        Self { least, most, limit: least, batches: VecDeque::new() }
    }

    /// How many moves may begin. A fast pace waits for room for a large batch.
    pub(super) fn room(&self, in_flight: usize) -> usize {
        let room = self.limit.saturating_sub(in_flight);
        if self.limit > self.least && room < self.limit / 2 { 0 } else { room }
    }

    /// Notes the moves that were created at a revision.
    pub(super) fn add(&mut self, revision: Revision, moves: usize, now: Monotonic) {
        self.batches.push_back(Batch { revision, moves, slow_at: now + QUICK });
    }

    /// `oldest` is the create revision of the oldest move in flight.
    pub(super) fn update(&mut self, oldest: Option<Revision>, now: Monotonic) {
        while let Some(batch) = self.batches.front() {
            if now >= batch.slow_at {
                self.limit = self.least.max(self.limit / 2);
            } else if oldest.is_none_or(|oldest| oldest > batch.revision) {
                self.limit = self.most.min(self.limit + batch.moves);
            } else {
                return;
            }
            self.batches.pop_front();
        }
    }

    /// The next moves may be of another kind.
    pub(super) fn reset(&mut self) {
        self.limit = self.least;
    }

    /// When [`Pace::room`] may change although no move ends.
    pub(super) fn next_update(&self) -> Option<Monotonic> {
        if self.limit <= self.least {
            return None;
        }
        self.batches.front().map(|batch| batch.slow_at)
    }
}
