//! Objects within objects (`x-kubernetes-embedded-resource`).

use super::child;
use super::wording::{printed, quoted};
use crate::field::Causes;
use crate::{FieldError, FieldReason, Metadata};
use quorate_types::name;
use serde_json::Value;

const KIND_RULE: &str = "may have mixed case, but should otherwise match: a DNS-1035 label must consist of lower case \
    alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character (e.g. \
    'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')";

/// The errors in `apiVersion`, `kind` and `metadata`.
///
/// # Errors
/// One of them has the wrong type.
pub(super) fn faults(object: &Value, path: &str) -> Result<Causes, FieldError> {
    let mut faults = Causes::default();
    for field in ["apiVersion", "kind"] {
        let path = child(path, field);
        match object.get(field) {
            None => faults.push(FieldError::required(path, "")),
            Some(Value::String(text)) => faults.extend(check_text(field, text, path)),
            Some(other) => return Err(undecodable(&path, other, "must be a string")),
        }
    }
    let path = child(path, "metadata");
    let metadata = decode(&object["metadata"], &path)?;
    faults.extend(check_text("name", &metadata.name, child(&path, "name")));
    let mut check = |field: &str, checked: Result<(), name::NameError>| {
        if let Err(error) = checked {
            faults.push(FieldError::invalid(child(&path, field), error.to_string()));
        }
    };
    check("namespace", metadata.namespace.as_deref().map_or(Ok(()), name::check_dns_label));
    for (key, value) in &metadata.labels {
        check("labels", name::check_label_key(key));
        check("labels", name::check_label_value(value));
    }
    for key in metadata.annotations.keys() {
        check("annotations", name::check_label_key(&key.to_lowercase()));
    }
    Ok(faults)
}

fn check_text(field: &str, text: &str, path: String) -> Option<FieldError> {
    let rule = match (field, text) {
        ("name", "." | "..") => format!("may not be '{text}'"),
        ("name", _) => format!("may not contain '{}'", text.matches(['/', '%']).next()?),
        (_, "") => "must not be empty".to_owned(),
        ("apiVersion", _) if text.matches('/').count() > 1 => {
            format!("unexpected GroupVersion string: {text}")
        }
        ("kind", _) if name::check_dns_1035_label(&text.to_lowercase()).is_err() => {
            KIND_RULE.to_owned()
        }
        _ => return None,
    };
    Some(FieldError::invalid(path, format!("{}: {rule}", quoted(text))))
}

fn decode(metadata: &Value, path: &str) -> Result<Metadata, FieldError> {
    let mut fields = match metadata {
        Value::Null => return Ok(Metadata::default()),
        Value::Object(fields) => fields.clone(),
        other => return Err(undecodable(path, other, "must be an object")),
    };
    // It need not be a revision of this store.
    fields.retain(|name, value| name != "resourceVersion" || !value.is_string());
    Metadata::try_from(fields).map_err(|fault| undecodable(path, metadata, &fault.to_string()))
}

fn undecodable(path: &str, value: &Value, reason: &str) -> FieldError {
    FieldError::new(path, FieldReason::Type, format!("Invalid value: {}: {reason}", printed(value)))
}
