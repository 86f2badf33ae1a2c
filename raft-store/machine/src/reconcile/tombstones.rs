//! The removals that a reconciler has yet to deal with, at one revision.

use crate::schema::DeclaredReconciler;
use bytes::Bytes;
use quorate_codec::Key;
use quorate_coordination::Changes;
use quorate_store::{EventKind, KeyRange};
use rpds::RedBlackTreeMapSync;

pub(super) struct Tombstones<K> {
    declared: DeclaredReconciler,
    /// By the key of its row, the key and the value of each tombstone.
    stored: RedBlackTreeMapSync<K, (Bytes, Bytes)>,
}

impl<K: Key> Tombstones<K> {
    pub(super) fn new(declared: DeclaredReconciler) -> Self {
        Self { declared, stored: RedBlackTreeMapSync::new_sync() }
    }

    pub(super) fn range(&self) -> KeyRange {
        KeyRange::prefix(self.declared.prefix.clone())
    }

    pub(super) fn get(&self, key: &K) -> Option<&(Bytes, Bytes)> {
        self.stored.get(key)
    }

    /// Returns the keys that have new tombstones.
    pub(super) fn apply(&mut self, changes: &Changes) -> Vec<K> {
        let mut keys = Vec::new();
        for (kind, kv) in &changes.events {
            let row = self.declared.row(&kv.key);
            let Some(key) = row.and_then(|row| self.declared.rows.decode::<K>(&row).ok()) else {
                continue;
            };
            if *kind == EventKind::Put {
                self.stored.insert_mut(key.clone(), (kv.key.clone(), kv.value.clone()));
                keys.push(key);
            } else {
                self.stored.remove_mut(&key);
            }
        }
        keys
    }

    /// The keys whose tombstones an earlier state did not have.
    pub(super) fn added_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = K> {
        let added =
            self.stored.iter().filter(|(key, tombstone)| earlier.get(key) != Some(tombstone));
        added.map(|(key, _)| key.clone())
    }
}

impl<K: Key> Clone for Tombstones<K> {
    fn clone(&self) -> Self {
        Self { declared: self.declared.clone(), stored: self.stored.clone() }
    }
}
