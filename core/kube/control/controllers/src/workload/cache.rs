//! A cache of what a controller has computed for its workloads, so that a change only requires work
//! for the changed pods.
//!
//! If an entry is lost, all pods of its workload are evaluated again.

use crate::workload::outdated::Outdated;
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_types::{ObjectKey, Uid};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// An entry for each workload, and the names of the pods that have changed since it was computed.
#[derive(Debug, Default)]
pub(crate) struct WorkloadCache<T> {
    entries: Mutex<BTreeMap<ObjectKey, T>>,
    outdated: Outdated,
}

/// What an entry depends on besides pods: the workload's uid, its generation or some of its
/// fields, and whether it is being deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Version(Option<Uid>, Value, bool);

impl Version {
    pub(crate) fn of(workload: &Object) -> Self {
        let metadata = &workload.metadata;
        Self(metadata.uid.clone(), metadata.generation.into(), metadata.is_deleting())
    }

    /// The version of a workload of which only these fields matter.
    pub(crate) fn of_fields(workload: &Object, pointers: &[&str]) -> Self {
        let fields = pointers.iter().map(|pointer| workload.pointer(pointer).cloned()).collect();
        Self(workload.metadata.uid.clone(), fields, workload.metadata.is_deleting())
    }
}

impl<T> WorkloadCache<T> {
    /// Clears the cache, because all objects are about to be reported again. The watches add the
    /// names of changed pods to the result.
    pub(crate) fn restart(&self) -> Outdated {
        self.outdated.clear();
        self.entries.lock().clear();
        self.outdated.clone()
    }

    /// Removes the entry of a workload, and returns it with the names that have changed since it
    /// was computed.
    pub(crate) fn take(&self, key: &ObjectKey) -> (Option<T>, BTreeSet<String>) {
        let entry = self.entries.lock().remove(key);
        (entry, self.outdated.take(key))
    }

    /// Stores the entry of a workload. Objects that were just written count as changed: the next
    /// snapshot contains them, perhaps before the cache reports them.
    pub(crate) fn keep<'n>(
        &self,
        key: &ObjectKey,
        entry: T,
        written: impl IntoIterator<Item = &'n String> + Clone,
    ) {
        self.outdated.add(std::slice::from_ref(key), written);
        self.entries.lock().insert(key.clone(), entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_pods_count_as_changed_until_reevaluated() {
        let (cache, key) = (WorkloadCache::default(), ObjectKey::namespaced("shop", "web"));
        let outdated = cache.restart();
        outdated.add(std::slice::from_ref(&key), [&"a".to_owned()]);
        assert_eq!(cache.take(&key), (None, BTreeSet::from(["a".to_owned()])));
        outdated.add(std::slice::from_ref(&key), [&"b".to_owned()]);
        cache.keep(&key, 7, [&"c".to_owned()]);
        let changed = BTreeSet::from(["b".to_owned(), "c".to_owned()]);
        assert_eq!(cache.take(&key), (Some(7), changed));
        assert_eq!(cache.take(&key), (None, BTreeSet::new()));
        cache.keep(&key, 7, [&"c".to_owned()]);
        cache.restart();
        assert_eq!(cache.take(&key), (None, BTreeSet::new()));
    }
}
