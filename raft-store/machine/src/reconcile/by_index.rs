//! A watched table whose changes concern the rows that an index lists under their keys.

use super::watched::AnyWatch;
use crate::Index;
use crate::mirror::view::View;
use crate::mirror::{Change, Snapshot};
use quorate_codec::Key;
use quorate_coordination::Changes;
use quorate_metrics::guard::Call;
use quorate_store::KeyRange;
use rpds::RedBlackTreeSetSync;
use std::any::Any;

pub(super) struct ByIndex<K: Key, V, L: Key, W> {
    rows: Snapshot<L, W>,
    index: Index<K, V, L>,
    /// Each index key with the key of an own row. `None` is never stored: it sorts before all rows.
    entries: RedBlackTreeSetSync<(L, Option<K>)>,
}

impl<K: Key, V, L: Key, W> ByIndex<K, V, L, W> {
    pub(super) fn new(rows: Snapshot<L, W>, index: Index<K, V, L>) -> Self {
        Self { rows, index, entries: RedBlackTreeSetSync::new_sync() }
    }

    fn concerned(&self, changes: Vec<Change<L, W>>) -> Vec<K> {
        let mut keys = Vec::new();
        for Change { key, .. } in changes {
            let entries = self.entries.range((key.clone(), None)..);
            let listed = entries.take_while(|(index_key, _)| *index_key == key);
            keys.extend(listed.filter_map(|(_, own)| own.clone()));
        }
        keys
    }
}

impl<K: Key, V: 'static, L: Key, W: Send + Sync + 'static> AnyWatch<K, V> for ByIndex<K, V, L, W> {
    fn rows(&self) -> &dyn Any {
        &self.rows
    }

    fn boxed_clone(&self) -> Box<dyn AnyWatch<K, V>> {
        Box::new(Self { rows: self.rows.clone(), index: self.index, entries: self.entries.clone() })
    }

    fn ranges(&self) -> Vec<KeyRange> {
        self.rows.ranges()
    }

    /// A row on which the index's function panics has no entries.
    fn follow(&mut self, own: &[Change<K, V>], reconciler: &str) {
        let guard = Call::new("reconciler", reconciler, "watch");
        let index = self.index;
        let index_keys = |row: &V| guard.run(|| index.keys(row)).unwrap_or_default();
        for Change { key, old, new } in own {
            for index_key in old.as_deref().into_iter().flat_map(index_keys) {
                self.entries.remove_mut(&(index_key, Some(key.clone())));
            }
            for index_key in new.as_deref().into_iter().flat_map(index_keys) {
                self.entries.insert_mut((index_key, Some(key.clone())));
            }
        }
    }

    fn load(&mut self, changes: &Changes) {
        self.rows.apply(changes);
    }

    fn apply(&mut self, changes: &Changes, _: &Snapshot<K, V>, _: &str) -> Vec<K> {
        let changes = self.rows.apply(changes);
        self.concerned(changes)
    }

    fn changes_since(&self, earlier: &dyn Any, _: &Snapshot<K, V>, _: &str) -> Vec<K> {
        let earlier = earlier.downcast_ref().expect("a mirror keeps its tables");
        self.concerned(self.rows.changes_since(earlier))
    }
}
