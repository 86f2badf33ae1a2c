//! Objects of any kind: typed metadata, and everything else as JSON.

pub(crate) mod decode;
pub(crate) mod error;
pub(crate) mod metadata;
pub(crate) mod nesting;
pub(crate) mod storage;

use crate::{
    FieldError, FieldReason, GroupKind, Metadata, ObjectKey, OwnerReference, Uid, confusable,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// An object of any kind.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", try_from = "Map<String, Value>")]
pub struct Object {
    /// Group and version: `apps/v1`, or `v1` for the core group.
    pub api_version: String,
    /// Kind: `Deployment`.
    pub kind: String,
    /// The metadata.
    pub metadata: Metadata,
    /// Everything else at the top level: `spec`, `status`, `data` and so on.
    #[serde(flatten)]
    pub body: Map<String, Value>,
}

impl Object {
    /// Group and kind.
    #[must_use]
    pub fn group_kind(&self) -> GroupKind {
        GroupKind::new(split_api_version(&self.api_version).0, self.kind.clone())
    }

    /// Namespace and name.
    #[must_use]
    pub fn key(&self) -> ObjectKey {
        self.metadata.key()
    }

    /// An owner reference that makes this object the controller of another one. The object must have been
    /// read from a store, because the reference needs its uid.
    #[must_use]
    pub fn owner_reference(&self) -> OwnerReference {
        OwnerReference {
            api_version: self.api_version.clone(),
            kind: self.kind.clone(),
            name: self.metadata.name.clone(),
            uid: self.metadata.uid.clone().unwrap_or_else(|| Uid::from_stored("")),
            controller: true,
            block_owner_deletion: true,
        }
    }

    /// A copy with another body, and without managed fields, which are as large as all else.
    #[doc(hidden)]
    #[must_use]
    pub fn with_body(&self, body: Map<String, Value>) -> Self {
        let (api_version, kind) = (self.api_version.clone(), self.kind.clone());
        Self { api_version, kind, metadata: self.metadata.with_managed_fields(Vec::new()), body }
    }

    /// Its JSON, without copying the body.
    #[doc(hidden)]
    #[must_use]
    pub fn into_value(self) -> Value {
        let Self { api_version, kind, metadata, mut body } = self;
        let head = [
            ("apiVersion", api_version.into()),
            ("kind", kind.into()),
            ("metadata", serde_json::json!(metadata)),
        ];
        body.extend(head.map(|(name, value)| (name.to_owned(), value)));
        Value::Object(body)
    }

    /// The value at a JSON pointer such as `/spec/replicas`. Metadata cannot be read this way.
    #[must_use]
    pub fn pointer(&self, json_pointer: &str) -> Option<&Value> {
        let path = json_pointer.strip_prefix('/')?;
        if !path.as_bytes().contains(&b'~') {
            // Caches, controllers and the scheduler call this for every change of a pod, so nothing
            // is copied.
            let mut names = segments(path);
            let top = self.body.get(names.next()?)?;
            return names.try_fold(top, |value, name| match value {
                Value::Object(fields) => fields.get(name),
                Value::Array(items) => items.get(index(name)?),
                _ => None,
            });
        }
        let (first, rest) = match path.split_once('/') {
            Some((first, rest)) => (first, Some(rest)),
            None => (path, None),
        };
        let top = self.body.get(&first.replace("~1", "/").replace("~0", "~"))?;
        match rest {
            Some(rest) => top.pointer(&format!("/{rest}")),
            None => Some(top),
        }
    }

    /// Parses an object.
    ///
    /// # Errors
    /// The value is not an object, or one of the common fields is missing or has the wrong type.
    pub fn from_value(value: Value) -> Result<Self, FieldError> {
        match value {
            Value::Object(map) => Self::try_from(map),
            other => {
                let advice = confusable::advice(other.as_str().unwrap_or_default());
                let message = format!(
                    "must be an object with apiVersion, kind and metadata, is {}{advice}",
                    name(&other)
                );
                Err(FieldError::new("", FieldReason::Type, message))
            }
        }
    }
}

/// Like `split('/')`, which takes longer to set up its search than these short names take to read.
fn segments(path: &str) -> impl Iterator<Item = &str> {
    let mut start = 0;
    path.as_bytes().split(|byte| *byte == b'/').map(move |name| {
        let segment = &path[start..start + name.len()];
        start += name.len() + 1;
        segment
    })
}

/// The position in a list that a part of a JSON pointer names.
fn index(name: &str) -> Option<usize> {
    let is_number = name == "0" || !name.starts_with(['0', '+']);
    is_number.then(|| name.parse().ok()).flatten()
}

/// Splits `apps/v1` into group and version; the core group is empty.
pub(crate) fn split_api_version(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

fn name(value: &Value) -> &'static str {
    match value {
        Value::Null => "empty",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a text",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}

impl TryFrom<Map<String, Value>> for Object {
    type Error = FieldError;

    fn try_from(mut map: Map<String, Value>) -> Result<Self, FieldError> {
        let api_version = text(&mut map, "apiVersion")?;
        let kind = text(&mut map, "kind")?;
        let metadata = match map.remove("metadata") {
            None | Some(Value::Null) => match similar(&map) {
                similar if similar.is_empty() => Metadata::default(),
                similar => {
                    let message = format!("must be set{similar}");
                    return Err(FieldError::required("metadata", message));
                }
            },
            Some(Value::Object(fields)) => fields.try_into()?,
            Some(other) => {
                let message = format!("must be an object, is {}", name(&other));
                return Err(FieldError::new("metadata", FieldReason::Type, message));
            }
        };
        Ok(Self { api_version, kind, metadata, body: map })
    }
}

fn text(map: &mut Map<String, Value>, field: &str) -> Result<String, FieldError> {
    match map.remove(field) {
        Some(Value::String(text)) if !text.is_empty() => Ok(text),
        None | Some(Value::Null | Value::String(_)) => {
            Err(FieldError::required(field, format!("must be set{}", similar(map))))
        }
        Some(other) => {
            let message = format!("must be a string, is {}", name(&other));
            Err(FieldError::new(field, FieldReason::Type, message))
        }
    }
}

/// A hint, if the name of a field only looks like that of a missing one.
fn similar(map: &Map<String, Value>) -> String {
    let similar = |name: &String| Some(format!(": {name:?} has {}", confusable::described(name)?));
    map.keys().find_map(similar).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn pointers_resolve_as_in_json() {
        let value = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "spec": { "containers": [{ "name": "main" }], "a/b": { "c~d": 1 }, "": 2 },
        });
        let object = Object::from_value(value.clone()).unwrap();
        for pointer in [
            "/spec",
            "/spec/containers/0/name",
            "/spec/containers/00/name",
            "/spec/containers/+0/name",
            "/spec/containers/1",
            "/spec/containers/0/name/first",
            "/spec/a~1b/c~0d",
            "/spec/",
            "/other/spec",
            "/",
            "",
            "spec",
        ] {
            let expected = value.pointer(pointer).filter(|_| !pointer.is_empty());
            assert_eq!(object.pointer(pointer), expected, "{pointer:?}");
        }
    }
}
