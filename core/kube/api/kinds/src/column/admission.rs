//! Columns of webhooks, admission policies and certificate signing requests.

use super::text::{at, count, duration, field, items};
use super::{AGE, NAME, number};
use quorate_resources::{Column, Object};
use serde_json::json;

const UNSET: &str = "<unset>";

pub(crate) const WEBHOOKS: &[Column] =
    &[NAME, Column::new("Webhooks", |hooks, _| json!(count(hooks, "/webhooks"))).integer(), AGE];

const PARAM_KIND: Column = Column::new("ParamKind", |policy, _| {
    let (version, kind) =
        (at(policy, "/spec/paramKind/apiVersion"), at(policy, "/spec/paramKind/kind"));
    json!(if kind.is_empty() { UNSET.to_owned() } else { format!("{version}/{kind}") })
});

pub(crate) const MUTATING_POLICIES: &[Column] = &[
    NAME,
    Column::new("Mutations", |policy, _| json!(count(policy, "/spec/mutations"))).integer(),
    PARAM_KIND,
    AGE,
];

pub(crate) const POLICIES: &[Column] = &[
    NAME,
    Column::new("Validations", |policy, _| json!(count(policy, "/spec/validations"))).integer(),
    PARAM_KIND,
    AGE,
];

pub(crate) const BINDINGS: &[Column] = &[
    NAME,
    Column::new("PolicyName", |binding, _| json!(at(binding, "/spec/policyName"))),
    Column::new("ParamRef", |binding, _| {
        let (space, name) =
            (at(binding, "/spec/paramRef/namespace"), at(binding, "/spec/paramRef/name"));
        json!(match (space, name) {
            ("", "") => UNSET.to_owned(),
            ("", name) => name.to_owned(),
            (space, name) => format!("{space}/{name}"),
        })
    }),
    AGE,
];

pub(crate) const SIGNING_REQUESTS: &[Column] = &[
    NAME,
    AGE,
    Column::new("SignerName", |request, _| json!(at(request, "/spec/signerName"))),
    Column::new("Requestor", |request, _| json!(at(request, "/spec/username"))),
    Column::new("RequestedDuration", |request, _| {
        json!(match number(request, "/spec/expirationSeconds") {
            0 => "<none>".to_owned(),
            seconds => duration(seconds),
        })
    }),
    Column::new("Condition", |request, _| json!(state(request))),
];

pub(crate) const API_SERVICES: &[Column] = &[
    NAME,
    Column::new("Service", |api, _| {
        let (space, name) = (at(api, "/spec/service/namespace"), at(api, "/spec/service/name"));
        json!(if name.is_empty() { "Local".to_owned() } else { format!("{space}/{name}") })
    }),
    Column::new("Available", |api, _| {
        let mut conditions = items(api, "/status/conditions");
        let available = conditions.find(|one| field(one, "type") == "Available");
        json!(match available.map(|one| (field(one, "status"), field(one, "reason"))) {
            None => "Unknown".to_owned(),
            Some(("True", _)) => "True".to_owned(),
            Some((status, reason)) => format!("{status} ({reason})"),
        })
    }),
    AGE,
];

/// The state of a certificate signing request.
fn state(request: &Object) -> String {
    let has =
        |kind: &str| items(request, "/status/conditions").any(|one| field(one, "type") == kind);
    let decided = match (has("Denied"), has("Approved")) {
        (true, _) => "Denied",
        (false, true) => "Approved",
        (false, false) => "Pending",
    };
    let failed = if has("Failed") { ",Failed" } else { "" };
    let issued = if at(request, "/status/certificate").is_empty() { "" } else { ",Issued" };
    format!("{decided}{failed}{issued}")
}
