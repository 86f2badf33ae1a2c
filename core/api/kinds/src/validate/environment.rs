//! Validates the environment of containers. A variable may be set twice: the last value counts.

use super::{Faults, one_of};
use crate::json::At;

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

pub(super) fn environment(at: &At<'_>, faults: &mut Faults) {
    let env = at.field("env");
    for variable in env.items() {
        let name = variable.field("name");
        if name.text().is_empty() {
            faults.push(name.required("must be set"));
        } else if name.text().contains(['=', '\0']) {
            faults.push(name.invalid(format!("{:?} must not contain '='", name.text())));
        }
        source(&variable, faults);
    }
    for from in at.field("envFrom").items() {
        let given = ["configMapRef", "secretRef"].map(|name| from.field(name).is_set());
        if given.iter().filter(|set| **set).count() != 1 {
            faults.push(from.invalid("must have exactly one of configMapRef, secretRef"));
        }
    }
}

fn source(variable: &At<'_>, faults: &mut Faults) {
    let from = variable.field("valueFrom");
    if !from.is_set() {
        return;
    }
    if !variable.field("value").text().is_empty() {
        faults.push(from.invalid("must not be set together with value"));
    }
    let names = ["fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef"];
    if names.iter().filter(|name| from.field(name).is_set()).count() != 1 {
        faults.push(from.invalid(format!("must have exactly one of {}", names.join(", "))));
    }
    let path = from.field("fieldRef").field("fieldPath");
    let starts = ["metadata.annotations['", "metadata.labels['"];
    if !starts.iter().any(|start| path.text().starts_with(start)) {
        one_of(&path, FIELDS, faults);
    }
    if from.field("fieldRef").is_set() && path.is_empty() {
        faults.push(path.required("must be set"));
    }
    for name in ["configMapKeyRef", "secretKeyRef"] {
        let reference = from.field(name);
        for part in ["name", "key"] {
            let field = reference.field(part);
            if reference.is_set() && field.text().is_empty() {
                faults.push(field.required("must be set"));
            }
        }
    }
}
