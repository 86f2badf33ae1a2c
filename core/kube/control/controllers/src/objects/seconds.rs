//! Durations in objects, which are signed numbers of seconds.

use std::time::Duration;

/// The duration of this many seconds; zero for negative numbers.
pub(crate) fn seconds(number: impl Into<i64>) -> Duration {
    Duration::from_secs(u64::try_from(number.into()).unwrap_or(0))
}
