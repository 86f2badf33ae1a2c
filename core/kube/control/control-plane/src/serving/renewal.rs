//! Renews the certificates that a server issues to itself, while it runs: before they expire, when the clock has been
//! set, and when the machine's addresses have changed.

use crate::serving::Cause;
use quorate_seams::{SharedClock, Task, WallTime, spawn};
use std::time::Duration;

/// Interval of the checks.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The age at which a certificate is renewed: four fifths of its year.
const MAX_AGE: Duration = Duration::from_secs(292 * 86_400);
/// How far the clock may be set back. Certificates are valid from a day before they were issued.
const MAX_CLOCK_SETBACK: Duration = Duration::from_secs(3_600);

/// When a certificate was issued, and for which names.
#[derive(Clone, Debug)]
pub(crate) struct Issued {
    pub(crate) at: WallTime,
    pub(crate) names: Vec<String>,
}

impl Issued {
    fn is_replaced_by(&self, next: &Self) -> bool {
        next.names != self.names
            || next.at.0.saturating_sub(self.at.0) > MAX_AGE
            || self.at.0.saturating_sub(next.at.0) > MAX_CLOCK_SETBACK
    }

    /// Calls `issue` whenever the certificate does not fit the time or the names, until the task is dropped.
    pub(crate) fn renew(
        mut self,
        what: &'static str,
        clock: SharedClock,
        mut names: impl FnMut() -> Vec<String> + Send + 'static,
        issue: impl Fn(&Self) -> Result<(), Cause> + Send + 'static,
    ) -> Task<()> {
        spawn(async move {
            loop {
                clock.tick(POLL_INTERVAL).await;
                let next = Self { at: clock.wall(), names: names() };
                if !self.is_replaced_by(&next) {
                    continue;
                }
                match issue(&next) {
                    Ok(()) => {
                        tracing::info!(names = ?next.names, "renewed {what}");
                        self = next;
                    }
                    Err(error) => tracing::warn!(%error, "cannot renew {what}, retrying"),
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_renewed_for_another_time_or_other_names() {
        let issued = |days: u64, name: &str| Issued {
            at: WallTime(Duration::from_secs(days * 86_400)),
            names: vec![name.to_owned()],
        };
        let first = issued(20_000, "a");
        for (days, name, is_due) in [
            (20_000, "a", false),
            (20_290, "a", false),
            (20_300, "a", true),
            (19_999, "a", true),
            (20_000, "b", true),
        ] {
            assert_eq!(first.is_replaced_by(&issued(days, name)), is_due, "{days} {name}");
        }
    }
}
