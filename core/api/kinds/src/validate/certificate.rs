//! Validates certificate signing requests.

use super::{Faults, unaltered};
use crate::json::At;
use quorate_resources::{FieldReason, Object};

/// The shortest validity that can be requested, in seconds.
const MIN_EXPIRATION_SECONDS: i64 = 600;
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

pub(crate) fn signing_request(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Vec::new();
    let spec = At::top(object, "spec");
    let signer = spec.field("signerName");
    if signer.is_empty() {
        faults.push(signer.required("must be set"));
    } else if !signer
        .text()
        .split_once('/')
        .is_some_and(|(domain, path)| domain.contains('.') && !path.is_empty())
    {
        faults.push(signer.invalid(
            "must be a fully qualified domain and path of the form 'example.com/signer-name'",
        ));
    }
    let usages = spec.field("usages");
    if usages.is_empty() {
        faults.push(usages.required("usages is required"));
    }
    for usage in usages.items().filter(|usage| !USAGES.contains(&usage.text())) {
        faults.push(usage.fault(
            FieldReason::NotSupported,
            format!("{:?} is not a valid key usage", usage.text()),
        ));
    }
    let seconds = spec.field("expirationSeconds");
    if seconds.integer().is_some_and(|seconds| seconds < MIN_EXPIRATION_SECONDS) {
        faults.push(seconds.invalid(format!(
            "may not specify a duration less than {MIN_EXPIRATION_SECONDS} seconds"
        )));
    }
    if let Some(old) = old {
        unaltered(&spec, &At::top(old, "spec"), &mut faults);
    }
    faults
}
