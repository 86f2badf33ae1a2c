//! Limits how many bytes of lists and large bodies one user moves per second while others use the server: a token
//! bucket for each user.
//!
//! It applies after a part of a list is read, and before a large body is. Permits and thread priorities decide who runs
//! first, but page faults, copies in the kernel and evicted caches delay every thread of the machine. Only doing less
//! of that work helps.
//!
//! Invariants: a user who has the server to itself never waits; no user waits for the bytes of another one; a waiting
//! request holds no place in a queue, so it blocks nobody if it is not polled or is dropped.

use quorate_seams::Monotonic;
use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

/// The default rate, in bytes per second for each processor.
const BYTES_PER_PROCESSOR: u64 = 16 << 20;
/// A full bucket holds the bytes of this much time.
const BURST: Duration = Duration::from_secs(8);
/// The longest wait. Requests that are given up stay charged, and must not lock their user out for long.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// A user counts as active for this time after a request.
const ACTIVE_WINDOW: Duration = Duration::from_secs(10);
/// Time between two searches for full buckets, which need no entry.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(60);

/// The buckets of all users.
#[derive(Debug)]
pub(crate) struct RateLimit {
    bytes_per_second: NonZero<u64>,
    /// When each user's bucket will be full again.
    full_at: BTreeMap<Arc<str>, Monotonic>,
    tidied: Option<Monotonic>,
    /// The latest request, and the latest one of any other user.
    latest: [Option<(Arc<str>, Monotonic)>; 2],
    /// The sum of all waits.
    throttled: Duration,
}

impl RateLimit {
    /// With the default rate for this machine.
    pub(crate) fn new() -> Self {
        let rate = BYTES_PER_PROCESSOR.saturating_mul(super::processors() as u64);
        Self {
            bytes_per_second: NonZero::new(rate).unwrap_or(NonZero::<u64>::MIN),
            full_at: BTreeMap::new(),
            tidied: None,
            latest: [None, None],
            throttled: Duration::ZERO,
        }
    }

    /// Sets the rate of each user.
    pub(crate) fn set(&mut self, bytes_per_second: NonZero<u64>) {
        self.bytes_per_second = bytes_per_second;
    }

    /// How long requests have had to wait, in total.
    pub(crate) fn throttled(&self) -> Duration {
        self.throttled
    }

    /// Records a request of any kind.
    pub(crate) fn note_request(&mut self, user: &Arc<str>, now: Monotonic) {
        if self.latest[0].as_ref().is_some_and(|(latest, _)| latest != user) {
            self.latest.swap(0, 1);
        }
        self.latest[0] = Some((Arc::clone(user), now));
    }

    /// Takes bytes from a user's bucket. Returns how long to wait before they are processed.
    pub(crate) fn take(&mut self, user: &Arc<str>, bytes: usize, now: Monotonic) -> Duration {
        let mut latest = self.latest.iter().flatten();
        if !latest.any(|(other, at)| other != user && now < *at + ACTIVE_WINDOW) {
            return Duration::ZERO;
        }
        if self.tidied.is_none_or(|tidied| now >= tidied + CLEANUP_INTERVAL) {
            self.full_at.retain(|_, full_at| *full_at > now);
            self.tidied = Some(now);
        }
        let nanoseconds = (bytes as u64).saturating_mul(1_000_000_000) / self.bytes_per_second;
        let full_at = self.full_at.entry(Arc::clone(user)).or_insert(now);
        let owed = (*full_at).max(now) - now;
        let owed = (owed + Duration::from_nanos(nanoseconds)).min(BURST + MAX_WAIT);
        *full_at = now + owed;
        let wait = owed.saturating_sub(BURST);
        self.throttled += wait;
        wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const START: Monotonic = Monotonic(Duration::ZERO);

    /// A limit of 1,000 bytes a second, and two users.
    fn limit() -> (RateLimit, Arc<str>, Arc<str>) {
        let mut limit = RateLimit::new();
        limit.set(NonZero::new(1000).unwrap());
        (limit, "mallory".into(), "alice".into())
    }

    #[test]
    fn a_user_is_limited_only_while_another_one_is_active() {
        let (mut limit, mallory, alice) = limit();
        limit.note_request(&mallory, START);
        assert_eq!(limit.take(&mallory, 1_000_000, START), Duration::ZERO);
        for user in [&alice, &mallory, &mallory] {
            limit.note_request(user, START);
        }
        assert_eq!(limit.take(&mallory, 9000, START), SECOND, "what came before is not counted");
        assert_eq!(limit.take(&mallory, 1_000_000, START + ACTIVE_WINDOW), Duration::ZERO);
    }

    #[test]
    fn after_a_burst_bytes_flow_at_the_rate() {
        let (mut limit, mallory, alice) = limit();
        limit.note_request(&alice, START);
        limit.note_request(&mallory, START);
        assert_eq!(limit.take(&mallory, 8000, START), Duration::ZERO);
        assert_eq!(limit.take(&mallory, 1000, START), SECOND);
        assert_eq!(limit.take(&mallory, 2000, START), 3 * SECOND);
        assert_eq!(limit.take(&alice, 8000, START), Duration::ZERO, "she has her own bucket");
        assert_eq!(limit.take(&mallory, 2000, START + 5 * SECOND), Duration::ZERO);
        assert_eq!(limit.throttled(), 4 * SECOND);
    }

    #[test]
    fn the_wait_is_capped() {
        let (mut limit, mallory, alice) = limit();
        limit.note_request(&alice, START);
        for _ in 0..3 {
            assert_eq!(limit.take(&mallory, usize::MAX, START), MAX_WAIT);
        }
        let later = START + MAX_WAIT + BURST;
        limit.note_request(&alice, later);
        assert_eq!(limit.take(&mallory, 8000, later), Duration::ZERO);
    }

    #[test]
    fn full_buckets_are_forgotten() {
        let (mut limit, mallory, alice) = limit();
        limit.note_request(&alice, START);
        for number in 0..100 {
            limit.take(&number.to_string().into(), 1000, START);
        }
        limit.note_request(&alice, START + CLEANUP_INTERVAL);
        limit.take(&mallory, 1000, START + CLEANUP_INTERVAL);
        assert_eq!(limit.full_at.len(), 1);
    }
}
