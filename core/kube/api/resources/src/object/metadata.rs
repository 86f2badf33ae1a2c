//! The metadata of objects.
//!
//! Invariant: decoding loses nothing; unknown fields are kept in `other`.

use crate::ownership::ManagedFields;
use crate::{FieldError, FieldReason, ObjectKey, Revision, Uid, field};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// Metadata of an object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", try_from = "Map<String, Value>")]
pub struct Metadata {
    /// Name, unique within kind and namespace.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Prefix of a generated name, if no name is given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generate_name: Option<String>,
    /// Namespace; `None` for cluster-scoped kinds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Unique identifier that is never reused, generated at creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<Uid>,
    /// The store's revision of the last change; a decimal string in JSON.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "decimal")]
    pub resource_version: Option<Revision>,
    /// Generation: increases whenever anything but metadata and status changes, and when deletion is requested. As in
    /// Kubernetes, built-in kinds such as ConfigMap, Service and Node have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    /// Time of creation, in the format of RFC 3339 with whole seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creation_timestamp: Option<String>,
    /// End of the grace period of a requested deletion, in the format of RFC 3339. If it is set, the object
    /// is being deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion_timestamp: Option<String>,
    /// Grace period of the deletion in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion_grace_period_seconds: Option<i64>,
    /// Labels, which selectors match.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations, which selectors do not match.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Owners: the object is deleted by the garbage collector when all of them are gone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub owner_references: Vec<OwnerReference>,
    /// Finalizers: the object is deleted when all of them are removed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub finalizers: Vec<String>,
    /// Managers of fields, for server-side apply.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub managed_fields: Vec<ManagedFields>,
    /// All other fields: `selfLink` and unknown ones.
    #[serde(flatten)]
    pub other: Map<String, Value>,
}

/// A reference to an owner in the same namespace, or to a cluster-scoped one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OwnerReference {
    /// Group and version of the owner: `apps/v1`.
    #[serde(default)]
    pub api_version: String,
    /// Kind of the owner.
    #[serde(default)]
    pub kind: String,
    /// Name of the owner.
    #[serde(default)]
    pub name: String,
    /// Uid of the owner: another object of the same name is not the owner.
    #[serde(default = "no_uid")]
    pub uid: Uid,
    /// Whether the owner is the object's controller. Only one owner can be.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub controller: bool,
    /// Whether the owner's deletion with the policy `Foreground` waits for this object.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub block_owner_deletion: bool,
}

/// Validation reports it.
fn no_uid() -> Uid {
    Uid::from_stored("")
}

/// The names of all metadata fields, for suggestions.
pub(crate) const FIELDS: &[&str] = &[
    "name",
    "generateName",
    "namespace",
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "labels",
    "annotations",
    "ownerReferences",
    "finalizers",
    "managedFields",
    "selfLink",
];
/// Fields that are accepted but not stored.
pub(crate) const TRANSIENT_FIELDS: &[&str] = &["managedFields", "selfLink"];

impl Metadata {
    /// Namespace and name.
    #[must_use]
    pub fn key(&self) -> ObjectKey {
        ObjectKey { namespace: self.namespace.clone(), name: self.name.clone() }
    }

    /// The owner that is the object's controller.
    #[must_use]
    pub fn controller(&self) -> Option<&OwnerReference> {
        self.owner_references.iter().find(|owner| owner.controller)
    }

    /// A copy with other managed fields.
    pub(crate) fn with_managed_fields(&self, managed_fields: Vec<ManagedFields>) -> Self {
        Self {
            name: self.name.clone(),
            generate_name: self.generate_name.clone(),
            namespace: self.namespace.clone(),
            uid: self.uid.clone(),
            creation_timestamp: self.creation_timestamp.clone(),
            deletion_timestamp: self.deletion_timestamp.clone(),
            labels: self.labels.clone(),
            annotations: self.annotations.clone(),
            owner_references: self.owner_references.clone(),
            finalizers: self.finalizers.clone(),
            other: self.other.clone(),
            managed_fields,
            ..*self
        }
    }

    /// Whether deletion has been requested.
    #[must_use]
    pub fn is_deleting(&self) -> bool {
        self.deletion_timestamp.is_some()
    }
}

