//! Errors of requests, and their `Status` objects.
//!
//! Codes, reasons and the texts that clients depend on are those of the Kubernetes API.

use crate::protocol::action::{Action, Target};
use quorate_resources::ownership::Conflict;
use quorate_resources::patch::PatchError;
use quorate_resources::{Error, FieldError, FieldReason, GroupKind, ObjectKey, Registry};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use thiserror::Error as ThisError;

/// Why a request has failed.
#[derive(Debug, ThisError)]
pub(crate) enum Failure {
    /// The request is invalid for the objects, or the store failed.
    #[error(transparent)]
    Objects(#[from] Error),
    /// A webhook or a policy has denied the request. `status` has the fields of the `Status` that it has chosen.
    #[error("{error}")]
    Denied { error: Box<Error>, status: Value, warnings: Vec<String> },
    /// The patch is invalid or cannot be applied.
    #[error(transparent)]
    Patch(#[from] PatchError),
    /// There is nothing at the path.
    #[error("the server could not find the requested resource")]
    NoSuchPath,
    /// The resource does not support the verb.
    #[error("the server does not allow this method on the requested resource")]
    NoSuchVerb,
    /// The request is invalid.
    #[error("{0}")]
    BadRequest(String),
    /// The format of the body is not supported.
    #[error(
        "the body of the request was in an unknown format - accepted media types include: {accepted}"
    )]
    MediaType {
        /// The supported formats.
        accepted: &'static str,
    },
    /// None of the formats that the client accepts is supported.
    #[error("only the following media types are accepted: application/json, application/yaml")]
    NotAcceptable,
    /// The body is too large.
    #[error("Request entity too large: limit is {limit}")]
    BodyTooLarge {
        /// The limit in bytes.
        limit: usize,
    },
    /// The requested revision was compacted.
    #[error("{message}")]
    Expired {
        /// The error message.
        message: String,
        /// A token with which the rest of the list can be read at the current revision.
        fresh: Option<String>,
    },
    /// The requested revision does not exist yet.
    #[error("Timeout: Too large resource version: {requested}, current: {current}")]
    Future {
        /// The requested revision.
        requested: i64,
        /// The store's revision.
        current: i64,
    },
    /// The request is not authenticated.
    #[error("Unauthorized")]
    Unauthorized,
    /// The certificate is that of a deleted node. Its agent then joins again, or stops its pods.
    #[error("{message}")]
    NodeDeleted {
        /// The name of the node.
        name: String,
        /// The error message.
        message: String,
    },
    /// The user may not perform the action.
    #[error("{}", forbidden_message(user, action, reason))]
    Forbidden {
        /// The user.
        user: String,
        /// The action.
        action: Action,
        /// The reason; may be empty.
        reason: String,
    },
    /// A PodDisruptionBudget does not allow the eviction at present.
    #[error("Cannot evict pod as it would violate the pod's disruption budget.")]
    Disruption {
        /// The budget, and the reason.
        cause: String,
        /// When to retry, in seconds; zero leaves that to the client.
        retry_seconds: u32,
    },
    /// Too many requests of the user are waiting, or this one has waited too long.
    #[error("Too many requests, please try again later.")]
    Busy,
    /// The stored state does not allow the request.
    #[error("{0}")]
    Internal(String),
    /// An applied configuration does not fit the schema. Kubernetes reports that with code 500 and no reason.
    #[error("failed to create typed patch object: {}", .0.join(", "))]
    Untyped(Vec<String>),
    /// Applied fields are owned by other managers.
    #[error("{}", apply_message(.0))]
    Apply(Vec<Conflict>),
}

impl Failure {
    pub(crate) fn bad(message: impl Into<String>) -> Self {
        Self::BadRequest(message.into())
    }

    /// An invalid object that is not stored, such as the options of a request.
    pub(crate) fn invalid(kind: GroupKind, name: &str, cause: FieldError) -> Self {
        Self::Objects(Error::Invalid { kind, key: ObjectKey::cluster(name), causes: vec![cause] })
    }

    pub(crate) fn parameter(name: &str, text: &str, rule: &str) -> Self {
        Self::BadRequest(format!("parameter {name} is {text:?}: {rule}"))
    }

    /// HTTP status code.
    pub(crate) fn code(&self) -> u16 {
        self.class().0
    }

