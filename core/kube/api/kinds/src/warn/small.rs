//! Warnings about kinds that have few: names of workloads, storage, ingresses, secrets, nodes,
//! definitions, and finalizers of any kind.

use super::Warnings;
use super::labels;
use crate::ByteString;
use crate::json::At;
use quorate_resources::{Object, field};
use quorate_types::Quantity;

/// The longest host name.
const HOST_NAME: usize = 63;

/// Warns of a name that is not a valid host name: pods are named after the object, and their hosts
/// after the pods.
pub(super) fn host_name(object: &Object, found: &mut Warnings) {
    let name = &object.metadata.name;
    let rules = [
        (name.len() > HOST_NAME, "must be no more than 63 characters"),
        (name.contains('.'), "must not contain dots"),
    ];
    let broken: Vec<&str> = rules.iter().filter(|(is, _)| *is).map(|(_, rule)| *rule).collect();
    if !broken.is_empty() {
        let user =
            if object.kind == "Pod" { "the Pod's hostname" } else { "Pod names and hostnames" };
        found.push(format!(
            "metadata.name: this is used in {user}, which can result in surprising behavior; a DNS label \
             is recommended: [{}]",
            broken.join(" ")
        ));
    }
}

/// Warns of an annotation that was replaced by a field.
fn annotation(object: &Object, name: &str, message: &str, found: &mut Warnings) {
    if object.metadata.annotations.contains_key(name) {
        found.push(format!("{}: {message}", field::child("metadata.annotations", name)));
    }
}

const CLASS: (&str, &str) = (
    "volume.beta.kubernetes.io/storage-class",
    "deprecated since v1.8; use \"storageClassName\" attribute instead",
);

/// Sources of volumes, with the minor versions of Kubernetes that deprecated and removed them.
const REMOVED_SOURCES: &[(&str, u8, u8)] = &[
    ("cephfs", 28, 31),
    ("glusterfs", 25, 26),
    ("photonPersistentDisk", 11, 16),
    ("rbd", 28, 31),
    ("scaleIO", 16, 22),
    ("storageOS", 22, 25),
];

pub(super) fn volume(object: &Object, found: &mut Warnings) {
    annotation(object, CLASS.0, CLASS.1, found);
    let options = "volume.beta.kubernetes.io/mount-options";
    annotation(
        object,
        options,
        "deprecated since v1.31; use \"mountOptions\" attribute instead",
        found,
    );
    let spec = At::top(object, "spec");
    if spec.field("persistentVolumeReclaimPolicy").text() == "Recycle" {
        found.push(
            "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. Instead, the \
             recommended approach is to use dynamic provisioning."
                .to_owned(),
        );
    }
    let affinity = spec.field("nodeAffinity").field("required");
    labels::terms(&affinity.field("nodeSelectorTerms"), found);
    for (name, since, gone) in REMOVED_SOURCES {
        if spec.field(&name.replace("OS", "os")).is_set() {
            found.push(format!(
                "spec.{name}: deprecated in v1.{since}, non-functional in v1.{gone}+"
            ));
        }
    }
}

pub(super) fn claim(object: &Object, found: &mut Warnings) {
    annotation(object, CLASS.0, CLASS.1, found);
    let resources = At::top(object, "spec").field("resources");
    for list in ["requests", "limits"] {
        fraction(&resources.field(list).entry("storage"), found);
    }
}

pub(super) fn node(object: &Object, found: &mut Warnings) {
    if !At::top(object, "spec").field("externalID").is_empty() {
        found.push(
            "spec.externalID: this field is deprecated, and is unused by Kubernetes".to_owned(),
        );
    }
}

pub(super) fn service_account(object: &Object, found: &mut Warnings) {
    let message =
        "deprecated in v1.32+; prefer separate namespaces to isolate access to mounted secrets";
    annotation(object, "kubernetes.io/enforce-mountable-secrets", message, found);
}

pub(super) fn definition(object: &Object, found: &mut Warnings) {
    let formats = quorate_resources::custom::unknown_formats(object);
    found.extend(formats.iter().map(|format| format!("unrecognized format {format:?}")));
}

/// Warns of renamed node labels in storage classes, storage capacities and runtime classes.
pub(super) fn topology(object: &Object, found: &mut Warnings) {
    let mut check = |path: &str, label: &str| {
        found.extend(labels::renamed(label).map(|message| format!("{path}: {message}")));
    };
    for term in At::top(object, "allowedTopologies").items() {
        for key in term.field("matchLabelExpressions").items().map(|item| item.field("key")) {
            check(&key.path, key.text());
        }
    }
    let selector = At::top(object, "scheduling").field("nodeSelector");
    selector.entries().for_each(|(label, _)| check(&selector.path, label));
    let topology = At::top(object, "nodeTopology");
    for (label, _) in topology.field("matchLabels").entries() {
        check(&format!("nodeTopology.matchLabels.{label}"), label);
    }
    for key in topology.field("matchExpressions").items().map(|item| item.field("key")) {
        labels::key(&key, found);
    }
}

/// Warns of fractions of a byte, mostly an `m` that was meant to be an `M`.
pub(super) fn fraction(at: &At<'_>, found: &mut Warnings) {
    if at.text().parse::<Quantity>().is_ok_and(|amount| amount.milli() % 1000 != 0) {
        let text = at.text();
        found.push(format!(
            "{}: fractional byte value {text:?} is invalid, must be an integer",
            at.path
        ));
    }
}

pub(super) fn ingress(object: &Object, found: &mut Warnings) {
    let name = "kubernetes.io/ingress.class";
    let class = At::top(object, "spec").field("ingressClassName");
    if object.metadata.annotations.contains_key(name) && !class.is_set() {
        found.push(format!(
            "annotation {name:?} is deprecated, please use 'spec.ingressClassName' instead"
        ));
    }
}

/// Warns of a secret of type `kubernetes.io/tls` without a certificate or key in PEM format.
pub(super) fn secret(object: &Object, found: &mut Warnings) {
    if At::top(object, "type").text() != "kubernetes.io/tls" {
        return;
    }
    let is_pem = |key: &str| {
        let plain = At::top(object, "stringData").field(key);
        let encoded = At::top(object, "data").field(key);
        let encoded = serde_json::from_value::<ByteString>(encoded.value.clone());
        let bytes = encoded.map(|bytes| bytes.0).unwrap_or_default();
        plain.text().contains("-----BEGIN ")
            || String::from_utf8_lossy(&bytes).contains("-----BEGIN ")
    };
    // Only the first missing one is reported, as programs that load them do.
    let missing = [("tls.crt", "certificate"), ("tls.key", "key")];
    if let Some((_, what)) = missing.iter().find(|(key, _)| !is_pem(key)) {
        found.push(format!("tls: failed to find any PEM data in {what} input"));
    }
}

/// Warns of finalizers without a domain, which other programs may also use. As in Kubernetes, only
/// for kinds that are defined at run time.
pub(super) fn finalizers(object: &Object, found: &mut Warnings) {
    let plain = object.metadata.finalizers.iter().filter(|name| !name.contains('/'));
    let standard = ["foregroundDeletion", "kubernetes", "orphan"];
    for name in plain.filter(|name| !standard.contains(&name.as_str())) {
        let path = if name.contains('.') { " including a path (/)" } else { "" };
        found.push(format!(
            "metadata.finalizers: {name:?}: prefer a domain-qualified finalizer name{path} \
             to avoid accidental conflicts with other finalizer writers"
        ));
    }
}
