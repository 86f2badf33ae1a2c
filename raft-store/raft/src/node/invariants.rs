//! What must hold between Raft, log and state, checked when openraft calls the adapters.
//!
//! A failed check returns an error to openraft, which stops this member as a failed disk would:
//! [`crate::Consensus::ended`] returns the reason. The process and its other members continue.

use crate::types::{LogId, Vote};
use quorate_types::LogIndex;
use std::cmp::Ordering;
use std::io;

/// Checks a vote that is about to replace the saved one.
pub(crate) fn check_vote(saved: &Vote, new: &Vote) -> Result<(), io::Error> {
    // Votes for two candidates in the same term are not comparable: only one of them may exist.
    let replaces = matches!(new.partial_cmp(saved), Some(Ordering::Greater | Ordering::Equal));
    hold(replaces, || format!("a vote is never replaced by a lower one: {saved} by {new}"))
}

/// Checks a committed index that is about to replace the saved one.
pub(crate) fn check_committed(
    saved: Option<LogIndex>,
    new: Option<LogId>,
) -> Result<(), io::Error> {
    let new = new.map(|id| LogIndex(id.index));
    hold(new >= saved, || {
        format!("the committed index never decreases: {} to {}", number(saved), number(new))
    })
}

/// Checks a truncation that is about to leave `last` as the last entry of the log.
pub(crate) fn check_truncation(
    committed: Option<LogIndex>,
    last: Option<LogIndex>,
) -> Result<(), io::Error> {
    hold(last >= committed, || {
        let (last, committed) = (number(last), number(committed));
        format!("a committed entry is never truncated: after {last}, {committed} is committed")
    })
}

/// Checks entries from `first` to `last` that are about to be applied.
pub(crate) fn check_apply(
    applied: Option<LogIndex>,
    (first, last): (LogIndex, LogIndex),
    count: usize,
    committed: Option<LogIndex>,
) -> Result<(), io::Error> {
    hold(Some(last) <= committed, || {
        format!("only committed entries are applied: {last} before {}", number(committed))
    })?;
    let next = applied.map_or(first, |applied| LogIndex(applied.0 + 1));
    let contiguous = last.0.checked_sub(first.0).is_some_and(|more| more + 1 == count as u64);
    hold(first <= next && contiguous, || {
        format!(
            "no entry is left out when the log is applied: {count} from {first} to {last} after {}",
            number(applied)
        )
    })
}

fn number(index: Option<LogIndex>) -> String {
    index.map_or_else(|| "none".to_owned(), |index| index.to_string())
}

fn hold(holds: bool, broken: impl FnOnce() -> String) -> Result<(), io::Error> {
    if holds {
        return Ok(());
    }
    Err(io::Error::other(format!("invariant violated (please report this bug): {}", broken())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;

    fn at(index: u64) -> Option<LogIndex> {
        Some(LogIndex(index))
    }

    #[test]
    fn only_a_higher_vote_or_the_same_one_replaces_a_vote() {
        let saved = Vote::new(3, 1);
        for higher in [saved, Vote::new_committed(3, 1), Vote::new(4, 1), Vote::new_committed(3, 2)]
        {
            assert!(check_vote(&saved, &higher).is_ok(), "{higher}");
        }
        for lower in [Vote::new(2, 1), Vote::new_committed(2, 2), Vote::new(3, 2)] {
            assert!(check_vote(&saved, &lower).is_err(), "{lower}");
        }
        assert!(check_vote(&Vote::new_committed(3, 1), &saved).is_err());
    }

    #[test]
    fn committed_entries_are_never_truncated() {
        assert!(check_committed(None, None).is_ok());
        assert!(check_committed(at(4), Some(log_id(1, 4))).is_ok());
        assert!(check_committed(at(4), Some(log_id(9, 3))).is_err());
        assert!(check_truncation(at(4), at(4)).is_ok());
        assert!(check_truncation(None, None).is_ok());
        assert!(check_truncation(at(4), at(3)).is_err());
        assert!(check_truncation(at(4), None).is_err());
    }

    #[test]
    fn entries_are_applied_once_they_are_committed_and_without_a_gap() {
        let check = |applied, (first, last): (u64, u64), count, committed| {
            check_apply(applied, (LogIndex(first), LogIndex(last)), count, committed).is_ok()
        };
        assert!(check(at(4), (5, 7), 3, at(7)));
        assert!(check(None, (0, 0), 1, at(0)));
        assert!(check(at(4), (3, 7), 5, at(9)), "entries that are applied already are skipped");
        assert!(!check(at(4), (5, 7), 3, at(6)), "not committed");
        assert!(!check(at(4), (5, 7), 3, None), "nothing is committed");
        assert!(!check(at(4), (6, 7), 2, at(7)), "a gap before");
        assert!(!check(at(4), (5, 7), 2, at(7)), "a gap within");
    }
}