    fn class(&self) -> (u16, &'static str) {
        match self {
            Self::Objects(error) => object_class(error),
            Self::Denied { error, .. } => object_class(error),
            Self::Patch(PatchError::Inapplicable(_)) => (422, "Invalid"),
            Self::Patch(_) | Self::BadRequest(_) => (400, "BadRequest"),
            Self::NoSuchPath => (404, "NotFound"),
            Self::NoSuchVerb => (405, "MethodNotAllowed"),
            Self::MediaType { .. } => (415, "UnsupportedMediaType"),
            Self::NotAcceptable => (406, "NotAcceptable"),
            Self::BodyTooLarge { .. } => (413, "RequestEntityTooLarge"),
            Self::Expired { .. } => (410, "Expired"),
            Self::Future { .. } => (504, "Timeout"),
            Self::Disruption { .. } | Self::Busy => (429, "TooManyRequests"),
            Self::Internal(_) => (500, "InternalError"),
            Self::Untyped(_) => (500, ""),
            Self::Apply(_) => (409, "Conflict"),
            Self::Unauthorized | Self::NodeDeleted { .. } => (401, "Unauthorized"),
            Self::Forbidden { .. } => (403, "Forbidden"),
        }
    }

    /// The `Status` object.
    pub(crate) fn status(&self, registry: &Registry) -> Value {
        let (code, mut reason) = self.class();
        let (message, details) = match self {
            Self::Denied { error, status, .. } => {
                reason = status["reason"].as_str().unwrap_or(reason);
                let details = status["details"].as_object().cloned().unwrap_or_default();
                (object_message(error, registry), details)
            }
            Self::Objects(error) => {
                (object_message(error, registry), object_details(error, registry))
            }
            _ => (self.to_string(), self.details()),
        };
        let mut metadata = Map::new();
        if let Self::Expired { fresh: Some(token), .. } = self {
            metadata.insert("continue".to_owned(), json!(token));
        }
        let mut status = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": metadata,
            "status": "Failure", "message": message, "reason": reason, "code": code,
        });
        if let (Self::Untyped(_), Some(fields)) = (self, status.as_object_mut()) {
            fields.remove("reason");
        }
        if !details.is_empty() {
            status["details"] = Value::Object(details);
        }
        status
    }

    fn details(&self) -> Map<String, Value> {
        let details = match self {
            Self::Apply(conflicts) => {
                json!({ "causes": conflicts.iter().map(apply_cause).collect::<Vec<_>>() })
            }
            Self::Future { .. } => json!({
                "causes": [{ "reason": "ResourceVersionTooLarge", "message": "Too large resource version" }],
                "retryAfterSeconds": 1,
            }),
            Self::NodeDeleted { name, message } => json!({
                "kind": "nodes", "name": name, "causes": [{ "reason": "NodeDeleted", "message": message }],
            }),
            Self::Busy => json!({ "retryAfterSeconds": 1 }),
            Self::Forbidden { action, .. } => forbidden_details(action),
            Self::Disruption { cause, retry_seconds } => {
                let causes = json!([{ "reason": "DisruptionBudget", "message": cause }]);
                match retry_seconds {
                    0 => json!({ "causes": causes }),
                    seconds => json!({ "causes": causes, "retryAfterSeconds": seconds }),
                }
            }
            _ => return Map::new(),
        };
        details.as_object().cloned().unwrap_or_default()
    }
}

fn forbidden_message(user: &str, action: &Action, reason: &str) -> String {
    let what = match &action.target {
        Target::Path(_) => String::new(),
        Target::Resource(target) => {
            let group = if target.group.is_empty() { "" } else { "." };
            let name = match target.name.as_str() {
                "" => String::new(),
                name => format!(" {name:?}"),
            };
            format!("{}{group}{}{name} is ", target.resource, target.group)
        }
    };
    let reason = if reason.is_empty() { String::new() } else { format!(": {reason}") };
    format!("{what}forbidden: User {user:?} cannot {action}{reason}")
}

fn forbidden_details(action: &Action) -> Value {
    let Target::Resource(target) = &action.target else { return json!({}) };
    let mut details = json!({ "kind": target.resource });
    for (field, text) in [("name", &target.name), ("group", &target.group)] {
        if !text.is_empty() {
            details[field] = json!(text);
        }
    }
    details
}

