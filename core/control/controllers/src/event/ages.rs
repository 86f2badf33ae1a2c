//! The times at which events were last seen, oldest first. Pure.

use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};

/// The times, in seconds since the Unix epoch.
#[derive(Debug, Default)]
pub(super) struct Ages {
    seen: BTreeMap<ObjectKey, i64>,
    order: BTreeSet<(i64, ObjectKey)>,
}

impl Ages {
    /// Records when an event was last seen; `None` if it was deleted. Returns whether it is now the
    /// oldest.
    pub(super) fn note(&mut self, event: &ObjectKey, seen: Option<i64>) -> bool {
        if let Some(before) = self.seen.remove(event) {
            self.order.remove(&(before, event.clone()));
        }
        let Some(seen) = seen else { return false };
        self.seen.insert(event.clone(), seen);
        self.order.insert((seen, event.clone()));
        self.order.first().is_some_and(|(_, oldest)| oldest == event)
    }

    /// The oldest events last seen at or before this time, up to a limit.
    pub(super) fn until(&self, time: i64, most: usize) -> Vec<ObjectKey> {
        let old = self.order.iter().take_while(|(seen, _)| *seen <= time);
        old.take(most).map(|(_, event)| event.clone()).collect()
    }

    /// The time of the oldest event that was last seen after this time.
    pub(super) fn after(&self, time: i64) -> Option<i64> {
        self.order.iter().map(|(seen, _)| *seen).find(|seen| *seen > time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_stay_ordered_by_age_across_updates() {
        let key = ObjectKey::cluster;
        let mut ages = Ages::default();
        assert!(ages.note(&key("a"), Some(5)));
        assert!(!ages.note(&key("b"), Some(7)));
        assert!(ages.note(&key("c"), Some(3)));
        assert_eq!(ages.until(5, 9), [key("c"), key("a")]);
        assert_eq!((ages.until(5, 1), ages.after(5)), (vec![key("c")], Some(7)));
        assert!(!ages.note(&key("c"), Some(8)), "it has occurred again");
        assert!(!ages.note(&key("a"), None));
        assert_eq!((ages.until(9, 9), ages.after(8)), (vec![key("b"), key("c")], None));
    }
}
