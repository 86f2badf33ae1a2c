//! An index of objects by their labels.
//!
//! It holds only the keys of the objects, so an entry changes only when labels do, and not with
//! every status. It covers only kinds that are numerous and are looked up by selectors.

use super::tables::{file, unfile};
use quorate_types::{GroupKind, ObjectKey, Requirement, Selector};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The kinds that are covered.
const COVERED: [(&str, &str); 3] =
    [("", "Pod"), ("apps", "ReplicaSet"), ("discovery.k8s.io", "EndpointSlice")];

type Labels = BTreeMap<String, String>;
type Keys = RedBlackTreeSetSync<Arc<ObjectKey>>;

/// The keys of the objects with each label, by kind and namespace.
#[derive(Clone, Debug, Default)]
pub(super) struct LabelIndex(RedBlackTreeMapSync<String, Keys>);

impl LabelIndex {
    /// Updates the labels of an object. `None` stands for an object that did not exist before, or
    /// does not exist any more.
    pub(super) fn refile(
        &mut self,
        kind: &GroupKind,
        key: &Arc<ObjectKey>,
        old: Option<&Labels>,
        new: Option<&Labels>,
    ) {
        if old == new || !is_covered(kind) {
            return;
        }
        for (label, value) in old.into_iter().flatten() {
            unfile(&mut self.0, &name(kind, key.namespace.as_deref(), label, value), key);
        }
        for (label, value) in new.into_iter().flatten() {
            let name = name(kind, key.namespace.as_deref(), label, value);
            file(&mut self.0, name, Arc::clone(key));
        }
    }

    /// The keys among which a selector's matches are: the smallest set that one of its requirements
    /// leaves. `None` if only a look at every object can tell.
    pub(super) fn candidates(
        &self,
        kind: &GroupKind,
        namespace: &str,
        selector: &Selector,
    ) -> Option<Vec<&ObjectKey>> {
        if !is_covered(kind) {
            return None;
        }
        let groups = selector.requirements().iter().filter_map(|requirement| match requirement {
            Requirement::In(label, values) => match &values[..] {
                [value] => Some(self.0.get(&name(kind, Some(namespace), label, value))),
                _ => None,
            },
            _ => None,
        });
        let fewest = groups.min_by_key(|keys| keys.map_or(0, RedBlackTreeSetSync::size))?;
        Some(fewest.into_iter().flat_map(|keys| keys.iter().map(|key| &**key)).collect())
    }
}

fn is_covered(kind: &GroupKind) -> bool {
    COVERED.iter().any(|(group, name)| kind.group == *group && kind.kind == *name)
}

fn name(kind: &GroupKind, namespace: Option<&str>, label: &str, value: &str) -> String {
    format!("{}/{}/{label}={value}", kind.kind, namespace.unwrap_or_default())
}
