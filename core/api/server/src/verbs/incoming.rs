//! Reads objects from clients.

use crate::request::{Call, Target, Validation};
use crate::response::Failure;
use crate::served::Served;
use quorate_resources::schema::{fill_texts, prune};
use quorate_resources::{Error, KindInfo, Object, confusable};
use quorate_types::limits::MAX_OBJECT_BYTES;
use serde_json::{Value, json};

/// An object, and warnings for its sender.
#[derive(Debug)]
pub(super) struct Incoming {
    pub(super) object: Object,
    pub(super) warnings: Vec<String>,
}

/// Checks kind, unknown fields and namespace.
pub(super) fn object(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    mut value: Value,
) -> Result<Incoming, Failure> {
    let info = target.info;
    if let Some(served_version) = &call.served_version {
        served_version.to_stored(&mut value);
    }
    identify(info, &mut value)?;
    info.rename_fields(&mut value);
    let warnings = known_fields(api, call, info, &mut value)?;
    let bytes = least_bytes(&value);
    let mut object =
        Object::from_value(value).map_err(|fault| undecodable(info, &fault.to_string()))?;
    if bytes > MAX_OBJECT_BYTES {
        return Err(too_large(info, object, bytes).into());
    }
    if let Some(namespace) = &target.namespace {
        let given = object.metadata.namespace.get_or_insert_with(|| namespace.clone());
        if given != namespace {
            let message = format!(
                "the namespace of the provided object does not match the namespace sent on the \
                 request: {given:?} and {namespace:?}"
            );
            return Err(Failure::BadRequest(message));
        }
    }
    if !info.namespaced {
        object.metadata.namespace = None;
    }
    Ok(Incoming { object, warnings })
}

/// The minimum size of a value in the store.
fn least_bytes(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(|item| 1 + least_bytes(item)).sum(),
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| 4 + name.len() + least_bytes(value)).sum()
        }
        _ => 1,
    }
}

/// The error for an object that is too large to store. It is reported early, because each further step would copy the
/// object. As for any other object, errors by the rules of its kind come first.
fn too_large(info: &KindInfo, mut object: Object, bytes: usize) -> Error {
    let (kind, key) = (info.group_kind(), object.key());
    let causes = match (info.check)(&object) {
        Ok(()) => {
            info.fill(&mut object);
            info.faults(&object, None)
        }
        Err(fault) => vec![fault],
    };
    match causes.is_empty() {
        true => Error::TooLarge { kind, key, bytes, limit: MAX_OBJECT_BYTES },
        false => Error::Invalid { kind, key, causes },
    }
}

/// Sets `apiVersion` and `kind` if they are missing, and rejects other ones than those of the path.
fn identify(info: &KindInfo, value: &mut Value) -> Result<(), Failure> {
    let Value::Object(fields) = value else {
        return Err(Failure::bad("the body must be an object"));
    };
    for (name, wanted) in [("apiVersion", info.api_version()), ("kind", info.kind.clone())] {
        let given = fields.entry(name).or_insert_with(|| json!(wanted));
        if given.is_null() || given.as_str().is_some_and(str::is_empty) {
            *given = json!(wanted);
        }
        if *given != json!(wanted) {
            let message = format!(
                "the object provided is of {name} {given}, the resource of the request takes {wanted:?}"
            );
            return Err(Failure::BadRequest(message));
        }
    }
    Ok(())
}

/// Removes unknown fields, and warns or fails as the client has requested.
fn known_fields(
    api: &Served,
    call: &Call,
    info: &KindInfo,
    value: &mut Value,
) -> Result<Vec<String>, Failure> {
    let Some(schema) = api.schemas().of(&info.group_kind()) else { return Ok(Vec::new()) };
    if info.custom.is_none() {
        fill_texts(schema, value);
    }
    let unknown = prune(schema, value);
    let texts =
        unknown.iter().map(|path| format!("unknown field {path:?}{}", confusable::advice(path)));
    match call.validation()? {
        Validation::Ignore => Ok(Vec::new()),
        Validation::Warn => Ok(texts.collect()),
        Validation::Strict if unknown.is_empty() => Ok(Vec::new()),
        Validation::Strict => {
            let texts: Vec<String> = texts.collect();
            Err(undecodable(info, &format!("strict decoding error: {}", texts.join(", "))))
        }
    }
}

fn undecodable(info: &KindInfo, reason: &str) -> Failure {
    let kind = &info.kind;
    Failure::bad(format!(
        "{kind} in version {:?} cannot be handled as a {kind}: {reason}",
        info.version
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_estimate_is_a_lower_bound() {
        for value in [
            json!({}),
            json!([]),
            json!([1, null, [true]]),
            json!({ "a": { "b": "c" }, "d": [""] }),
        ] {
            assert!(least_bytes(&value) <= value.to_string().len(), "{value}");
        }
    }

    #[test]
    fn oversized_objects_are_rejected_with_their_own_error() {
        let registry = quorate_kinds::registry();
        let refused = |kind: &str, fields: Value| {
            let info = registry.kinds().find(|info| info.kind == kind).unwrap();
            let mut value = json!({ "apiVersion": info.api_version(), "kind": kind, "metadata": { "name": "a" } });
            value.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
            too_large(info, Object::from_value(value).unwrap(), MAX_OBJECT_BYTES + 1)
        };
        let long = "x".repeat(MAX_OBJECT_BYTES);
        for (kind, field) in [("ConfigMap", "data"), ("Secret", "stringData")] {
            let map = refused(kind, json!({ field: { "a": long } }));
            assert!(matches!(map, Error::Invalid { .. }), "{map}");
        }
        let lease = refused("Lease", json!({ "spec": { "holderIdentity": long } }));
        assert!(matches!(lease, Error::TooLarge { .. }), "{lease}");
    }
}
