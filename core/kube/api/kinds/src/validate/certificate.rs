//! Validates certificate signing requests. The server checks the request itself, and signs it.

use super::common::has_certificate;
use super::table::Rule::{
    AtLeast, Distinct, Fields, If, OneOf, Optional, Required, Text, Unique, With,
};
use super::table::{self, Table};
use super::{Faults, formats, same_spec};
use crate::json::At;
use quorate_resources::Object;
use quorate_types::name::{NameError, check_dns_subdomain};

const USAGES: &[&str] = &[
    "any",
    "cert sign",
    "client auth",
    "code signing",
    "content commitment",
    "crl sign",
    "data encipherment",
    "decipher only",
    "digital signature",
    "email protection",
    "encipher only",
    "ipsec end system",
    "ipsec tunnel",
    "ipsec user",
    "key agreement",
    "key encipherment",
    "microsoft sgc",
    "netscape sgc",
    "ocsp signing",
    "s/mime",
    "server auth",
    "signing",
    "timestamping",
];

/// Conditions that can never be false, nor be removed.
const FINAL: &[&str] = &["Approved", "Denied", "Failed"];

const REQUEST: Table = &[
    ("spec.signerName", &[Required, Text(signer)]),
    ("spec.usages", &[Required, Distinct(&[])]),
    ("spec.usages[]", &[OneOf(USAGES)]),
    ("spec.expirationSeconds?", &[AtLeast(600)]),
    ("status.conditions", &[Unique("type"), With(one_decision)]),
    ("status.conditions[].type", &[Required]),
    ("status.conditions[].status", &[Required, OneOf(&["False", "True", "Unknown"])]),
    ("status.conditions[]", &[If("type", FINAL), Fields(&[("status", &[OneOf(&["True"])])])]),
    ("status.certificate", &[Optional, With(certificate)]),
];

pub(crate) fn signing_request(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, REQUEST);
    same_spec(object, old, &mut faults);
    let Some(old) = old else { return faults };
    let (now, before) = (At::top(object, "status"), At::top(old, "status"));
    let conditions = now.field("conditions");
    for kind in FINAL {
        if has(&before.field("conditions"), kind) && !has(&conditions, kind) {
            let message = format!("updates may not remove a condition of type {kind:?}");
            faults.push(conditions.forbidden(message));
        }
    }
    let (certificate, issued) = (now.field("certificate"), before.field("certificate"));
    if !issued.is_empty() && certificate.value != issued.value {
        faults.push(certificate.forbidden("updates may not modify existing certificate content"));
    }
    faults
}

fn signer(name: &str) -> Result<(), NameError> {
    let (domain, path) = name.split_once('/').unwrap_or_default();
    let ok = formats::domain(domain).is_ok()
        && path.split('.').all(|part| check_dns_subdomain(part).is_ok())
        && name.len() <= 571;
    let rule = "must be a fully qualified domain and path of the form 'example.com/signer-name'";
    formats::follows(ok, name, rule)?;
    formats::follows(
        name != "kubernetes.io/legacy-unknown",
        name,
        "the legacy signer is not allowed",
    )
}

fn has(conditions: &At<'_>, kind: &str) -> bool {
    conditions.items().any(|condition| condition.value["type"] == kind)
}

fn one_decision(conditions: &At<'_>, faults: &mut Faults) {
    if has(conditions, "Approved") && has(conditions, "Denied") {
        faults.push(conditions.invalid("Approved and Denied conditions are mutually exclusive"));
    }
}

fn certificate(at: &At<'_>, faults: &mut Faults) {
    if !has_certificate(at) {
        faults.push(at.invalid("must contain at least one CERTIFICATE PEM block"));
    }
}
