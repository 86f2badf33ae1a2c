//! The times at which events were last seen, oldest first. Pure.

use quorate_types::ObjectKey;
use std::collections::BTreeSet;

/// The times, in seconds since the Unix epoch, each with `namespace/name`. Most objects of a busy cluster are events, so
/// an entry is a single allocation.
#[derive(Debug, Default)]
pub(super) struct Ages(BTreeSet<(i64, Box<str>)>);

impl Ages {
    /// Replaces the time at which an event was last seen; `None` where it does not exist. Returns whether it is now the
    /// oldest.
    pub(super) fn note(
        &mut self,
        event: &ObjectKey,
        before: Option<i64>,
        seen: Option<i64>,
    ) -> bool {
        let namespace = event.namespace.as_deref().unwrap_or_default();
        let entry = |time| (time, [namespace, "/", &event.name].concat().into());
        if let Some(before) = before {
            self.0.remove(&entry(before));
        }
        let Some(seen) = seen.map(entry) else { return false };
        let is_oldest = self.0.first().is_none_or(|oldest| seen <= *oldest);
        self.0.insert(seen);
        is_oldest
    }

    /// The oldest events last seen at or before this time, up to a limit, with their times.
    pub(super) fn until(&self, time: i64, most: usize) -> Vec<(i64, ObjectKey)> {
        let old = self.0.iter().take_while(|(seen, _)| *seen <= time).take(most);
        let key = |(namespace, name)| ObjectKey::namespaced(namespace, name);
        old.filter_map(|(seen, event)| Some((*seen, event.split_once('/').map(key)?))).collect()
    }

    /// The time of the oldest event that was last seen after this time.
    pub(super) fn after(&self, time: i64) -> Option<i64> {
        self.0.iter().map(|(seen, _)| *seen).find(|seen| *seen > time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_stay_ordered_by_age_across_updates() {
        let key = |name| ObjectKey::namespaced("shop", name);
        let mut ages = Ages::default();
        assert!(ages.note(&key("a"), None, Some(5)));
        assert!(!ages.note(&key("b"), None, Some(7)));
        assert!(ages.note(&key("c"), None, Some(3)));
        assert_eq!(ages.until(5, 9), [(3, key("c")), (5, key("a"))]);
        assert_eq!((ages.until(5, 1), ages.after(5)), (vec![(3, key("c"))], Some(7)));
        assert!(!ages.note(&key("c"), Some(3), Some(8)), "it has occurred again");
        assert!(!ages.note(&key("a"), Some(5), None));
        assert_eq!((ages.until(9, 9), ages.after(8)), (vec![(7, key("b")), (8, key("c"))], None));
    }
}
