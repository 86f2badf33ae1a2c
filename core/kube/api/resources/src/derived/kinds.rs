//! A registry with the kinds of CustomResourceDefinitions.
//!
//! Invariants: a registered kind is never replaced. Of several definitions of one kind, the one with the first plural
//! counts. A kind stays the same `Arc` until the spec or the accepted names of its definition change.

use super::Aggregate;
use crate::custom::{define, is_accepted};
use crate::{GroupKind, KindInfo, Object, Registry, Uid};
use rpds::RedBlackTreeMapSync;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The registered kinds and the defined ones. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct DefinedKinds {
    registered: Arc<Registry>,
    registry: Arc<Registry>,
    /// By kind and plural.
    definitions: RedBlackTreeMapSync<GroupKind, BTreeMap<String, DefinedKind>>,
}

/// The kind of one definition.
#[derive(Clone, Debug)]
pub struct DefinedKind {
    info: Arc<KindInfo>,
    source: Source,
    is_terminating: bool,
}

/// Tells whether a kind has to be defined again, without a comparison of schemas.
#[derive(Clone, Debug, PartialEq)]
struct Source {
    uid: Option<Uid>,
    /// The generation of the spec. That of the definition also rises when it is deleted.
    generation: Option<i64>,
    accepted_names: Option<Value>,
}

impl DefinedKinds {
    /// Without definitions.
    #[must_use]
    pub fn new(registered: Arc<Registry>) -> Self {
        let registry = Arc::clone(&registered);
        Self { registered, registry, definitions: RedBlackTreeMapSync::default() }
    }

    /// All kinds.
    #[must_use]
    pub fn registry(&self) -> &Arc<Registry> {
        &self.registry
    }

    /// Whether the definition of a kind is being deleted.
    #[must_use]
    pub fn is_terminating(&self, info: &KindInfo) -> bool {
        let own = self.definitions.get(&info.group_kind()).and_then(|all| all.get(&info.plural));
        own.is_some_and(|own| own.is_terminating)
    }

    /// Sets or removes the definition with the names of `info`.
    fn set(&mut self, info: &KindInfo, defined: Option<&DefinedKind>) {
        let kind = info.group_kind();
        let mut rivals = self.definitions.get(&kind).cloned().unwrap_or_default();
        rivals.remove(&info.plural);
        rivals.extend(defined.map(|it| (info.plural.clone(), it.clone())));
        let registry = Arc::make_mut(&mut self.registry);
        let registered = self.registered.kind(&kind).map(|info| &info.plural);
        if registered.is_none() {
            registry.remove(&kind);
        }
        for rival in rivals.values().filter(|it| Some(&it.info.plural) != registered) {
            if let Err(error) = registry.insert(Arc::clone(&rival.info)) {
                log_unserved(&rival.info.qualified_plural(), &error);
            }
        }
        if rivals.is_empty() {
            self.definitions.remove_mut(&kind);
        } else {
            self.definitions.insert_mut(kind, rivals);
        }
    }
}

impl Aggregate for DefinedKinds {
    type Part = DefinedKind;

    fn derive(&self, definition: &Object, old: Option<&DefinedKind>) -> Option<DefinedKind> {
        if !is_accepted(definition) {
            return None;
        }
        let metadata = &definition.metadata;
        let is_terminating = metadata.is_deleting();
        let source = Source {
            uid: metadata.uid.clone(),
            generation: metadata.generation.map(|it| it.saturating_sub(i64::from(is_terminating))),
            accepted_names: definition.pointer("/status/acceptedNames").cloned(),
        };
        let info = match old {
            Some(old) if old.source == source && source.generation.is_some() => {
                Arc::clone(&old.info)
            }
            _ => Arc::new(
                define(definition).inspect_err(|it| log_unserved(&metadata.name, it)).ok()?,
            ),
        };
        Some(DefinedKind { info, source, is_terminating })
    }

    fn replace(&mut self, old: Option<&DefinedKind>, new: Option<&DefinedKind>) {
        if let Some(old) = old {
            self.set(&old.info, None);
        }
        if let Some(new) = new {
            self.set(&new.info, Some(new));
        }
    }

    fn is_same(old: &DefinedKind, new: &DefinedKind) -> bool {
        Arc::ptr_eq(&old.info, &new.info) && old.is_terminating == new.is_terminating
    }
}

fn log_unserved(name: &str, reason: &dyn std::error::Error) {
    tracing::warn!(name, %reason, "custom resource definition is not served");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::derived::Derived;
    use crate::tests::site_definition;
    use serde_json::json;

    fn definition(plural: &str, kind: &str, generation: i64) -> Object {
        let mut definition = site_definition(&["v1"], &json!({ "type": "object" }));
        definition.body["spec"]["names"] = json!({ "plural": plural, "kind": kind });
        definition.metadata.generation = Some(generation);
        definition
    }

    #[test]
    fn one_change_defines_one_kind_and_a_label_none() {
        for count in [10, 100] {
            let mut kinds = Derived::new(DefinedKinds::new(Arc::default()));
            for at in 0..count {
                kinds.update(at, Some(&definition(&format!("k{at}s"), &format!("K{at}"), 1)));
            }
            let before = Arc::clone(kinds.aggregate().registry());
            let mut labelled = definition("k0s", "K0", 1);
            labelled.metadata.labels.insert("a".to_owned(), "b".to_owned());
            assert!(!kinds.update(0, Some(&labelled)));
            assert!(kinds.update(0, Some(&definition("k0s", "K0", 2))));
            let pairs = before.kinds().zip(kinds.aggregate().registry().kinds());
            assert_eq!(pairs.filter(|(old, new)| std::ptr::eq(*old, *new)).count(), count - 1);
        }
    }

    #[test]
    fn a_kind_passes_to_the_next_definition_when_the_first_is_deleted() {
        let mut kinds = Derived::new(DefinedKinds::new(Arc::default()));
        for plural in ["b", "a"] {
            kinds.update(plural, Some(&definition(plural, "Site", 1)));
        }
        for (served, other) in [("a", "b"), ("b", "a")] {
            let registry = kinds.aggregate().registry();
            assert!(registry.by_resource("example.com", served).is_some());
            assert!(registry.by_resource("example.com", other).is_none());
            kinds.update(served, None);
        }
        assert_eq!(kinds.aggregate().registry().kinds().count(), 0);
    }
}
