//! The versions of a CustomResourceDefinition, each with its own schema, columns and subresources.

use crate::object::split_api_version;
use crate::schema::prune;
use crate::{KindInfo, Object};
use serde_json::Value;
use std::sync::Arc;

impl KindInfo {
    /// Whether the kind comes from a CustomResourceDefinition.
    #[doc(hidden)]
    #[must_use]
    pub fn is_defined(&self) -> bool {
        self.custom.as_ref().is_some_and(|custom| custom.is_defined)
    }

    /// Whether the API serves this version. A definition need not serve the one in which it stores objects.
    #[doc(hidden)]
    #[must_use]
    pub fn is_served(&self) -> bool {
        self.custom.as_ref().is_none_or(|custom| custom.is_served)
    }

    /// The names of the served versions in the kind's own group. The stored one is first, if it is among them.
    #[doc(hidden)]
    pub fn served_versions(&self) -> impl Iterator<Item = &str> {
        let own = if self.is_served() { Some(&self.version) } else { None };
        let further = self.custom.iter().flat_map(|custom| &custom.versions);
        own.into_iter().chain(further.map(|version| &version.name)).map(String::as_str)
    }

    /// Whether a webhook converts between its versions.
    #[doc(hidden)]
    #[must_use]
    pub fn has_webhook(&self) -> bool {
        self.custom.as_ref().is_some_and(|custom| custom.conversion.is_some())
    }

    /// The stored kind in another version of its definition, given by name or as an `apiVersion`.
    #[doc(hidden)]
    #[must_use]
    pub fn further(&self, version: &str) -> Option<&Arc<Self>> {
        self.custom.as_ref()?.further.get(split_api_version(version).1)
    }

    /// Like [`KindInfo::further`]; for any other version the kind itself.
    #[doc(hidden)]
    #[must_use]
    pub fn in_version(&self, version: &str) -> &Self {
        self.further(version).map_or(self, Arc::as_ref)
    }

    /// The last step of a conversion to this version, and without a webhook the only one: sets `apiVersion`, and
    /// removes the fields that the version lacks.
    #[doc(hidden)]
    pub fn coerce(&self, object: &mut Object) {
        object.api_version = self.api_version();
        let mut body = Value::Object(std::mem::take(&mut object.body));
        self.prune_json(&mut body);
        if let Value::Object(body) = body {
            object.body = body;
        }
    }

    /// Removes the fields that this version lacks from the JSON of an object. An object whose schema names no fields
    /// keeps all fields, because a stored object may have any.
    #[doc(hidden)]
    pub fn prune_json(&self, object: &mut Value) {
        if let Some(schema) = self.merge_schema() {
            prune(schema, object);
        }
    }
}

/// Orders versions by stability, then by number: `v2` before `v1` before `v2beta1` before `v1alpha3`.
/// Other names come last.
#[must_use]
pub fn version_rank(version: &str) -> Option<(u8, u32, u32)> {
    let text = version.strip_prefix('v')?;
    for (stability, word) in [(0, "alpha"), (1, "beta")] {
        if let Some((major, minor)) = text.split_once(word) {
            return Some((stability, major.parse().ok()?, minor.parse().ok()?));
        }
    }
    Some((2, text.parse().ok()?, 0))
}
