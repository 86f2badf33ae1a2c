//! Finds the Services, workloads and budgets that select a pod.

use super::Snapshot;
use crate::index::{SELECTOR_PATH, selector_root, selector_step};
use quorate_resources::{Kind, Typed};
use std::collections::BTreeMap;

impl Snapshot {
    /// The objects of a kind whose selectors require no other values than these labels have. Their other
    /// requirements still have to be checked.
    #[must_use]
    #[doc(hidden)]
    pub fn selecting<K: Kind>(
        &self,
        namespace: &str,
        labels: &BTreeMap<String, String>,
    ) -> Vec<Typed<K>> {
        let paths = self.selector_paths(selector_root(K::KIND, namespace), labels);
        paths.iter().flat_map(|path| self.by::<K>(SELECTOR_PATH, path)).collect()
    }

    /// Whether an index has a value that starts with this text.
    #[must_use]
    #[doc(hidden)]
    pub fn has_prefix(&self, index: &'static str, prefix: &str) -> bool {
        self.tables.has_prefix(index, prefix)
    }

    /// Walks the sorted index like a trie: a subset of the labels is extended only if some selector begins with it.
    fn selector_paths(&self, root: String, labels: &BTreeMap<String, String>) -> Vec<String> {
        let mut paths = Vec::new();
        let mut pending = vec![(root, labels.iter())];
        while let Some((path, mut rest)) = pending.pop() {
            while let Some((label, value)) = rest.next() {
                let longer = selector_step(path.clone(), label, value);
                if self.has_prefix(SELECTOR_PATH, &longer) {
                    pending.push((longer, rest.clone()));
                }
            }
            paths.push(path);
        }
        paths
    }
}
