//! Tracks the changes for each workload since it was last reconciled: the names of its changed
//! nodes, pods or slices.
//!
//! Invariant: a caller that takes the names has a snapshot with the changes, because the cache
//! publishes the snapshot before it reports them.

use crate::objects::nodes;
use quorate_reconcile::{Snapshot, Watch};
use quorate_resources::Object;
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

    /// When a node is lost or comes back, the readiness of its pods changes. This watch adds their
    /// names, and maps the node to their workloads.
    pub(crate) fn watch_nodes(
        &self,
        workloads: impl Fn(&Snapshot, &Object) -> Vec<ObjectKey> + Send + Sync + 'static,
    ) -> Watch {
        let outdated = self.clone();
        Watch::map(nodes::kind(), move |snapshot, change| {
            let mut all = BTreeSet::new();
            if nodes::readiness_changed(change) {
                for pod in nodes::pods_on(snapshot, &change.key.name) {
                    let keys = workloads(snapshot, &pod);
                    outdated.add(&keys, [&pod.metadata.name]);
                    all.extend(keys);
                }
            }
            all.into_iter().collect()
        })
    }

    /// Takes the changed names of a workload.
    pub(crate) fn take(&self, workload: &ObjectKey) -> BTreeSet<String> {
        self.0.lock().remove(workload).unwrap_or_default()
    }
}
