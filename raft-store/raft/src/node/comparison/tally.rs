//! Decides whose result of an entry counts. Pure.

use quorate_mvcc::Digest;
use std::collections::{BTreeMap, BTreeSet};

/// What is known of a voter's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Report {
    /// It has not answered yet.
    Pending,
    /// At its last answer, it had not come to the entry in question.
    Behind,
    /// The same, and it may need a snapshot of this leader, which openraft sends only between two
    /// batches: so it must not be waited for without end.
    NeedsSnapshot,
    /// The last call to it has failed.
    Unreachable,
    /// Its release does not compare results.
    Unsupported,
    /// It waits for a decision on this result.
    Computed(Digest),
    /// It has written the entry; it may not remember the result.
    Written(Option<Digest>),
}

/// What a member does with its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Write,
    /// It takes the state of this member, which has another result or remembers none.
    Follow(u64, Option<Digest>),
}

/// How long to wait for voters that lag or cannot be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// Until a majority has answered, and while those disagree.
    ForAgreement,
    ForMajority,
    /// While the log is replayed at the start: the member neither votes nor answers yet, so the
    /// others may be unable to go on.
    Never,
}

/// The verdict on `own`; `None` while more reports are needed. `reports` has every voter, and
/// `configs` their one set, or two in a joint configuration.
pub(super) fn tally(
    own: Digest,
    reports: &BTreeMap<u64, Report>,
    configs: &[BTreeSet<u64>],
    wait: Wait,
) -> Option<Verdict> {
    let of = |(member, digest): (u64, Digest)| match digest == own {
        true => Verdict::Write,
        false => Verdict::Follow(member, Some(digest)),
    };
    let with = |wanted: Report| reports.iter().filter(move |(_, report)| **report == wanted);
    let is_majority = |counts: &dyn Fn(Report) -> bool| {
        let counts = |id: &&u64| reports.get(id).is_some_and(|report| counts(*report));
        let within =
            |voters: &BTreeSet<u64>| 2 * voters.iter().filter(counts).count() > voters.len();
        !configs.is_empty() && configs.iter().all(within)
    };
    let written = reports.iter().filter_map(|(id, report)| match report {
        Report::Written(Some(digest)) => Some((*id, *digest)),
        _ => None,
    });
    if let Some(decided) = written.min_by_key(|(_, digest)| *digest != own) {
        return Some(of(decided));
    }
    let computed = reports.iter().filter_map(|(id, report)| match report {
        Report::Computed(digest) => Some((*id, *digest)),
        _ => None,
    });
    // The last of equal ones is taken, and so the lowest id.
    let commonest =
        computed.clone().rev().max_by_key(|(_, digest)| with(Report::Computed(*digest)).count());
    if let Some((_, digest)) = commonest
        && is_majority(&|report| report == Report::Computed(digest))
    {
        return commonest.map(of);
    }
    let any = |report| with(report).next().is_some();
    if wait == Wait::ForAgreement
        && [Report::Pending, Report::Behind, Report::NeedsSnapshot].into_iter().any(any)
    {
        return None;
    }
    if wait == Wait::Never && any(Report::Pending) {
        return None;
    }
    if let Some((member, _)) = with(Report::Written(None)).next() {
        return Some(Verdict::Follow(*member, None));
    }
    let has_answered =
        |report| !matches!(report, Report::Pending | Report::Behind | Report::Unreachable);
    let is_disputed = computed.clone().any(|(_, digest)| digest != own);
    let must_wait = match wait {
        Wait::Never => return Some(Verdict::Write),
        _ if !is_majority(&has_answered) => true,
        Wait::ForAgreement => is_disputed && any(Report::Unreachable),
        Wait::ForMajority => false,
    };
    (!must_wait).then(|| commonest.map_or(Verdict::Write, of))
}

#[cfg(test)]
mod tests {
    use super::Report::{
        Behind, Computed, NeedsSnapshot, Pending, Unreachable, Unsupported, Written,
    };
    use super::Verdict::{Follow, Write};
    use super::Wait::{ForAgreement, ForMajority, Never};
    use super::*;
    use quorate_types::Revision;

    const fn digest(checksum: u32) -> Digest {
        Digest { revision: Revision(7), checksum }
    }

    #[test]
    fn the_second_of_three_members_writes_only_what_counts() {
        let [own, other, third] = [1, 2, 3].map(digest);
        for (first, last, wait, expected) in [
            (Computed(own), Pending, ForAgreement, Some(Write)),
            (Computed(other), Pending, ForAgreement, None),
            (Computed(other), Computed(other), ForAgreement, Some(Follow(1, Some(other)))),
            (Computed(other), Computed(own), ForAgreement, Some(Write)),
            (Computed(third), Computed(other), ForAgreement, Some(Follow(1, Some(third)))),
            (Pending, Written(Some(other)), ForAgreement, Some(Follow(3, Some(other)))),
            (Computed(other), Unreachable, ForAgreement, None),
            (Computed(other), Unreachable, ForMajority, Some(Follow(1, Some(other)))),
            (Unreachable, Computed(other), ForMajority, Some(Write)),
            (Unreachable, Pending, ForMajority, None),
            (Unreachable, Pending, Never, None),
            (Unreachable, Unreachable, Never, Some(Write)),
            (Computed(other), Behind, Never, Some(Write)),
            (Computed(other), Behind, ForAgreement, None),
            (Unreachable, Behind, ForMajority, None),
            (Unreachable, NeedsSnapshot, ForAgreement, None),
            (Unreachable, NeedsSnapshot, ForMajority, Some(Write)),
            (Unsupported, Unreachable, ForAgreement, Some(Write)),
            (Written(None), Pending, ForAgreement, None),
            (Written(None), Unreachable, ForAgreement, Some(Follow(1, None))),
        ] {
            let reports = BTreeMap::from([(1, first), (2, Computed(own)), (3, last)]);
            let found = tally(own, &reports, &[BTreeSet::from([1, 2, 3])], wait);
            assert_eq!(found, expected, "{reports:?} {wait:?}");
        }
    }

    #[test]
    fn a_joint_configuration_needs_both_majorities_and_an_unknown_one_has_none() {
        let (own, configs) = (digest(1), [BTreeSet::from([1]), BTreeSet::from([1, 2])]);
        let reports = BTreeMap::from([(1, Computed(own)), (2, Pending)]);
        assert_eq!(tally(own, &reports, &configs[..1], ForMajority), Some(Write));
        assert_eq!(tally(own, &reports, &configs, ForMajority), None);
        assert_eq!(tally(own, &BTreeMap::new(), &[], ForMajority), None);
    }
}
