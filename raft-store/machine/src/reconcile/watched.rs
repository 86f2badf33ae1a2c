//! The tables that a reconciler mirrors. Their changes are the keys to reconcile.

use super::by_index::ByIndex;
use super::tombstones::Tombstones;
use crate::mirror::view::View;
use crate::mirror::{Change, Snapshot, Tables};
use crate::{Error, Index};
use quorate_codec::Key;
use quorate_coordination::Changes;
use quorate_metrics::guard::Call;
use quorate_store::KeyRange;
use std::any::Any;
use std::sync::Arc;

/// Snapshots of the reconciler's own table and of the others, at one revision.
pub(super) struct Watched<K, V> {
    pub(super) reconciler: &'static str,
    pub(super) own_name: &'static str,
    pub(super) own: Snapshot<K, V>,
    /// `None` if the reconciler ignores removals.
    pub(super) tombstones: Option<Tombstones<K>>,
    others: Vec<NamedWatch<K, V>>,
    /// False until the first load is complete. That queues every row, so the watches are not asked.
    is_loaded: bool,
}

type NamedWatch<K, V> = (&'static str, Box<dyn AnyWatch<K, V>>);
type MapToKeys<K, V, L, W> = dyn Fn(&L, &W, &Snapshot<K, V>) -> Vec<K> + Send + Sync;

/// Another table, whose rows of type `W` have keys of type `L`.
struct Watch<K, V, L, W> {
    rows: Snapshot<L, W>,
    keys: Arc<MapToKeys<K, V, L, W>>,
}

/// A [`Watch`] without the types of the other table.
pub(super) trait AnyWatch<K, V>: Send + Sync {
    fn rows(&self) -> &dyn Any;
    fn boxed_clone(&self) -> Box<dyn AnyWatch<K, V>>;
    fn ranges(&self) -> Vec<KeyRange>;
    /// Takes note of the changes of the reconciler's own table.
    fn follow(&mut self, _own: &[Change<K, V>], _reconciler: &str) {}
    /// Applies changes without asking which keys they concern.
    fn load(&mut self, changes: &Changes);
    fn apply(&mut self, changes: &Changes, own: &Snapshot<K, V>, reconciler: &str) -> Vec<K>;
    fn changes_since(&self, earlier: &dyn Any, own: &Snapshot<K, V>, reconciler: &str) -> Vec<K>;
}

impl<K: Key, V: Send + Sync + 'static> Watched<K, V> {
    pub(super) fn new(
        reconciler: &'static str,
        own_name: &'static str,
        own: Snapshot<K, V>,
    ) -> Self {
        Self { reconciler, own_name, own, tombstones: None, others: Vec::new(), is_loaded: false }
    }

    pub(super) fn add<L: Key, W: Send + Sync + 'static>(
        &mut self,
        name: &'static str,
        rows: Snapshot<L, W>,
        keys: impl Fn(&L, &W, &Snapshot<K, V>) -> Vec<K> + Send + Sync + 'static,
    ) {
        self.others.push((name, Box::new(Watch { rows, keys: Arc::new(keys) })));
    }

    pub(super) fn add_by_index<L: Key, W: Send + Sync + 'static>(
        &mut self,
        name: &'static str,
        rows: Snapshot<L, W>,
        index: Index<K, V, L>,
    ) {
        self.others.push((name, Box::new(ByIndex::new(rows, index))));
    }

    /// The snapshot of the table with this name and type.
    pub(super) fn find<S: Any>(&self, table: &str) -> Option<&S> {
        let own: (&str, &dyn Any) = (self.own_name, &self.own);
        let all = self.others.iter().map(|(name, watch)| (*name, watch.rows())).chain([own]);
        all.filter(|(name, _)| *name == table).find_map(|(_, rows)| rows.downcast_ref())
    }
}

impl<K: Key, V: Send + Sync + 'static> Tables for Watched<K, V> {
    type Snapshot = Self;

    fn empty(&self, _: &'static str) -> Self {
        self.clone()
    }
}

impl<K: Key, V: Send + Sync + 'static> View for Watched<K, V> {
    type Changes = Vec<K>;

    fn ranges(&self) -> Vec<KeyRange> {
        let others = self.others.iter().flat_map(|(_, watch)| watch.ranges());
        others
            .chain(self.own.ranges())
            .chain(self.tombstones.as_ref().map(Tombstones::range))
            .collect()
    }

    fn apply(&mut self, changes: &Changes) -> Vec<K> {
        let own = self.own.apply(changes);
        let mut keys: Vec<K> = own.iter().map(|it| it.key.clone()).collect();
        keys.extend(self.tombstones.iter_mut().flat_map(|it| it.apply(changes)));
        for (_, watch) in &mut self.others {
            watch.follow(&own, self.reconciler);
            if self.is_loaded {
                keys.extend(watch.apply(changes, &self.own, self.reconciler));
            } else {
                watch.load(changes);
            }
        }
        self.is_loaded = true;
        keys
    }

    fn changes_since(&self, earlier: &Self) -> Vec<K> {
        let mut keys: Vec<K> =
            self.own.changes_since(&earlier.own).into_iter().map(|it| it.key).collect();
        if let Some((own, earlier)) = self.tombstones.as_ref().zip(earlier.tombstones.as_ref()) {
            keys.extend(own.added_since(earlier));
        }
        if !earlier.is_loaded {
            return keys;
        }
        for ((_, watch), (_, earlier)) in self.others.iter().zip(&earlier.others) {
            keys.extend(watch.changes_since(earlier.rows(), &self.own, self.reconciler));
        }
        keys
    }

    /// Such a row fails only the calls that read it.
    fn undecodable(&self) -> Option<Arc<Error>> {
        None
    }
}

impl<K: Key, V> Clone for Watched<K, V> {
    fn clone(&self) -> Self {
        let others = self.others.iter().map(|(name, watch)| (*name, watch.boxed_clone())).collect();
        Self { own: self.own.clone(), tombstones: self.tombstones.clone(), others, ..*self }
    }
}

impl<K, V, L, W> Watch<K, V, L, W> {
    /// A row on which the application's function panics concerns no key.
    fn map(&self, changes: &[Change<L, W>], own: &Snapshot<K, V>, reconciler: &str) -> Vec<K> {
        let guard = Call::new("reconciler", reconciler, "watch");
        let mut keys = Vec::new();
        for change in changes {
            for row in change.old.iter().chain(&change.new) {
                keys.extend(guard.run(|| (self.keys)(&change.key, row, own)).unwrap_or_default());
            }
        }
        keys
    }
}

impl<K: Key, V: 'static, L: Key, W: Send + Sync + 'static> AnyWatch<K, V> for Watch<K, V, L, W> {
    fn rows(&self) -> &dyn Any {
        &self.rows
    }

    fn boxed_clone(&self) -> Box<dyn AnyWatch<K, V>> {
        Box::new(Self { rows: self.rows.clone(), keys: Arc::clone(&self.keys) })
    }

    fn ranges(&self) -> Vec<KeyRange> {
        self.rows.ranges()
    }

    fn load(&mut self, changes: &Changes) {
        self.rows.apply(changes);
    }

    fn apply(&mut self, changes: &Changes, own: &Snapshot<K, V>, reconciler: &str) -> Vec<K> {
        let changes = self.rows.apply(changes);
        self.map(&changes, own, reconciler)
    }

    fn changes_since(&self, earlier: &dyn Any, own: &Snapshot<K, V>, reconciler: &str) -> Vec<K> {
        let earlier = earlier.downcast_ref().expect("a mirror keeps its tables");
        self.map(&self.rows.changes_since(earlier), own, reconciler)
    }
}
