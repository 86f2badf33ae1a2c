//! Reads objects from clients.

use super::Context;
use crate::handlers::Call;
use crate::protocol::request::{Validation, body};
use crate::protocol::response::Failure;
use hyper::Method;
use quorate_resources::schema::{fill_texts, prune, prune_structural};
use quorate_resources::{Error, FieldError, GroupKind, KindInfo, Object, confusable};
use quorate_types::limits::MAX_OBJECT_BYTES;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// An object, and warnings for its sender.
#[derive(Debug)]
pub(super) struct Incoming {
    pub(super) object: Object,
    pub(super) warnings: Vec<String>,
}

/// Checks kind, unknown and duplicate fields, and namespace. `live` is the object that it replaces.
pub(super) fn object(
    cx: &Context<'_>,
    mut value: Value,
    duplicates: &[String],
    live: Option<&Object>,
) -> Result<Incoming, Failure> {
    let unknown = prune_unknown(cx, &mut value, live)?;
    let mut warnings = field_validation(cx.call, cx.kind(), duplicates, &unknown)?;
    let mut object = parse(cx, value)?;
    warnings.extend(distinct_owners(&mut object));
    Ok(Incoming { object, warnings })
}

/// Removes repeated owner references, and returns a warning if there were any.
fn distinct_owners(object: &mut Object) -> Option<String> {
    /// The most uids that the warning names.
    const MAX_NAMED: usize = 100;
    let owners = &mut object.metadata.owner_references;
    if owners.len() < 2 {
        return None;
    }
    let (mut seen, mut uids) = (BTreeSet::new(), Vec::new());
    owners.retain(|owner| {
        let is_new = seen.insert(json!(owner).to_string());
        uids.extend((!is_new && uids.len() < MAX_NAMED).then(|| owner.uid.to_string()));
        is_new
    });
    (!uids.is_empty()).then(|| {
        format!(
            ".metadata.ownerReferences contains duplicate entries; API server dedups owner references in \
             1.20+, and may reject such requests as early as 1.24; please fix your requests; duplicate \
             UID(s) observed: {}",
            uids.join(", ")
        )
    })
}

/// The object in a value whose unknown fields are removed, in the namespace of the request.
pub(super) fn parse(cx: &Context<'_>, value: Value) -> Result<Object, Failure> {
    let info = cx.kind();
    let bytes = least_bytes(&value);
    let mut object =
        Object::from_value(value).map_err(|fault| undecodable(info, &fault.to_string()))?;
    if bytes > MAX_OBJECT_BYTES {
        return Err(too_large(info, object, bytes).into());
    }
    if let Some(namespace) = &cx.target.namespace {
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
    Ok(object)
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
        if *given != wanted {
            let given = given.as_str().map_or_else(|| given.to_string(), str::to_owned);
            return Err(mismatch(info, value, name, &given));
        }
    }
    Ok(())
}

/// The refusal of an object whose `apiVersion` or `kind` is not that of the path.
fn mismatch(info: &KindInfo, object: &Value, field: &str, given: &str) -> Failure {
    let kind = &info.kind;
    if field == "apiVersion" {
        let wanted = info.api_version();
        return Failure::bad(format!(
            "the API version in the data ({given}) does not match the expected API version ({wanted})"
        ));
    }
    if !info.is_defined() {
        return Failure::bad(format!(
            "the object provided is of kind {given:?}, the resource of the request takes {kind:?}"
        ));
    }
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    let cause = FieldError::invalid("kind", format!("{given:?}: must be {kind}"));
    Failure::invalid(GroupKind::new(info.group.as_str(), given), name, cause)
}

/// Converts a value to the version of [`Context::kind`], removes its unknown fields, and returns their paths.
pub(super) fn prune_unknown(
    cx: &Context<'_>,
    value: &mut Value,
    live: Option<&Object>,
) -> Result<Vec<String>, Failure> {
    let info = cx.kind();
    if let Some(served_version) = &cx.call.served_version
        && !info.is_defined()
    {
        served_version.to_stored(value);
    }
    identify(info, value)?;
    info.rename_fields(value);
    let Some(schema) = cx.api.schema(info) else { return Ok(Vec::new()) };
    if info.custom.is_none() {
        fill_texts(schema, value);
    }
    // Earlier versions stored anything in objects whose schema names no fields. That is not taken away.
    let is_pruned = |live: &Object| prune_structural(schema, &mut json!(live)).is_empty();
    match info.keeps_nulls() && live.is_none_or(is_pruned) {
        true => Ok(prune_structural(schema, value)),
        false => Ok(prune(schema, value)),
    }
}

/// Warns about duplicate and unknown fields, or fails, as the client has requested.
pub(super) fn field_validation(
    call: &Call,
    info: &KindInfo,
    duplicates: &[String],
    unknown: &[String],
) -> Result<Vec<String>, Failure> {
    let describe = |path: &String| format!("unknown field {path:?}{}", confusable::advice(path));
    let mut texts: Vec<String> =
        duplicates.iter().cloned().chain(unknown.iter().map(describe)).collect();
    if call.method != Method::PATCH && !duplicates.is_empty() && !unknown.is_empty() {
        // Kubernetes reports both in the order of the body.
        let ordered = crate::protocol::request::duplicates::among(&call.body, unknown);
        if ordered.len() == texts.len() {
            texts = ordered;
        }
    }
    match call.validation()? {
        Validation::Ignore => Ok(Vec::new()),
        Validation::Strict if !texts.is_empty() => {
            let reason = format!("strict decoding error: {}", texts.join(", "));
            Err(match call.method == Method::PATCH && call.media_type != body::APPLY {
                true => call.invalid(FieldError::invalid("patch", reason)),
                false => undecodable(info, &reason),
            })
        }
        Validation::Strict | Validation::Warn => Ok(texts),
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
