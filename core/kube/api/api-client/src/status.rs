//! Converts error responses back to the errors of the in-process handle.

use crate::Unanswered;
use hyper::StatusCode;
use quorate_resources::{Error, FieldError};
use quorate_store::Certainty;
use quorate_types::{GroupKind, ObjectKey, Revision};
use serde_json::Value;

/// The error if no server has responded.
pub(crate) fn unanswered(lost: &Unanswered) -> Error {
    let certainty = if lost.sent { Certainty::Unknown } else { Certainty::DefinitelyNot };
    Error::Store(quorate_store::Error::unavailable_with(lost.to_string(), certainty))
}

/// The error for a response that cannot be parsed.
pub(crate) fn malformed(what: &str, message: impl ToString) -> Error {
    Error::Malformed {
        what: format!("the server's response about {what}"),
        message: message.to_string(),
    }
}

/// The error for a response that refuses a request for an object.
pub(crate) fn refusal(code: StatusCode, body: &[u8], kind: &GroupKind, key: &ObjectKey) -> Error {
    let status = serde_json::from_slice(body).unwrap_or(Value::Null);
    of_status(code.as_u16(), &status, kind, key)
}

/// The same for a `Status` object from elsewhere, such as a watch event.
pub(crate) fn of_status(code: u16, status: &Value, kind: &GroupKind, key: &ObjectKey) -> Error {
    let text = |pointer: &str| status.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let (kind, key) = (kind.clone(), key.clone());
    let reason = match text("/message") {
        "" => format!("the server responded with status {code}"),
        message => message.to_owned(),
    };
    match (code, text("/reason")) {
        (404, _) if kind.kind != "Namespace" && text("/details/kind") == "namespaces" => {
            Error::NamespaceMissing { namespace: text("/details/name").to_owned(), kind, key }
        }
        (404, _) => Error::NotFound { kind, key },
        (409, "AlreadyExists") => Error::AlreadyExists { kind, key },
        (409, _) => Error::Conflict { kind, key, reason },
        (410, _) => {
            let (requested, compacted) = (Revision::NONE, Revision::NONE);
            Error::Store(quorate_store::Error::Compacted { requested, compacted })
        }
        // The cause has no path, because the message names the fields.
        (400 | 422, _) => {
            Error::Invalid { kind, key, causes: vec![FieldError::invalid("", reason)] }
        }
        (401 | 403, _) => Error::Denied { kind, key, reason },
        (429 | 502 | 503, _) => {
            Error::Store(quorate_store::Error::decode_unavailable(reason, Certainty::DefinitelyNot))
        }
        (504, _) => Error::Store(quorate_store::Error::Timeout),
        _ => malformed(&format!("{kind} {key}"), reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn statuses_map_to_the_errors_of_objects() {
        let (kind, key) = (GroupKind::new("", "Pod"), ObjectKey::namespaced("shop", "web"));
        let of = |code, status: Value| of_status(code, &status, &kind, &key);
        assert!(of(404, json!({ "details": { "kind": "pods", "name": "web" } })).is_not_found());
        let missing = of(404, json!({ "details": { "kind": "namespaces", "name": "shop" } }));
        assert!(
            matches!(missing, Error::NamespaceMissing { namespace, .. } if namespace == "shop")
        );
        assert!(of(409, json!({ "reason": "AlreadyExists" })).is_already_exists());
        assert!(of(409, json!({ "reason": "Conflict", "message": "newer" })).is_conflict());
        assert!(of(403, json!({ "message": "not yours" })).to_string().contains("not yours"));
        assert_eq!(of(503, Value::Null).certainty(), Certainty::DefinitelyNot);
        assert_eq!(of(504, Value::Null).certainty(), Certainty::Unknown);
        assert!(of(500, Value::Null).to_string().contains("status 500"));
    }
}
