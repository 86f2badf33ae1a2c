//! Tracks the changes for each workload since it was last reconciled: the names of its changed
//! nodes, pods or slices.
//!
//! Invariant: a caller that takes the names has a snapshot with the changes, because the cache
//! publishes the snapshot before it reports them.

use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

type Names = BTreeMap<ObjectKey, BTreeSet<String>>;

/// The changed names by workload. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outdated(Arc<Mutex<Names>>);

impl Outdated {
    /// Drops all names, because every object is about to be reported again.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    pub(crate) fn add<'n>(
        &self,
        workloads: &[ObjectKey],
        names: impl IntoIterator<Item = &'n String> + Clone,
    ) {
        if workloads.is_empty() {
            return;
        }
        let mut all = self.0.lock();
        for workload in workloads {
            all.entry(workload.clone()).or_default().extend(names.clone().into_iter().cloned());
        }
    }

    /// Takes the changed names of a workload.
    pub(crate) fn take(&self, workload: &ObjectKey) -> BTreeSet<String> {
        self.0.lock().remove(workload).unwrap_or_default()
    }
}
