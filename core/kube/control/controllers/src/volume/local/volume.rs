//! The volumes of the local provisioner. Pure.

use crate::objects::edit;
use crate::volume::names::{ON_NODE, PROVISIONED_BY, VOLUME_IN_USE};
use crate::volume::reference;
use quorate_kinds::{
    Node, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimSpec, StorageClass,
    storage_class,
};
use quorate_resources::{Metadata, Object, Typed};
use quorate_types::{ContextError, ObjectKey};
use serde_json::{Value, json};

/// The provisioner's name in storage classes.
pub(in crate::volume) const PROVISIONER_NAME: &str = "quorate.dev/local";
/// The node label that identifies the node of a volume.
pub(super) const HOSTNAME: &str = "kubernetes.io/hostname";
/// The access modes that a volume on a single node can provide.
const MODES: &[&str] = &["ReadWriteOnce", "ReadWriteOncePod"];

/// The volume of a claim on a node. Its path is relative to the node's data directory.
///
/// # Errors
/// The claim requests something that a directory cannot provide.
pub(super) fn make(
    claim: &Typed<PersistentVolumeClaim>,
    class: &Typed<StorageClass>,
    node: &Typed<Node>,
) -> Result<Object, ContextError> {
    let metadata = &claim.object.metadata;
    let uid = metadata.uid.as_ref().ok_or("the claim has no uid")?;
    let spec = claim.spec.as_ref().ok_or("the claim has no spec")?;
    check(spec)?;
    let name = format!("pvc-{uid}");
    let size = claim.object.pointer("/spec/resources/requests/storage").cloned();
    let body = json!({ "spec": {
        "accessModes": spec.access_modes,
        "capacity": { "storage": size.unwrap_or(Value::Null) },
        "claimRef": reference(&claim.object),
        "local": { "path": format!("volumes/{name}") },
        "nodeAffinity": { "required": { "nodeSelectorTerms": [term(&node.object.metadata)] } },
        "persistentVolumeReclaimPolicy": class.reclaim_policy.as_deref().unwrap_or("Delete"),
        "storageClassName": storage_class(&claim.object),
        "volumeMode": "Filesystem",
    } });
    let mut volume = Object::new::<PersistentVolume>(ObjectKey::cluster(name));
    volume.metadata.annotations.insert(PROVISIONED_BY.to_owned(), PROVISIONER_NAME.to_owned());
    volume.metadata.finalizers = vec![VOLUME_IN_USE.to_owned(), ON_NODE.to_owned()];
    volume.body = edit::fields(body);
    Ok(volume)
}

/// Rejects requests that a directory cannot fulfil.
fn check(spec: &PersistentVolumeClaimSpec) -> Result<(), ContextError> {
    let modes = spec.access_modes.as_deref().unwrap_or_default();
    if let Some(mode) = modes.iter().find(|mode| !MODES.contains(&mode.as_str())) {
        return Err(
            format!("local volumes support {} only, not {mode}", MODES.join(" and ")).into()
        );
    }
    if spec.volume_mode.as_deref() == Some("Block") {
        return Err("local volumes are directories: volumeMode must be Filesystem".into());
    }
    if spec.selector.is_some() || spec.data_source.is_some() || spec.data_source_ref.is_some() {
        return Err("local volumes support neither selector nor dataSource".into());
    }
    Ok(())
}

/// A condition that matches only this node: by its hostname label or, if it has none, by its name.
fn term(node: &Metadata) -> Value {
    let is = |key: &str, value: &str| json!([{ "key": key, "operator": "In", "values": [value] }]);
    match node.labels.get(HOSTNAME) {
        Some(hostname) => json!({ "matchExpressions": is(HOSTNAME, hostname) }),
        None => json!({ "matchFields": is("metadata.name", &node.name) }),
    }
}
