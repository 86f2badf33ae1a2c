//! Decides which of the keys that an instance prefers may become those of the cluster. Pure.
//!
//! Invariants: a key is chosen only if every live instance has it. Plain text and retired keys are chosen only if every live
//! instance prefers them, and one of those has started since the current key was chosen: that is how an operator goes back, while
//! an instance that has missed a step is outvoted. The exception is a retired key in place of plain text.

use super::record::{Announcement, Record, Scope};
use std::collections::{BTreeMap, BTreeSet};

/// Which changes are considered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Changes {
    /// Those without which the instance cannot write: from plain text to a key.
    Required,
    All,
}

/// What an instance may change now.
#[derive(Debug, Default)]
pub(super) struct Proposal {
    /// `None` if nothing.
    pub(super) next: Option<Record>,
    /// Why one of the changes is not possible.
    pub(super) obstacle: Option<String>,
}

/// `live` has the announcements by name, including `own`.
pub(super) fn propose(
    record: &Record,
    own: &Announcement,
    live: &BTreeMap<String, Announcement>,
    changes: Changes,
) -> Proposal {
    // A longer prefix that only another instance names must not change along with a shorter one.
    let announced = live.values().flat_map(|other| other.preferred.keys());
    let prefixes: BTreeSet<_> = record.scopes.keys().chain(announced).collect();
    let mut next = Record { generation: record.generation + 1, scopes: BTreeMap::new() };
    let mut has_changed = false;
    let mut obstacle = None;
    for prefix in prefixes {
        let mut scope = record.scope(prefix);
        let wanted = own.preferred_key(prefix);
        if wanted != scope.key.as_ref() && (changes == Changes::All || scope.key.is_none()) {
            if let Some(reason) = obstacle_to(wanted, prefix, &scope, live) {
                obstacle = Some(reason);
            } else {
                scope.change(wanted, next.generation);
                has_changed = true;
            }
        }
        next.scopes.insert(prefix.clone(), scope);
    }
    Proposal { next: has_changed.then_some(next), obstacle }
}

fn obstacle_to(
    wanted: Option<&String>,
    prefix: &str,
    scope: &Scope,
    live: &BTreeMap<String, Announcement>,
) -> Option<String> {
    if let Some(key) = wanted
        && let Some((name, _)) = live.iter().find(|(_, other)| !other.keys.contains(key))
    {
        return Some(format!("the instance {name} lacks the key {key}"));
    }
    let goes_back = wanted.is_none_or(|key| scope.retired.contains(key));
    if scope.key.is_none() || !goes_back {
        return None;
    }
    let target = wanted.map_or("plain text".to_owned(), |key| format!("the retired key {key}"));
    if let Some((name, _)) = live.iter().find(|(_, other)| other.preferred_key(prefix) != wanted) {
        return Some(format!("the instance {name} is not configured to go back to {target}"));
    }
    if live.values().all(|other| other.generation < scope.since) {
        return Some(format!("no instance has been restarted in order to go back to {target}"));
    }
    None
}
