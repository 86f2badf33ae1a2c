//! Warnings about values that are accepted but are probably mistakes. Servers return them in the
//! `Warning` header.
//!
//! They are worded as in Kubernetes, and have two sources: the rules in this module, which compare
//! several values, and the table of fields without effect in [`crate::support`].

mod addresses;
mod containers;
mod labels;
mod pod;
mod service;
mod small;
mod volume;
mod workload;

use crate::idling::AFTER_SECONDS;
use crate::json::At;
use crate::warning_list::Warnings;
use quorate_resources::Object;
use quorate_resources::schema::Schemas;

/// The path of the pod template in each kind; empty for the pod itself.
const TEMPLATES: &[(&str, &[&str])] = &[
    ("Pod", &[]),
    ("PodTemplate", &["template"]),
    ("CronJob", &["spec", "jobTemplate", "spec", "template"]),
    ("DaemonSet", &["spec", "template"]),
    ("Deployment", &["spec", "template"]),
    ("Job", &["spec", "template"]),
    ("ReplicaSet", &["spec", "template"]),
    ("ReplicationController", &["spec", "template"]),
    ("StatefulSet", &["spec", "template"]),
];

/// Warnings for an object as its user has sent it: values that hide each other, outdated names, and
/// fields without effect. Of very many, only the first are returned.
#[must_use]
pub fn warnings(schemas: &Schemas, object: &Object) -> Vec<String> {
    let mut found = in_values(object);
    found.extend(support_warnings(schemas, object));
    found.into_vec()
}

/// Those of [`warnings`] that are about fields without effect, or that a node will reject.
#[must_use]
pub fn support_warnings(schemas: &Schemas, object: &Object) -> Vec<String> {
    crate::support::warnings(schemas, object)
}

fn in_values(object: &Object) -> Warnings {
    let mut found = Warnings::default();
    match (object.group_kind().group.as_str(), object.kind.as_str()) {
        ("", "PersistentVolume") => small::volume(object, &mut found),
        ("", "PersistentVolumeClaim") => small::claim(object, &mut found),
        ("", "Node") => small::node(object, &mut found),
        ("", "ServiceAccount") => small::service_account(object, &mut found),
        ("apiextensions.k8s.io", _) => small::definition(object, &mut found),
        ("node.k8s.io" | "storage.k8s.io", _) => small::topology(object, &mut found),
        ("", "Secret") => small::secret(object, &mut found),
        ("", "Service") => service::service(object, &mut found),
        ("networking.k8s.io", "Ingress") => small::ingress(object, &mut found),
        ("" | "apps" | "batch", kind) => {
            let template = TEMPLATES.iter().find(|(name, _)| *name == kind);
            if let Some((_, path)) = template {
                pods(object, path, &mut found);
            }
        }
        _ => {}
    }
    addresses::addresses(object, &mut found);
    // A ReplicaSet has the annotations of its Deployment.
    if !matches!(object.kind.as_str(), "Deployment" | "ReplicaSet")
        && object.metadata.annotations.contains_key(AFTER_SECONDS)
    {
        found.extend(vec![format!("metadata.annotations[{AFTER_SECONDS}]: has no effect: only Deployments are scaled to zero")]);
    }
    found
}

/// Adds the warnings about a pod, or about the template at a path.
fn pods(object: &Object, path: &[&str], found: &mut Warnings) {
    if !matches!(object.kind.as_str(), "DaemonSet" | "PodTemplate" | "StatefulSet") {
        small::host_name(object, found);
    }
    workload::workload(object, found);
    let [first, rest @ ..] = path else {
        let annotations = annotations(object);
        let of_spec = |spec: &At<'_>, found: &mut _| pod::pod(spec, &annotations, false, found);
        return At::top(object, "spec").inspect(found, of_spec);
    };
    let top = At::top(object, first);
    let template = rest.iter().fold(top, |at, name| at.field(name));
    let annotations = template.field("metadata").field("annotations");
    let all: Vec<_> = annotations.entries().map(|(key, at)| (key, at.text(), at.path)).collect();
    template.field("spec").inspect(found, |spec, found| pod::pod(spec, &all, true, found));
}

/// Warnings for an object of a kind that is defined at run time.
#[must_use]
pub fn custom_warnings(object: &Object) -> Vec<String> {
    let mut found = Warnings::default();
    small::finalizers(object, &mut found);
    found.into_vec()
}

/// The annotations of an object with their paths.
fn annotations(object: &Object) -> Vec<pod::Annotation<'_>> {
    let all = object.metadata.annotations.iter();
    let path = |key| quorate_resources::field::child("metadata.annotations", key);
    all.map(|(key, value)| (key.as_str(), value.as_str(), path(key))).collect()
}

#[cfg(test)]
mod tests;
