//! Limits how often a lasting problem is logged.

use quorate_seams::Monotonic;
use std::time::Duration;

/// The interval at which a message is repeated.
const INTERVAL: Duration = Duration::from_secs(60);

/// Lets the first occurrence of a problem through, and later ones once a minute.
#[derive(Debug, Default)]
pub(super) struct LogThrottle {
    last: Option<Monotonic>,
}

impl LogThrottle {
    /// Whether to log the problem now.
    pub(super) fn allows(&mut self, now: Monotonic) -> bool {
        let is_due = self.last.is_none_or(|last| now >= last + INTERVAL);
        if is_due {
            self.last = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_that_lasts_is_logged_at_once_and_then_every_minute() {
        let mut throttle = LogThrottle::default();
        let at = |seconds| Monotonic::default() + Duration::from_secs(seconds);
        let logged: Vec<u64> = (0..150).filter(|second| throttle.allows(at(*second))).collect();
        assert_eq!(logged, [0, 60, 120]);
    }
}
