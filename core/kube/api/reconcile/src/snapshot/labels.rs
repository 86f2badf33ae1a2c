//! An index of objects by their labels.
//!
//! It holds only the keys of the objects, so an entry changes only when labels do, and not with
//! every status.

use super::tables::{file, unfile};
use quorate_types::{GroupKind, ObjectKey, Requirement, Selector};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

type Labels = BTreeMap<String, String>;
pub(super) type Keys = RedBlackTreeSetSync<Arc<ObjectKey>>;

/// Stands for the namespace of objects that have none. No namespace has this name.
const NO_NAMESPACE: &str = "-";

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
        let namespace = key.namespace.as_deref().unwrap_or(NO_NAMESPACE);
        for (label, value) in difference(old, new) {
            unfile(&mut self.0, &name(kind, label, value, namespace), key);
        }
        for (label, value) in difference(new, old) {
            file(&mut self.0, name(kind, label, value, namespace), Arc::clone(key));
        }
    }

    /// The keys among which a selector's matches are, in one namespace or all: the fewest that one of
    /// its requirements leaves, each once and in no particular order. `None` if only a look at every
    /// object can tell.
    pub(super) fn candidates(
        &self,
        kind: &GroupKind,
        namespace: Option<&str>,
        selector: &Selector,
    ) -> Option<Vec<&Keys>> {
        let choices = selector.requirements().iter().filter_map(|requirement| {
            let Requirement::In(label, values) = requirement else { return None };
            let mut groups = Vec::new();
            for value in BTreeSet::from_iter(values) {
                let name = name(kind, label, value, namespace.unwrap_or_default());
                if namespace.is_some() {
                    groups.extend(self.0.get(&name));
                } else {
                    let after = self.0.range::<String, _>(name.clone()..);
                    let all = after.take_while(|(own, _)| own.starts_with(&name));
                    groups.extend(all.map(|(_, keys)| keys));
                }
            }
            Some(groups)
        });
        choices.min_by_key(|groups| groups.iter().map(|keys| keys.size()).sum::<usize>())
    }
}

fn difference<'l>(
    labels: Option<&'l Labels>,
    others: Option<&'l Labels>,
) -> impl Iterator<Item = (&'l String, &'l String)> {
    let all = labels.into_iter().flatten();
    all.filter(move |(label, value)| others.and_then(|it| it.get(*label)) != Some(*value))
}

/// The namespace comes last, so that the groups of all namespaces are neighbours.
fn name(kind: &GroupKind, label: &str, value: &str, namespace: &str) -> String {
    [kind.kind.as_str(), ".", &kind.group, "/", label, "=", value, "/", namespace].concat()
}
