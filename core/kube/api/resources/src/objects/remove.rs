//! How objects are deleted: marks, grace periods and finalizers. Pure.

use super::plan::{Effect, PlannedChange};
use super::{DeleteOptions, Propagation, stored};
use crate::{Error, KindInfo, Object, Operation, timestamp};
use quorate_seams::WallTime;
use std::sync::Arc;

/// The finalizer that keeps an object until no other object refers to it as an owner.
const ORPHAN: &str = "orphan";
/// The finalizer that keeps an object until its dependents are gone.
const FOREGROUND: &str = "foregroundDeletion";

/// Builds the object after a deletion request. Unless the request names a policy, the finalizers decide it.
pub(super) fn delete<'i>(
    info: &'i KindInfo,
    options: &DeleteOptions,
    old: Arc<Object>,
    given_old: bool,
    now: WallTime,
) -> Result<PlannedChange<'i>, Error> {
    preconditions(options, &old)?;
    let grace = grace_seconds(info, options, &old);
    let mut next = Object::clone(&old);
    if options.names_propagation || options.propagation != Propagation::Background {
        finalizers(&mut next, options.propagation);
    }
    let shorter = next.metadata.deletion_grace_period_seconds.is_none_or(|before| grace < before);
    if !next.metadata.is_deleting() {
        // Controllers that watch only the generation have to learn of the deletion.
        next.metadata.generation = next.metadata.generation.map(|it| it.saturating_add(1));
    }
    if !next.metadata.is_deleting() || shorter {
        let end = now.as_secs().saturating_add(grace).min(timestamp::LATEST);
        next.metadata.deletion_timestamp = Some(timestamp::from_unix(end));
        next.metadata.deletion_grace_period_seconds = Some(grace);
    }
    info.fill_unchecked(&mut next);
    stored::restore_spec(info, &mut next, &old);
    let pinned = given_old || options.resource_version.is_some();
    Ok(PlannedChange::new(info, Some(Operation::Delete), Some(old), next, pinned))
}

fn preconditions(options: &DeleteOptions, old: &Object) -> Result<(), Error> {
    if options.uid.is_some() && options.uid != old.metadata.uid {
        return Err(Error::conflict(old, "its uid differs from the given one"));
    }
    match (options.resource_version, old.metadata.resource_version) {
        (Some(given), Some(current)) if given != current => {
            let reason = format!("resource version is {current}, {given} was given");
            Err(Error::conflict(old, reason))
        }
        _ => Ok(()),
    }
}

fn grace_seconds(info: &KindInfo, options: &DeleteOptions, old: &Object) -> i64 {
    match (info.graceful_delete)(old) {
        Some(own) => options.grace_seconds.unwrap_or(own).max(0),
        None => 0,
    }
}

fn finalizers(object: &mut Object, propagation: Propagation) {
    let wanted = match propagation {
        Propagation::Background => None,
        Propagation::Foreground => Some(FOREGROUND),
        Propagation::Orphan => Some(ORPHAN),
    };
    let finalizers = &mut object.metadata.finalizers;
    finalizers
        .retain(|name| ![ORPHAN, FOREGROUND].contains(&name.as_str()) || wanted == Some(name));
    if let Some(wanted) = wanted.filter(|wanted| !finalizers.iter().any(|name| name == wanted)) {
        finalizers.push(wanted.to_owned());
    }
}

/// Whether nothing prevents the removal of a deleted object any more.
pub(super) fn may_go(info: &KindInfo, object: &Object) -> bool {
    let metadata = &object.metadata;
    metadata.is_deleting()
        && metadata.finalizers.is_empty()
        && metadata.deletion_grace_period_seconds.unwrap_or(0) == 0
        && !(info.held)(object)
}

/// The effect of a deletion on the store.
pub(super) fn effect(info: &KindInfo, old: &Object, next: &Object) -> Effect {
    if may_go(info, next) {
        Effect::Remove
    } else if next == old {
        Effect::Keep
    } else {
        Effect::Put
    }
}
