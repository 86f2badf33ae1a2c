//! When nodes renew their leases: spread over the heartbeat interval, but many nodes at once, so
//! that their writes share transactions.

use quorate_seams::Monotonic;
use std::time::Duration;

/// The heartbeat interval has this many slots. In each slot a part of the nodes renew their leases.
const SLOTS: u32 = 16;

/// The time until a node's next slot. Each node has one slot per interval, together with a sixteenth of all nodes.
pub(crate) fn until_slot(node: &str, every: Duration, now: Monotonic) -> Duration {
    let step = (every / SLOTS).max(Duration::from_millis(1));
    let (steps, within) = (now.0.as_nanos() / step.as_nanos(), now.0.as_nanos() % step.as_nanos());
    let slot = name_hash(node) / (u32::MAX / SLOTS + 1);
    let present = u32::try_from(steps % u128::from(SLOTS)).unwrap_or(0);
    // The present slot is over for this node: its next one is at most a whole interval away.
    let later = (slot + SLOTS - present - 1) % SLOTS + 1;
    (step * later).saturating_sub(Duration::from_nanos(u64::try_from(within).unwrap_or(0)))
}

/// Whether a lease of this age, valid for `lease`, can wait for the node's next slot. In its own
/// slot a node always renews its lease. After a start the reconciler receives thousands of nodes at
/// once, and most of them have renewed their leases shortly before.
pub(crate) fn can_wait(age: Duration, next: Duration, every: Duration, lease: Duration) -> bool {
    next <= every - every / SLOTS && age + next < lease / 2
}

/// A hash whose upper bits differ between names that differ in one digit.
fn name_hash(name: &str) -> u32 {
    const HASH_MULTIPLIER: u32 = 0x9e37_79b1;
    let mixed = name.bytes().fold(0_u32, |hash, byte| {
        let hash = (hash ^ u32::from(byte)).wrapping_mul(HASH_MULTIPLIER);
        hash ^ (hash >> 15)
    });
    mixed.wrapping_mul(HASH_MULTIPLIER)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn fresh_leases_wait_for_their_slot_after_a_start() {
        let (every, lease) = (Duration::from_secs(10), Duration::from_secs(40));
        for (age, next, waits) in [(3, 5, true), (14, 5, true), (15, 5, false), (10, 10, false)] {
            let (age, next) = (Duration::from_secs(age), Duration::from_secs(next));
            assert_eq!(can_wait(age, next, every, lease), waits, "{age:?} {next:?}");
        }
        for second in 0..10 {
            let now = Monotonic(Duration::from_secs(second));
            let slot = now + until_slot("simulated-1", every, now);
            assert!(!can_wait(every, until_slot("simulated-1", every, slot), every, lease));
        }
    }

    #[test]
    fn heartbeats_are_spread_and_come_in_time() {
        let every = Duration::from_secs(10);
        let start = Monotonic(Duration::from_millis(123_456));
        let mut slots = BTreeMap::<Monotonic, u32>::new();
        for number in 0..5000 {
            let node = format!("simulated-{number}");
            let first = start + until_slot(&node, every, start);
            assert!(first > start && first - start <= every);
            assert_eq!(first + until_slot(&node, every, first), first + every, "{node}");
            *slots.entry(first).or_default() += 1;
        }
        assert_eq!(slots.len(), 16);
        assert!(slots.values().all(|nodes| (200..=450).contains(nodes)), "{slots:?}");
    }
}
