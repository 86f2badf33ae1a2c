//! Invariants that must hold from one batch of entries to the next, checked before a batch is
//! written.
//!
//! A failed check stops the member in an orderly way: [`crate::Mvcc::apply`] writes nothing and
//! returns [`Error::Invariant`], and consensus reports that as the reason why the member has
//! stopped. The documentation of the crate lists all checks.

use crate::Error;
use crate::apply::Effects;
use crate::db::meta::Meta;
use quorate_types::{LogIndex, Revision, Term};

/// Checks an entry that is about to be applied.
pub(crate) fn check_term(applied: Term, next: Term) -> Result<(), Error> {
    hold(next >= applied, "the term of applied entries never decreases")
}

/// Checks a batch that is about to be written.
pub(crate) fn check_batch(before: &Meta, effects: &Effects) -> Result<(), Error> {
    let after = &effects.meta;
    let dense =
        |revision: Revision, (next, _): &(Revision, _)| (*next == revision.next()).then_some(*next);
    let last = effects.revisions.iter().try_fold(before.revision, dense);
    hold(last == Some(after.revision), "every write makes the revision one greater")?;
    hold(after.compacted >= before.compacted, "the compacted revision never decreases")?;
    hold(after.compacted <= after.revision, "the compacted revision never passes the current one")?;
    hold(after.version >= before.version, "the cluster's version never decreases")?;
    hold(after.applied.index >= before.applied.index, "the applied index never decreases")
}

/// Checks, before a batch is computed, that at most one earlier batch is not written yet. `after`
/// is the last entry before that one.
pub(crate) fn check_ahead(after: Option<LogIndex>, written: &Meta) -> Result<(), Error> {
    hold(after <= written.applied.index, "at most one batch is computed and not written")
}

/// Checks the order of a batch that is about to be written. `after` is the last entry before it.
pub(crate) fn check_order(after: Option<LogIndex>, written: &Meta) -> Result<(), Error> {
    hold(after == written.applied.index, "a batch is written to the state that it was computed on")
}

fn hold(holds: bool, invariant: &'static str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error::Invariant { invariant }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Applied;
    use crate::auth::AuthEffects;
    use crate::db::Batch;

    fn meta(index: u64, revision: i64, compacted: i64) -> Meta {
        Meta {
            applied: Applied { index: Some(LogIndex(index)), ..Applied::default() },
            revision: Revision(revision),
            compacted: Revision(compacted),
            ..Meta::default()
        }
    }

    fn broken(after: Meta, revisions: &[i64]) -> Option<&'static str> {
        let effects = Effects {
            batch: Batch::default(),
            written: Vec::new(),
            index: crate::index::Index::default(),
            watched: false,
            meta: after,
            outcomes: Vec::new(),
            revisions: revisions.iter().map(|main| (Revision(*main), Vec::new())).collect(),
            leases: Vec::new(),
            auth: AuthEffects::default(),
            outdated: 0,
            computed: Vec::new(),
        };
        match check_batch(&meta(7, 5, 3), &effects) {
            Err(Error::Invariant { invariant }) => Some(invariant),
            _ => None,
        }
    }

    #[test]
    fn a_batch_must_continue_the_state_that_it_is_applied_to() {
        assert_eq!(broken(meta(7, 5, 3), &[]), None);
        assert_eq!(broken(meta(9, 7, 7), &[6, 7]), None);
        let dense = Some("every write makes the revision one greater");
        assert_eq!(broken(meta(9, 7, 3), &[7]), dense, "one is missing");
        assert_eq!(broken(meta(9, 7, 3), &[6, 6]), dense, "one comes twice");
        assert_eq!(broken(meta(9, 7, 3), &[6]), dense, "the last one is not the current one");
        let compacted = "the compacted revision never passes the current one";
        assert_eq!(broken(meta(9, 6, 7), &[6]), Some(compacted));
        let decreases = "the compacted revision never decreases";
        assert_eq!(broken(meta(9, 6, 2), &[6]), Some(decreases));
        assert_eq!(broken(meta(6, 5, 3), &[]), Some("the applied index never decreases"));
        let older = Meta { version: 2, ..meta(7, 5, 3) };
        assert_eq!(broken(older, &[]), Some("the cluster's version never decreases"));
    }
}
