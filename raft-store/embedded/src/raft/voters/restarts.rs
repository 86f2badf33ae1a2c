//! Recognizes a voter that keeps crashing, and is back each time before it has been silent for long.

use quorate_seams::Monotonic;
use std::collections::VecDeque;
use std::time::Duration;

/// This many restarts within [`WINDOW`] are frequent.
const FREQUENT: usize = 3;
const WINDOW: Duration = Duration::from_secs(300);

/// The recent restarts of one member.
#[derive(Debug, Default)]
pub(super) struct Restarts {
    uptime: Option<Duration>,
    /// The oldest first.
    times: VecDeque<Monotonic>,
}

impl Restarts {
    /// Only restarts with a vote count: a voter that stops in order gives its vote to a standby first.
    pub(super) fn observe(&mut self, now: Monotonic, uptime: Option<Duration>, is_voter: bool) {
        if is_voter && uptime < self.uptime {
            self.times.push_back(now);
        }
        self.uptime = uptime;
        while self.times.len() > FREQUENT || self.times.front().is_some_and(|at| now - *at > WINDOW)
        {
            self.times.pop_front();
        }
    }

    pub(super) fn are_frequent(&self) -> bool {
        self.times.len() == FREQUENT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_third_crash_of_a_voter_counts_until_the_first_is_old() {
        let mut restarts = Restarts::default();
        let mut observe = |now, uptime, is_voter| {
            let uptime = Some(Duration::from_secs(uptime));
            restarts.observe(Monotonic(Duration::from_secs(now)), uptime, is_voter);
            restarts.are_frequent()
        };
        assert!(!observe(0, 90, true));
        assert!(!observe(10, 4, true));
        assert!(!observe(20, 3, true));
        assert!(!observe(30, 2, false));
        assert!(observe(40, 1, true));
        assert!(observe(310, 271, false));
        assert!(!observe(311, 272, false));
    }
}
