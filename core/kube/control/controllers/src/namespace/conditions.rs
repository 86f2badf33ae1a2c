//! The conditions of a terminating namespace, which say what it waits for, in Kubernetes' words.
//! Pure.

use crate::objects::condition::Condition;
use quorate_reconcile::Error;
use quorate_resources::{Object, Registry};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// What is left in a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Remaining {
    /// The number of objects, by the plural and group of their kind.
    resources: BTreeMap<String, usize>,
    /// The number of objects with each finalizer.
    finalizers: BTreeMap<String, usize>,
    /// Why something could not be deleted.
    pub(super) refused: Option<String>,
}

impl Remaining {
    /// For contents that cannot be counted, with the reason.
    pub(super) fn refused(error: &Error) -> Self {
        Self { refused: Some(error.to_string()), ..Self::default() }
    }

    /// Counts more objects.
    pub(super) fn add(&mut self, registry: &Registry, left: &[Arc<Object>]) {
        for object in left {
            let kind = object.group_kind();
            let plural = registry.kind(&kind).map_or(&kind.kind, |info| &info.plural);
            *self.resources.entry(format!("{plural}.{}", kind.group)).or_default() += 1;
            for finalizer in &object.metadata.finalizers {
                *self.finalizers.entry(finalizer.clone()).or_default() += 1;
            }
        }
    }

    /// The status of the namespace with these conditions.
    pub(super) fn status(&self, namespace: &Object, now: &str) -> Value {
        let mut status = namespace.body.get("status").cloned().unwrap_or_else(|| json!({}));
        for condition in [self.failure(), self.content(), self.finalizers()] {
            condition.set_in(&mut status, now);
        }
        status
    }

    fn failure(&self) -> Condition {
        let kind = "NamespaceDeletionContentFailure";
        match &self.refused {
            Some(error) => {
                let message = format!("Failed to delete all resource types, {error}");
                Condition::new(kind, true, "ContentDeletionFailed", message)
            }
            None => {
                let message = "All content successfully deleted, may be waiting on finalization";
                Condition::new(kind, false, "ContentDeleted", message)
            }
        }
    }

    fn content(&self) -> Condition {
        let kind = "NamespaceContentRemaining";
        if self.resources.is_empty() {
            let message = "All content successfully removed";
            return Condition::new(kind, false, "ContentRemoved", message);
        }
        let message = format!("Some resources are remaining: {}", list(&self.resources, "has"));
        Condition::new(kind, true, "SomeResourcesRemain", message)
    }

    fn finalizers(&self) -> Condition {
        let kind = "NamespaceFinalizersRemaining";
        if self.finalizers.is_empty() {
            let message = "All content-preserving finalizers finished";
            return Condition::new(kind, false, "ContentHasNoFinalizers", message);
        }
        let list = list(&self.finalizers, "in");
        let message = format!("Some content in the namespace has finalizers remaining: {list}");
        Condition::new(kind, true, "SomeFinalizersRemain", message)
    }
}

fn list(counts: &BTreeMap<String, usize>, verb: &str) -> String {
    let counts = counts.iter();
    let texts = counts.map(|(name, count)| format!("{name} {verb} {count} resource instances"));
    texts.collect::<Vec<_>>().join(", ")
}
