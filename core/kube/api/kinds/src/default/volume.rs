//! Defaults of volumes: those of pods, and the sources that persistent volumes share with them.

use super::pod::field_reference;
use super::storage::claim_spec;
use crate::json::{Fields, child_mut, fill, fill_empty, items_mut};
use serde_json::{Value, json};

/// The permissions of files in volumes.
const MODE: i32 = 0o644;

/// Sources whose files have permissions.
const WITH_FILES: &[&str] = &["configMap", "secret", "projected", "downwardAPI"];

/// How long the token of a service account is valid, in seconds.
const TOKEN_SECONDS: i64 = 3600;

/// Fields of sources that get a default if they are missing or empty: source, field, default.
const TEXTS: &[(&str, &str, &str)] = &[
    ("iscsi", "iscsiInterface", "default"),
    ("rbd", "keyring", "/etc/ceph/keyring"),
    ("rbd", "pool", "rbd"),
    ("rbd", "user", "admin"),
    ("scaleIO", "fsType", "xfs"),
    ("scaleIO", "storageMode", "ThinProvisioned"),
];

/// Sets the defaults of a pod's volume. Without a source it becomes an `emptyDir`.
pub(super) fn volume(volume: &mut Fields) {
    if !volume.iter().any(|(name, source)| name != "name" && !source.is_null()) {
        volume.insert("emptyDir".to_owned(), Value::Object(Fields::new()));
    }
    for source in WITH_FILES {
        if let Some(fields) = child_mut(volume, source) {
            fill(fields, "defaultMode", MODE);
        }
    }
    if let Some(downward) = child_mut(volume, "downwardAPI") {
        items_mut(downward, "items").for_each(field_reference);
    }
    if let Some(projected) = child_mut(volume, "projected") {
        items_mut(projected, "sources").for_each(projection);
    }
    if let Some(image) = child_mut(volume, "image") {
        let reference = image.get("reference").and_then(Value::as_str).unwrap_or_default();
        let policy = crate::image::pull_policy(reference);
        fill_empty(image, "pullPolicy", policy);
    }
    let ephemeral = child_mut(volume, "ephemeral");
    if let Some(claim) = ephemeral.and_then(|source| child_mut(source, "volumeClaimTemplate")) {
        claim_spec(claim);
    }
    source(volume);
}

fn projection(projection: &mut Fields) {
    if let Some(token) = child_mut(projection, "serviceAccountToken") {
        fill(token, "expirationSeconds", TOKEN_SECONDS);
    }
    if let Some(downward) = child_mut(projection, "downwardAPI") {
        items_mut(downward, "items").for_each(field_reference);
    }
}

/// Sets the defaults of sources that pods and persistent volumes have in common.
pub(super) fn source(volume: &mut Fields) {
    if let Some(path) = child_mut(volume, "hostPath") {
        fill(path, "type", "");
    }
    for (source, name, value) in TEXTS {
        if let Some(fields) = child_mut(volume, source) {
            fill_empty(fields, name, *value);
        }
    }
    if let Some(disk) = child_mut(volume, "azureDisk") {
        let defaults = [
            ("cachingMode", json!("ReadWrite")),
            ("fsType", json!("ext4")),
            ("kind", json!("Shared")),
            ("readOnly", json!(false)),
        ];
        for (name, value) in defaults {
            fill(disk, name, value);
        }
    }
}
