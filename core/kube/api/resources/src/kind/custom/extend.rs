//! Adds the kinds of CustomResourceDefinitions to a registry.

use super::define::{define, is_false};
use crate::{GroupKind, KindInfo, Object, Registry};
use std::borrow::Borrow;
use std::sync::Arc;

/// The finalizer that keeps a deleted CustomResourceDefinition until there are no objects of its kind.
pub const CLEANUP: &str = "customresourcecleanup.apiextensions.k8s.io";

/// The kind CustomResourceDefinition.
#[must_use]
pub fn definition_kind() -> GroupKind {
    GroupKind::new("apiextensions.k8s.io", "CustomResourceDefinition")
}

/// A registry with the kinds of CustomResourceDefinitions added. Registered kinds are never replaced.
/// Definitions that are invalid or use the plural name of another kind are skipped, with a warning.
#[must_use]
pub fn extended<D: Borrow<Object>>(
    base: &Registry,
    definitions: impl IntoIterator<Item = D>,
) -> Registry {
    let mut registry = base.clone();
    for definition in definitions {
        let definition = definition.borrow();
        if let Err(reason) = add(&mut registry, base, definition) {
            tracing::warn!(
                name = definition.metadata.name,
                reason,
                "custom resource definition is not served"
            );
        }
    }
    registry
}

/// The kind whose objects are deleted together with a CustomResourceDefinition; `None` if the definition is
/// invalid, or if its names belong to a built-in kind or another definition in the registry.
#[must_use]
pub fn served_kind(registry: &Registry, definition: &Object) -> Option<Arc<KindInfo>> {
    if !is_accepted(definition) {
        return None;
    }
    let info = define(definition).ok()?;
    let (kind, plural) = (info.group_kind(), info.plural.clone());
    let mut registry = registry.clone();
    // This fails if the names are taken, by the definition itself or by another one.
    drop(registry.register(info));
    let known = registry.shared(&kind).ok()?;
    (known.custom.as_ref().is_some_and(|custom| !custom.is_derived) && known.plural == plural)
        .then_some(known)
}

/// Whether the names of a definition are accepted, or once were. Only then is its kind served.
#[must_use]
pub fn is_accepted(definition: &Object) -> bool {
    !is_false(definition, "NamesAccepted") || !is_false(definition, "Established")
}

fn add(
    registry: &mut Registry,
    base: &Registry,
    definition: &Object,
) -> Result<(), Box<dyn std::error::Error>> {
    if !is_accepted(definition) {
        return Ok(());
    }
    let info = define(definition)?;
    if base.kind(&info.group_kind()).is_some_and(|known| known.plural == info.plural) {
        return Ok(());
    }
    Ok(registry.register(info)?)
}
