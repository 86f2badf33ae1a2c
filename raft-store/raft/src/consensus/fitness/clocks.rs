//! Compares this member's wall clock with those of the voters, which tell theirs in the answers to probes.
//!
//! Invariant: a clock counts as off only if a majority says so. Of two that differ, neither does.

use crate::node::RaftNode;
use crate::peers::PROBE_TIMEOUT;
use quorate_seams::Moment;

/// A clock that is farther than this from the majority is off.
pub(super) const TOLERANCE_MILLIS: u64 = 10_000;

/// By how many milliseconds this member's clock is ahead of those of a majority of the voters; negative if it is behind.
pub(super) fn offset_from_majority(node: &RaftNode) -> i64 {
    let members = node.membership();
    let fresh_since = Moment::now() - (PROBE_TIMEOUT + node.timing().election_max);
    let others = node.peers.fitness.others.lock();
    let offset = |id| {
        let (at, offset) = others.get(&id)?.clock_offset?;
        (at > fresh_since).then_some(offset)
    };
    // This member, and a voter whose time is not known, count as agreeing.
    agreed(members.voter_ids().map(|id| offset(id).unwrap_or(0)).collect())
}

/// The greatest offset that more than half of these reach, in the same direction.
fn agreed(mut offsets: Vec<i64>) -> i64 {
    offsets.sort_unstable();
    let Some(last) = offsets.len().checked_sub(1) else { return 0 };
    let lower_median = offsets[last / 2];
    let upper_median = offsets[last.div_ceil(2)];
    0.clamp(lower_median, upper_median)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_makes_a_clock_wrong() {
        for (offsets, expected) in [
            (&[][..], 0),
            (&[0], 0),
            (&[0, 900], 0),
            (&[0, 900, 0], 0),
            (&[0, 900, 800], 800),
            (&[0, -900, -800], -800),
            (&[0, -900, 800], 0),
            (&[0, 0, 900, 800], 0),
            (&[0, 700, 900, 800], 700),
            (&[0, -5, 700, 900, 800], 700),
        ] {
            assert_eq!(agreed(offsets.to_vec()), expected, "{offsets:?}");
        }
    }
}
