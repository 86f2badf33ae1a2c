//! Warnings about pods and pod templates.

use super::Warnings;
use super::addresses::address;
use super::{containers, labels, volume};
use crate::app_armor;
use crate::json::At;
use std::collections::BTreeSet;

/// Annotations that were replaced by a field.
const ANNOTATIONS: &[(&str, &str)] = &[
    (
        "scheduler.alpha.kubernetes.io/critical-pod",
        "non-functional in v1.16+; use the \"priorityClassName\" field instead",
    ),
    (
        "security.alpha.kubernetes.io/sysctls",
        "non-functional in v1.11+; use the \"sysctls\" field instead",
    ),
    (
        "security.alpha.kubernetes.io/unsafe-sysctls",
        "non-functional in v1.11+; use the \"sysctls\" field instead",
    ),
];

const SECCOMP: &str = "non-functional in v1.27+; use the \"seccompProfile\" field instead";
const APP_ARMOR: &str = "deprecated since v1.30; use the \"appArmorProfile\" field instead";
/// The annotation with the seccomp profile of a pod.
const OF_POD: &str = "seccomp.security.alpha.kubernetes.io/pod";
/// Prefixes of annotations with a profile for one container, the field that replaces them, and the
/// warning.
const PROFILES: &[(&str, &str, &str)] = &[
    ("container.seccomp.security.alpha.kubernetes.io/", "seccompProfile", SECCOMP),
    (app_armor::PREFIX, app_armor::FIELD, APP_ARMOR),
];

const NO_POD: &str = "a null labelSelector results in matching no pod";

/// The key, the value and the path of an annotation.
pub(super) type Annotation<'v> = (&'v str, &'v str, String);

pub(super) fn pod(
    spec: &At<'_>,
    annotations: &[Annotation<'_>],
    is_template: bool,
    found: &mut Warnings,
) {
    for (key, at) in spec.field("nodeSelector").entries() {
        found.extend(labels::renamed(key).map(|message| format!("{}: {message}", at.path)));
    }
    affinity(&spec.field("affinity"), found);
    for constraint in spec.field("topologySpreadConstraints").items() {
        labels::key(&constraint.field("topologyKey"), found);
        selects(&constraint, found);
    }
    let bare = if annotations.is_empty() { Bare::new() } else { bare(spec) };
    for (key, value, path) in annotations {
        let known = ANNOTATIONS.iter().find(|(name, _)| key == name).map(|(_, message)| *message);
        let message = known.or_else(|| profile(spec, &bare, key, value));
        found.extend(message.map(|message| format!("{path}: {message}")));
    }
    volume::volumes(spec, found);
    twice(&spec.field("hostAliases"), "ip", found);
    twice(&spec.field("imagePullSecrets"), "name", found);
    for name in spec.field("imagePullSecrets").items().map(|secret| secret.field("name")) {
        if name.is_empty() {
            found.push(format!("{}: invalid empty name \"\"", name.path));
        }
    }
    let grace = spec.field("terminationGracePeriodSeconds");
    if is_template && grace.integer().is_some_and(|seconds| seconds < 0) {
        let message = "must be >= 0; negative values are invalid and will be treated as 1";
        found.push(format!("{}: {message}", grace.path));
    }
    containers::containers(spec, is_template, found);
    spec.field("dnsConfig").field("nameservers").items().for_each(|it| address(&it, found));
    spec.field("hostAliases").items().for_each(|alias| address(&alias.field("ip"), found));
}

/// The warning for an annotation with a security profile that no field sets.
fn profile(spec: &At<'_>, bare: &Bare<'_>, key: &str, value: &str) -> Option<&'static str> {
    if key == OF_POD {
        return (!has(spec, "seccompProfile")).then_some(SECCOMP);
    }
    let known = |(prefix, field, message): &(&str, &'static str, &'static str)| {
        Some((key.strip_prefix(prefix)?, *field, *message))
    };
    let (name, field, message) = PROFILES.iter().find_map(known)?;
    let is_bare = bare.contains(&(name, field));
    let inherited = spec.value["securityContext"].get(field);
    let of_pod = field == app_armor::FIELD
        && inherited.is_some_and(|it| Some(it) == app_armor::profile(value).as_ref());
    (is_bare && !of_pod).then_some(message)
}

/// Names of containers, each with the field of a profile that it lacks.
type Bare<'v> = BTreeSet<(&'v str, &'v str)>;

fn bare<'v>(spec: &At<'v>) -> Bare<'v> {
    let mut bare = Bare::new();
    for one in ["initContainers", "containers"].iter().flat_map(|list| spec.field(list).items()) {
        let lacking = PROFILES.iter().filter(|(_, field, _)| !has(&one, field));
        bare.extend(lacking.map(|(_, field, _)| (one.field("name").text(), *field)));
    }
    bare
}

fn has(at: &At<'_>, field: &str) -> bool {
    at.field("securityContext").field(field).is_set()
}

fn affinity(at: &At<'_>, found: &mut Warnings) {
    const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
    const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
    let nodes = at.field("nodeAffinity");
    labels::terms(&nodes.field(REQUIRED).field("nodeSelectorTerms"), found);
    for term in nodes.field(PREFERRED).items() {
        labels::term(&term.field("preference"), found);
        labels::values(&term.field("preference"), found);
    }
    for pods in ["podAffinity", "podAntiAffinity"].map(|name| at.field(name)) {
        pods.field(REQUIRED).items().for_each(|term| selects(&term, found));
        for term in pods.field(PREFERRED).items() {
            selects(&term.field("podAffinityTerm"), found);
        }
    }
}

/// Warns of a missing selector, which matches no pod, unlike an empty one.
fn selects(at: &At<'_>, found: &mut Warnings) {
    let selector = at.field("labelSelector");
    if !selector.is_set() {
        found.push(format!("{}: {NO_POD}", selector.path));
    }
}

/// Warns of list items with the same value of a field.
fn twice(list: &At<'_>, name: &str, found: &mut Warnings) {
    let mut seen = BTreeSet::new();
    for field in list.items().map(|item| item.field(name)) {
        if !seen.insert(field.text()) {
            found.push(format!("{}: duplicate {name} {:?}", field.path, field.text()));
        }
    }
}
