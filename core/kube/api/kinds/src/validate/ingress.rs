//! Validates ingresses and their classes.

use super::common::{DNS_LABEL, PORT, SEGMENT, SUBDOMAIN};
use super::service::BALANCER_ADDRESS;
use super::table::Rule::{AtMost, Fields, Forbidden, If, OneOf, Optional, Required, Text, With};
use super::table::{self, Rule, Table};
use super::{Faults, formats};
use crate::json::At;
use quorate_resources::{FieldError, Object};
use quorate_types::name::NameError;

/// The annotation that was replaced by `spec.ingressClassName`.
const CLASS: &str = "kubernetes.io/ingress.class";

/// A reference to an object of any kind.
const REFERENCE: Rule = Fields(&[
    ("apiGroup?", &[SUBDOMAIN]),
    ("kind", &[Required, SEGMENT]),
    ("name", &[Required, SEGMENT]),
]);

const PATH: Table = &[
    ("pathType", &[OneOf(&["Exact", "ImplementationSpecific", "Prefix"])]),
    ("", &[If("pathType", &["Exact", "Prefix"]), Fields(&[("path", &[Text(plain_path)])])]),
    (
        "",
        &[
            If("pathType", &["ImplementationSpecific"]),
            Fields(&[("path", &[Optional, Text(formats::absolute_path)])]),
        ],
    ),
    ("backend", &[With(backend)]),
];

const INGRESS: Table = &[
    ("spec.defaultBackend?", &[With(backend)]),
    ("spec.ingressClassName?", &[SUBDOMAIN]),
    ("spec.rules[].host", &[Optional, Text(formats::not_ip), Text(formats::wildcard_host)]),
    ("spec.rules[].http?.paths", &[Required]),
    ("spec.rules[].http.paths[]", &[With(path)]),
    ("spec.tls[].hosts[]", &[Text(formats::wildcard_host)]),
    ("spec.tls[].secretName", &[Optional, SUBDOMAIN]),
    ("status.loadBalancer.ingress[]", &[BALANCER_ADDRESS]),
];

pub(crate) fn ingress(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, INGRESS);
    super::addresses::unambiguous(object, old, &mut faults);
    let spec = At::top(object, "spec");
    if !spec.field("defaultBackend").is_set() && spec.field("rules").is_empty() {
        faults.push(spec.invalid("either `defaultBackend` or `rules` must be specified"));
    }
    let (class, annotated) =
        (spec.field("ingressClassName"), object.metadata.annotations.get(CLASS));
    if old.is_none() && class.is_set() && annotated.is_some_and(|name| name != class.text()) {
        let message = "must match `ingressClassName` when both are specified";
        faults.push(FieldError::invalid(format!("annotations.{CLASS}"), message));
    }
    faults
}

fn path(at: &At<'_>, faults: &mut Faults) {
    let rules: Table =
        if at.field("pathType").is_set() { PATH } else { &[("pathType", &[Required])] };
    table::fields(at, rules, faults);
}

fn plain_path(path: &str) -> Result<(), NameError> {
    formats::absolute_path(path)?;
    let ok = !["//", "/./", "/../", "%2f", "%2F"].iter().any(|part| path.contains(part))
        && !["/..", "/."].iter().any(|end| path.ends_with(end));
    formats::follows(ok, path, "must not contain '//', '%2F', or the segments '.' and '..'")
}

const SERVICE: Table = &[("name", &[Required, DNS_LABEL])];
const SERVICE_PORT: Table =
    &[("name", &[Optional, Text(formats::port_name)]), ("number", &[Optional, PORT])];

fn backend(at: &At<'_>, faults: &mut Faults) {
    let (service, resource) = (at.field("service"), at.field("resource"));
    match (service.is_set(), resource.is_set()) {
        (false, false) => faults.push(at.invalid("resource or service backend is required")),
        (true, true) => faults.push(at.invalid("cannot set both resource and service backends")),
        (false, true) => table::value(&resource, &[REFERENCE], faults),
        (true, false) => {
            table::fields(&service, SERVICE, faults);
            let port = service.field("port");
            match (port.field("name").is_empty(), port.field("number").is_empty()) {
                (true, true) => faults.push(at.required("port name or number is required")),
                (false, false) => {
                    faults.push(at.invalid("cannot set both port name & port number"));
                }
                _ => table::fields(&port, SERVICE_PORT, faults),
            }
        }
    }
}

const NO_NAMESPACE: Table =
    &[("namespace", &[Forbidden("may not be set when `scope` is 'Cluster'")])];
const NAMESPACE: Table = &[("namespace", &[Required, DNS_LABEL])];

const INGRESS_CLASS: Table = &[
    ("spec.controller", &[Required, AtMost(250), Text(formats::domain_prefixed_path)]),
    ("spec.parameters?", &[REFERENCE]),
    ("spec.parameters?.scope", &[OneOf(&["Cluster", "Namespace"])]),
    ("spec.parameters?", &[If("scope", &["Cluster"]), Fields(NO_NAMESPACE)]),
    ("spec.parameters?", &[If("scope", &["Namespace"]), Fields(NAMESPACE)]),
];

pub(crate) fn ingress_class(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, INGRESS_CLASS);
    table::unchanged(object, old, &["spec.controller"], &mut faults);
    faults
}