fn apply_message(conflicts: &[Conflict]) -> String {
    let of = |conflict: &Conflict| format!("conflict with {}: {}", quoted(conflict), conflict.path);
    match conflicts {
        [one] => format!("Apply failed with 1 conflict: {}", of(one)),
        many => {
            let lines: Vec<String> = many.iter().map(|one| format!("- {}", of(one))).collect();
            format!("Apply failed with {} conflicts:\n{}", many.len(), lines.join("\n"))
        }
    }
}

fn quoted(conflict: &Conflict) -> String {
    let version = if conflict.operation == "Update" || !conflict.subresource.is_empty() {
        format!(" using {}", conflict.api_version)
    } else {
        String::new()
    };
    let part = match conflict.subresource.as_str() {
        "" => String::new(),
        name => format!(" with subresource {name:?}"),
    };
    format!("{:?}{part}{version}", conflict.manager)
}

fn apply_cause(conflict: &Conflict) -> Value {
    json!({
        "reason": "FieldManagerConflict",
        "message": format!("conflict with {}", quoted(conflict)),
        "field": conflict.path,
    })
}

fn object_class(error: &Error) -> (u16, &'static str) {
    use quorate_store::Error as Store;
    match error {
        Error::NotFound { .. } | Error::NamespaceMissing { .. } | Error::UnknownKind { .. } => {
            (404, "NotFound")
        }
        Error::AlreadyExists { .. } => (409, "AlreadyExists"),
        Error::Conflict { .. } | Error::Contended { .. } | Error::Twice { .. } => (409, "Conflict"),
        Error::Invalid { causes, .. } if undecodable(causes) => (400, "BadRequest"),
        Error::Invalid { .. } => (422, "Invalid"),
        Error::NamespaceTerminating { .. } | Error::Denied { .. } => (403, "Forbidden"),
        Error::Rejected { code, .. } => (*code, reason(*code)),
        Error::TooLarge { .. } => (413, "RequestEntityTooLarge"),
        Error::Store(Store::Compacted { .. }) => (410, "Expired"),
        Error::Store(Store::FutureRevision { .. } | Store::Timeout) => (504, "Timeout"),
        Error::Store(error) if is_overload(error) => (429, "TooManyRequests"),
        // Clients take 503 for a request that had no effect.
        Error::Store(Store::Unavailable {
            certainty: quorate_store::Certainty::Unknown, ..
        }) => (504, "Timeout"),
        Error::Store(error) if error.is_transient() => (503, "ServiceUnavailable"),
        _ => (500, "InternalError"),
    }
}

fn is_overload(error: &quorate_store::Error) -> bool {
    use quorate_store::Unavailability;
    Unavailability::of(error) == Some(Unavailability::TooManyRequests)
}

/// The reason that goes with a status code.
fn reason(code: u16) -> &'static str {
    match code {
        400 => "BadRequest",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "NotFound",
        409 => "Conflict",
        413 => "RequestEntityTooLarge",
        422 => "Invalid",
        429 => "TooManyRequests",
        503 => "ServiceUnavailable",
        504 => "Timeout",
        500.. => "InternalError",
        _ => "",
    }
}

/// Whether the object could not be decoded at all, rather than being invalid.
fn undecodable(causes: &[FieldError]) -> bool {
    matches!(causes, [one] if matches!(one.reason, FieldReason::Type | FieldReason::Unknown))
}

/// Plural name and group of a kind: `deployments.apps`.
fn resource(kind: &GroupKind, registry: &Registry) -> String {
    registry.kind(kind).map_or_else(
        || kind.to_string().to_lowercase(),
        quorate_resources::KindInfo::qualified_plural,
    )
}

fn object_message(error: &Error, registry: &Registry) -> String {
    let named = |kind: &GroupKind, name: &str| format!("{} {name:?}", resource(kind, registry));
    match error {
        Error::NotFound { kind, key } => format!("{} not found", named(kind, &key.name)),
        Error::NamespaceMissing { namespace, .. } => format!("namespaces {namespace:?} not found"),
        Error::AlreadyExists { kind, key } => format!("{} already exists", named(kind, &key.name)),
        Error::Conflict { kind, key, reason } => format!(
            "Operation cannot be fulfilled on {}: the object has been modified; please apply your \
             changes to the latest version and try again ({reason})",
            named(kind, &key.name)
        ),
        Error::Invalid { kind, causes, .. } if undecodable(causes) => {
            let texts: Vec<String> = causes.iter().map(ToString::to_string).collect();
            format!("{0} cannot be handled as a {0}: {1}", kind.kind, texts.join(", "))
        }
        Error::Invalid { kind, key, causes } => {
            let mut texts: Vec<String> = causes.iter().map(cause_text).collect();
            let mut seen = BTreeSet::new();
            texts.retain(|text| seen.insert(text.clone()));
            let texts = match &texts[..] {
                [one] => one.clone(),
                many => format!("[{}]", many.join(", ")),
            };
            format!("{kind} {:?} is invalid: {texts}", key.name)
        }
        Error::NamespaceTerminating { kind, key, namespace } => format!(
            "{} is forbidden: unable to create new content in namespace {namespace} because it is \
             being terminated",
            named(kind, &key.name)
        ),
        Error::Denied { kind, key, reason } => {
            format!("{} is forbidden: {reason}", named(kind, &key.name))
        }
        other => other.to_string(),
    }
}

