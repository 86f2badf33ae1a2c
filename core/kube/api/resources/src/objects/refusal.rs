//! Which of several groups an error concerns, and which errors concern every request. Pure.

use super::attempt::Attempt;
use super::prepare::PreparedGroup;
use crate::{Error, GroupKind, ObjectKey};
use std::collections::BTreeMap;

/// The errors of groups that cannot be written, by their position among those of an attempt.
pub(super) type Refused = BTreeMap<usize, Error>;

/// Whether an error concerns every request, not just this one: the store is unreachable, another leader was
/// elected, or the outcome is unknown.
pub(super) fn is_general(error: &Error) -> bool {
    use quorate_store::Error as Store;
    let Error::Store(error) = error else { return false };
    !matches!(
        error,
        Store::EmptyKey
            | Store::KeyNotFound { .. }
            | Store::ValueProvided { .. }
            | Store::LeaseProvided { .. }
            | Store::DuplicateKey { .. }
            | Store::TooManyOps { .. }
            | Store::TooLarge { .. }
            | Store::Invalid { .. }
            | Store::NoSpace
            | Store::LeaseNotFound(_)
    )
}

/// Refuses the group that the error concerns. If that is unknown, the groups have to be attempted
/// separately.
///
/// # Errors
/// It concerns every request.
pub(super) fn blame(groups: &[PreparedGroup<'_>], error: Error) -> Result<Attempt, Error> {
    if is_general(&error) {
        return Err(error);
    }
    if groups.len() == 1 {
        return Ok(Attempt::Refused(Refused::from([(0, error)])));
    }
    if matches!(error, Error::Store(quorate_store::Error::NoSpace)) {
        return Ok(grows(groups, &error));
    }
    let guilty = about(&error).and_then(|(kind, key)| {
        groups.iter().position(|group| {
            group.changes.iter().any(|change| {
                let object = &change.planned.next;
                object.key() == *key && object.group_kind() == *kind
            })
        })
    });
    Ok(match guilty {
        Some(position) => Attempt::Refused(Refused::from([(position, error)])),
        None => Attempt::Split,
    })
}

/// A full store still accepts deletions and small changes: groups that create objects are refused,
/// and the rest is attempted without them.
fn grows(groups: &[PreparedGroup<'_>], error: &Error) -> Attempt {
    let creates =
        |group: &PreparedGroup<'_>| group.changes.iter().any(|change| change.planned.old.is_none());
    let creating = groups.iter().enumerate().filter(|(_, group)| creates(group));
    let refused: Refused = creating.map(|(at, _)| (at, error.clone())).collect();
    if refused.is_empty() { Attempt::Split } else { Attempt::Refused(refused) }
}

/// The object that an error names. An object that occurs twice is not the fault of one group.
fn about(error: &Error) -> Option<(&GroupKind, &ObjectKey)> {
    match error {
        Error::NotFound { kind, key }
        | Error::AlreadyExists { kind, key }
        | Error::Conflict { kind, key, .. }
        | Error::Invalid { kind, key, .. }
        | Error::NamespaceMissing { kind, key, .. }
        | Error::NamespaceTerminating { kind, key, .. }
        | Error::TooLarge { kind, key, .. }
        | Error::Rejected { kind, key, .. }
        | Error::Denied { kind, key, .. } => Some((kind, key)),
        _ => None,
    }
}
