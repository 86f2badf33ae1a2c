//! Defaults of claims, volumes and storage classes.

use crate::json::{Fields, child_mut, child_or_new, fill, fill_empty};
use quorate_resources::Object;
use serde_json::Value;

pub(crate) fn claim(object: &mut Object) {
    claim_spec(&mut object.body);
    if let Some(spec) = child_mut(&mut object.body, "spec") {
        data_sources(spec);
    }
    if let Some(status) = child_or_new(&mut object.body, "status") {
        fill_empty(status, "phase", "Pending");
    }
}

/// Each of `dataSource` and `dataSourceRef` stands in for the other. The former is dropped unless it
/// is a claim or a snapshot, the latter if it names a namespace.
fn data_sources(spec: &mut Fields) {
    let text = |source: &Value, name: &str| source[name].as_str().unwrap_or_default().to_owned();
    let reference = spec.remove("dataSourceRef").filter(|it| text(it, "namespace").is_empty());
    let source = spec.remove("dataSource").filter(|source| {
        let known = [["", "PersistentVolumeClaim"], ["snapshot.storage.k8s.io", "VolumeSnapshot"]];
        let kind = [text(source, "apiGroup"), text(source, "kind")];
        reference.is_some() || known.iter().any(|known| kind == *known)
    });
    let Some(mut either) = source.clone().or_else(|| reference.clone()) else { return };
    if let Some(fields) = either.as_object_mut() {
        fields.remove("namespace");
    }
    spec.insert("dataSource".to_owned(), source.unwrap_or_else(|| either.clone()));
    spec.insert("dataSourceRef".to_owned(), reference.unwrap_or(either));
}

/// Sets the defaults in the spec of a claim or claim template.
pub(super) fn claim_spec(claim: &mut Fields) {
    if let Some(spec) = child_or_new(claim, "spec") {
        fill(spec, "volumeMode", "Filesystem");
    }
}

pub(crate) fn volume(object: &mut Object) {
    if let Some(spec) = child_or_new(&mut object.body, "spec") {
        fill_empty(spec, "persistentVolumeReclaimPolicy", "Retain");
        fill(spec, "volumeMode", "Filesystem");
        super::volume::source(spec);
    }
    let is_new = object.metadata.resource_version.is_none();
    if let Some(status) = child_or_new(&mut object.body, "status") {
        fill_empty(status, "phase", "Pending");
        if let Some(now) = object.metadata.creation_timestamp.as_deref().filter(|_| is_new) {
            fill(status, "lastPhaseTransitionTime", now);
        }
    }
}

pub(crate) fn storage_class(object: &mut Object) {
    fill(&mut object.body, "reclaimPolicy", "Delete");
    fill(&mut object.body, "volumeBindingMode", "Immediate");
}