/// The words with which a cause begins, and the name of its reason.
fn cause_class(cause: &FieldError) -> (&'static str, &'static str) {
    match cause.reason {
        FieldReason::Required => ("Required value", "FieldValueRequired"),
        FieldReason::Duplicate => ("Duplicate value", "FieldValueDuplicate"),
        FieldReason::TooLong => ("Too long", "FieldValueTooLong"),
        FieldReason::TooMany => ("Too many", "FieldValueTooMany"),
        FieldReason::NotSupported => ("Unsupported value", "FieldValueNotSupported"),
        FieldReason::Forbidden => ("Forbidden", "FieldValueForbidden"),
        FieldReason::NotFound => ("Not found", "FieldValueNotFound"),
        FieldReason::Type | FieldReason::SchemaType => ("Invalid value", "FieldValueTypeInvalid"),
        _ => ("Invalid value", "FieldValueInvalid"),
    }
}

/// The path of a cause, or Kubernetes' name for that of the whole object.
fn cause_field(cause: &FieldError) -> &str {
    if cause.path.is_empty() { "<nil>" } else { &cause.path }
}

fn cause_message(cause: &FieldError) -> String {
    let (class, _) = cause_class(cause);
    if cause.message.is_empty() { class.to_owned() } else { format!("{class}: {}", cause.message) }
}

fn cause_text(cause: &FieldError) -> String {
    format!("{}: {}", cause_field(cause), cause_message(cause))
}

fn cause(cause: &FieldError) -> Value {
    let (_, reason) = cause_class(cause);
    json!({ "reason": reason, "message": cause_message(cause), "field": cause_field(cause) })
}

fn object_details(error: &Error, registry: &Registry) -> Map<String, Value> {
    let of = |kind: &GroupKind, name: &str, plural: bool| {
        let word = registry.kind(kind).filter(|_| plural).map_or(&kind.kind, |info| &info.plural);
        let mut details = Map::new();
        details.insert("name".to_owned(), json!(name));
        if !kind.group.is_empty() {
            details.insert("group".to_owned(), json!(kind.group));
        }
        details.insert("kind".to_owned(), json!(word));
        details
    };
    match error {
        Error::NotFound { kind, key }
        | Error::AlreadyExists { kind, key }
        | Error::Conflict { kind, key, .. }
        | Error::Contended { kind, key, .. }
        | Error::Rejected { kind, key, .. }
        | Error::Denied { kind, key, .. } => of(kind, &key.name, true),
        Error::NamespaceMissing { namespace, .. } => {
            of(&GroupKind::new("", "Namespace"), namespace, true)
        }
        Error::NamespaceTerminating { kind, key, namespace } => {
            let mut details = of(kind, &key.name, true);
            details.insert(
                "causes".to_owned(),
                json!([{
                    "reason": "NamespaceTerminating", "field": "metadata.namespace",
                    "message": format!("namespace {namespace} is being terminated"),
                }]),
            );
            details
        }
        Error::Invalid { kind, key, causes } if !undecodable(causes) => {
            let mut details = of(kind, &key.name, false);
            let causes: Vec<Value> = causes.iter().map(cause).collect();
            details.insert("causes".to_owned(), json!(causes));
            details
        }
        Error::Store(quorate_store::Error::FutureRevision { .. }) => {
            Map::from_iter([("retryAfterSeconds".to_owned(), json!(1))])
        }
        Error::Store(error) if is_overload(error) => {
            Map::from_iter([("retryAfterSeconds".to_owned(), json!(1))])
        }
        _ => Map::new(),
    }
}