fn decimal<S: serde::Serializer>(version: &Option<Revision>, to: S) -> Result<S::Ok, S::Error> {
    match version {
        Some(revision) => to.collect_str(revision),
        None => to.serialize_none(),
    }
}

impl TryFrom<Map<String, Value>> for Metadata {
    type Error = FieldError;

    fn try_from(mut from: Map<String, Value>) -> Result<Self, FieldError> {
        let fields = &mut from;
        let mut metadata = Self {
            name: take(fields, "name")?.unwrap_or_default(),
            generate_name: text(fields, "generateName")?,
            namespace: text(fields, "namespace")?,
            uid: text(fields, "uid")?.map(Uid::from_stored),
            resource_version: version(fields)?,
            generation: take(fields, "generation")?,
            creation_timestamp: take(fields, "creationTimestamp")?,
            deletion_timestamp: take(fields, "deletionTimestamp")?,
            deletion_grace_period_seconds: take(fields, "deletionGracePeriodSeconds")?,
            labels: strings(fields, "labels")?,
            annotations: strings(fields, "annotations")?,
            owner_references: take(fields, "ownerReferences")?.unwrap_or_default(),
            finalizers: take(fields, "finalizers")?.unwrap_or_default(),
            managed_fields: managed_fields(fields)?,
            other: Map::new(),
        };
        metadata.other = from;
        Ok(metadata)
    }
}

/// Removes and decodes a field; null counts as missing.
fn take<T: serde::de::DeserializeOwned>(
    fields: &mut Map<String, Value>,
    name: &str,
) -> Result<Option<T>, FieldError> {
    match fields.remove(name) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => crate::object::decode::lenient(&value, name).map(Some).map_err(|error| {
            // Every object has such fields, and hardly any an error.
            FieldError { path: format!("metadata.{}", error.path), ..error }
        }),
    }
}

/// Like [`take`], without copying the sets of fields, which are as large as the object.
fn managed_fields(fields: &mut Map<String, Value>) -> Result<Vec<ManagedFields>, FieldError> {
    let given = fields.get_mut("managedFields").and_then(Value::as_array_mut).into_iter().flatten();
    let sets: Vec<_> = given.map(|entry| entry.get_mut("fieldsV1").map(Value::take)).collect();
    let mut entries: Vec<ManagedFields> = take(fields, "managedFields")?.unwrap_or_default();
    for (entry, set) in entries.iter_mut().zip(sets) {
        entry.fields = set.unwrap_or_else(|| entry.fields.take());
    }
    Ok(entries)
}

/// Like [`take`]; an empty text counts as missing, too.
fn text(fields: &mut Map<String, Value>, name: &str) -> Result<Option<String>, FieldError> {
    Ok(take::<String>(fields, name)?.filter(|text| !text.is_empty()))
}

fn strings(
    fields: &mut Map<String, Value>,
    name: &str,
) -> Result<BTreeMap<String, String>, FieldError> {
    let Some(values) = take::<BTreeMap<String, Value>>(fields, name)? else {
        return Ok(BTreeMap::new());
    };
    values
        .into_iter()
        .map(|(key, value)| match value {
            Value::String(text) => Ok((key, text)),
            Value::Null => Ok((key, String::new())),
            other => {
                let message = format!("must be a string, is {other}: put it in quotes");
                Err(FieldError::new(
                    field::child(&format!("metadata.{name}"), &key),
                    FieldReason::Type,
                    message,
                ))
            }
        })
        .collect()
}

fn version(fields: &mut Map<String, Value>) -> Result<Option<Revision>, FieldError> {
    let Some(text) = text(fields, "resourceVersion")? else { return Ok(None) };
    // As in Kubernetes, 0 is the same as none.
    text.parse().map(|number| (number != 0).then_some(Revision(number))).map_err(|_| {
        let message = format!("must be a decimal number in a string, is {text:?}");
        FieldError::invalid("metadata.resourceVersion", message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_resource_version_zero_is_none() {
        let read =
            |text: &str| version(&mut Map::from_iter([("resourceVersion".into(), text.into())]));
        assert_eq!([read("0"), read("7")], [Ok(None), Ok(Some(Revision(7)))]);
    }
}
