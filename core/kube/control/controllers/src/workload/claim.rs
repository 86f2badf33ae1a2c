//! Ownership: which objects a controller owns, adopts or releases.

use crate::objects::edit;
use quorate_resources::{Change, Object};
use quorate_types::{Selector, Uid};
use std::sync::Arc;

/// What to do with an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    /// It is owned and matches the selector.
    Keep,
    /// It has no controller and matches: adopt it.
    Adopt,
    /// It is owned and no longer matches: release it.
    Release,
    /// It has another controller, or has none and does not match.
    Ignore,
}

/// Decides what to do with an object. An owner that is being deleted neither adopts nor releases
/// objects.
pub(crate) fn claim(owner: &Object, selector: &Selector, object: &Object) -> Claim {
    let ours = |uid: &Uid| owner.metadata.uid.as_ref() == Some(uid);
    let fits = selector.matches_map(&object.metadata.labels);
    let deleting = owner.metadata.is_deleting();
    match object.metadata.controller() {
        Some(reference) if !ours(&reference.uid) => Claim::Ignore,
        Some(_) if fits || deleting => Claim::Keep,
        Some(_) => Claim::Release,
        None if fits && !deleting && !object.metadata.is_deleting() => Claim::Adopt,
        None => Claim::Ignore,
    }
}

/// The write that adopts or releases an object, if needed.
pub(crate) fn change(claim: Claim, owner: &Object, object: &Arc<Object>) -> Option<Change> {
    match claim {
        Claim::Adopt => Some(edit::changed(object, |it| {
            it.metadata.owner_references.push(owner.owner_reference());
        })),
        Claim::Release => Some(release(owner.metadata.uid.as_ref()?, object)),
        Claim::Keep | Claim::Ignore => None,
    }
}

/// The write that removes the owner reference from an object.
pub(crate) fn release(owner: &Uid, owned: &Arc<Object>) -> Change {
    edit::changed(owned, |it| it.metadata.owner_references.retain(|by| by.uid != *owner))
}
