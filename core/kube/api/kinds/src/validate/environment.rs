//! Validates the environment of containers, and the references to the pod that it shares with
//! volumes. A variable may be set twice: the last value counts.

use super::formats::data_key;
use super::rule::Check::{Any, Fields, Name, OneOf, Text, With};
use super::rule::{
    Check, DNS_LABEL, Rules, SUBDOMAIN, follow, if_set, not_found, optional, required,
};
use super::volume::NO_WAY_BACK;
use super::{Faults, unsupported};
use crate::amounts::{HUGE_PAGES, quantity};
use crate::json::At;
use quorate_types::name::{self, NameError};
use serde_json::Value;
use std::collections::BTreeMap;

/// Fields of a pod that variables can refer to, besides single labels and annotations.
const FIELDS: &[&str] = &[
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
];
/// What a `resourceFieldRef` can refer to, besides huge pages.
const RESOURCES: &[&str] = &[
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
];

const NAME: Check = Text(
    |name| name.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'='),
    "must consist only of printable ASCII characters other than '='",
);
const KEY: Check =
    Text(|key| data_key(key).is_ok(), "must be at most 253 letters, digits, '-', '_' or '.'");
const KEY_REFERENCE: Check = Fields(&[required("name", SUBDOMAIN), required("key", KEY)]);
const VARIABLE: Rules = &[required("name", NAME), if_set("valueFrom", Fields(VALUE_FROM))];
const VALUE_FROM: Rules = &[
    if_set("fieldRef", With(|at, faults| field_reference(at, FIELDS, faults))),
    if_set("resourceFieldRef", With(resource_reference)),
    if_set("configMapKeyRef", KEY_REFERENCE),
    if_set("secretKeyRef", KEY_REFERENCE),
    if_set("fileKeyRef", Fields(FILE_KEY)),
];
const FILE_KEY: Rules =
    &[required("key", NAME), required("volumeName", DNS_LABEL), required("path", NO_WAY_BACK)];
const REFERENCE: Check = Fields(&[required("name", Name(check_name_prefix))]);
const SOURCE: Rules =
    &[optional("prefix", NAME), if_set("configMapRef", REFERENCE), if_set("secretRef", REFERENCE)];

/// Validates `env`.
pub(super) fn variables(list: &At<'_>, faults: &mut Faults) {
    for variable in list.items() {
        follow(&variable, VARIABLE, faults);
        let from = variable.field("valueFrom");
        if !from.is_set() {
            continue;
        }
        let names =
            ["fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef"];
        if names.iter().filter(|name| from.field(name).is_set()).count() != 1 {
            faults.push(from.invalid(format!("must have exactly one of {}", names.join(", "))));
        } else if !variable.field("value").is_empty() {
            faults.push(from.invalid("may not be specified when `value` is not empty"));
        }
    }
}

/// Checks that the files from which variables are read are in `emptyDir` volumes of the pod.
pub(super) fn file_volumes(list: &At<'_>, volumes: &Value, faults: &mut Faults) {
    let mut by_name: Option<BTreeMap<&str, &Value>> = None;
    for variable in list.items().filter(|it| !it.value["valueFrom"]["fileKeyRef"].is_null()) {
        let by_name = by_name.get_or_insert_with(|| {
            let all = volumes.as_array().into_iter().flatten();
            all.filter_map(|volume| Some((volume["name"].as_str()?, volume))).collect()
        });
        let name = variable.field("valueFrom").field("fileKeyRef").field("volumeName");
        match by_name.get(name.text()) {
            None => faults.push(not_found(&name, name.text(), "the pod has no such volume")),
            Some(volume) if volume["emptyDir"].is_null() => {
                faults.push(name.invalid("referenced volume must be of type emptyDir"));
            }
            Some(_) => {}
        }
    }
}

/// Validates `envFrom`.
pub(super) fn sources(list: &At<'_>, faults: &mut Faults) {
    for source in list.items() {
        follow(&source, SOURCE, faults);
        if source.field("configMapRef").is_set() == source.field("secretRef").is_set() {
            faults.push(list.invalid("each must have exactly one of configMapRef, secretRef"));
        }
    }
}

/// Checks a reference to one of these fields of the pod, or to one label or annotation.
pub(super) fn field_reference(at: &At<'_>, fields: &'static [&str], faults: &mut Faults) {
    let (path, version) = (at.field("fieldPath"), at.field("apiVersion").text());
    let entry = path.text().strip_suffix("']").and_then(|rest| rest.split_once("['"));
    let key = match entry {
        _ if path.is_empty() => return faults.push(path.required("must be set")),
        _ if version != "v1" => {
            return faults.push(path.invalid(format!("unsupported pod version: {version}")));
        }
        Some(("metadata.labels", key)) => name::check_label_key(key),
        Some(("metadata.annotations", key)) => name::check_label_key(&key.to_lowercase()),
        // The former name of `spec.nodeName`.
        _ if path.text() == "spec.host" && fields == FIELDS => return,
        _ => return OneOf(fields).apply(&path, faults),
    };
    faults.extend(key.err().map(|error| at.invalid(error.to_string())));
}

/// Checks a reference to a request or a limit.
pub(super) fn resource_reference(at: &At<'_>, faults: &mut Faults) {
    follow(at, const { &[required("resource", Any)] }, faults);
    let resource = at.field("resource");
    if is_resource(resource.text()) {
        divisor(at, faults);
    } else if !resource.is_empty() {
        faults.push(unsupported(&resource, RESOURCES));
    }
}

fn is_resource(name: &str) -> bool {
    let rest = name.strip_prefix("limits.").or_else(|| name.strip_prefix("requests."));
    RESOURCES.contains(&name) || rest.is_some_and(|rest| rest.starts_with(HUGE_PAGES))
}

/// The divisor must be a unit of the resource.
fn divisor(reference: &At<'_>, faults: &mut Faults) {
    let divisor = reference.field("divisor");
    let Some(milli) = quantity(divisor.value).map(quorate_types::Quantity::milli) else { return };
    let base: i128 = if divisor.text().ends_with('i') { 1024 } else { 1000 };
    let (is_unit, units) = match reference.field("resource").text().ends_with(".cpu") {
        true => (matches!(milli, 1 | 1000), "1m and 1"),
        false => ((0..=6).any(|power| milli == 1000 * base.pow(power)), "1, 1k to 1E, 1Ki to 1Ei"),
    };
    if milli != 0 && !is_unit {
        let message = format!("{}: only the divisors {units} are supported", divisor.value);
        faults.push(divisor.invalid(message));
    }
}

/// Checks the name of an object, which may end with a dash here.
fn check_name_prefix(text: &str) -> Result<(), NameError> {
    match text.strip_suffix('-').filter(|start| !start.is_empty()) {
        Some(start) => name::check_dns_subdomain(&format!("{start}a")),
        None => name::check_dns_subdomain(text),
    }
}
