//! Columns of claims, volumes and storage classes.

use super::text::{at, class_name, is_true, items, or_unset};
use super::{AGE, NAME};
use quorate_resources::{Column, Object};
use serde_json::{Value, json};

const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

pub(crate) const CLAIMS: &[Column] = &[
    NAME,
    Column::new("Status", |claim, _| json!(phase(claim))),
    Column::new("Volume", |claim, _| json!(at(claim, "/spec/volumeName"))),
    Column::new("Capacity", |claim, _| {
        let bound = !at(claim, "/spec/volumeName").is_empty();
        json!(if bound { at(claim, "/status/capacity/storage") } else { "" })
    }),
    Column::new("Access Modes", |claim, _| {
        let bound = !at(claim, "/spec/volumeName").is_empty();
        json!(if bound { modes(claim, "/status/accessModes") } else { String::new() })
    }),
    Column::new("StorageClass", |claim, _| json!(at(claim, "/spec/storageClassName"))),
    Column::new("VolumeAttributesClass", |claim, _| json!(attributes(claim))),
    AGE,
    Column::new("VolumeMode", |claim, _| json!(at(claim, "/spec/volumeMode"))).wide(),
];

pub(crate) const VOLUMES: &[Column] = &[
    NAME,
    Column::new("Capacity", |volume, _| json!(at(volume, "/spec/capacity/storage"))),
    Column::new("Access Modes", |volume, _| json!(modes(volume, "/spec/accessModes"))),
    Column::new("Reclaim Policy", |volume, _| {
        json!(at(volume, "/spec/persistentVolumeReclaimPolicy"))
    }),
    Column::new("Status", |volume, _| json!(phase(volume))),
    Column::new("Claim", |volume, _| {
        let claim = |field: &str| at(volume, &format!("/spec/claimRef/{field}")).to_owned();
        let (space, name) = (claim("namespace"), claim("name"));
        json!(if name.is_empty() { name } else { format!("{space}/{name}") })
    }),
    Column::new("StorageClass", |volume, _| json!(at(volume, "/spec/storageClassName"))),
    Column::new("VolumeAttributesClass", |volume, _| json!(attributes(volume))),
    Column::new("Reason", |volume, _| json!(at(volume, "/status/reason"))),
    AGE,
    Column::new("VolumeMode", |volume, _| json!(at(volume, "/spec/volumeMode"))).wide(),
];

pub(crate) const CLASSES: &[Column] = &[
    Column { cell: |class, _| class_name(class, DEFAULT_CLASS), ..NAME },
    Column::new("Provisioner", |class, _| json!(at(class, "/provisioner"))),
    Column::new("ReclaimPolicy", |class, _| json!(at(class, "/reclaimPolicy"))),
    Column::new("VolumeBindingMode", |class, _| json!(at(class, "/volumeBindingMode"))),
    Column::new("AllowVolumeExpansion", |class, _| json!(is_true(class, "/allowVolumeExpansion"))),
    AGE,
];

fn phase(object: &Object) -> &str {
    if object.metadata.is_deleting() { "Terminating" } else { at(object, "/status/phase") }
}

fn attributes(object: &Object) -> &str {
    or_unset(at(object, "/spec/volumeAttributesClassName"))
}

/// Access modes with their usual abbreviations.
fn modes(object: &Object, pointer: &str) -> String {
    let short = |mode: &str| match mode {
        "ReadWriteOnce" => "RWO",
        "ReadOnlyMany" => "ROX",
        "ReadWriteMany" => "RWX",
        "ReadWriteOncePod" => "RWOP",
        _ => "",
    };
    let modes = items(object, pointer).filter_map(Value::as_str).map(short);
    modes.collect::<Vec<_>>().join(",")
}
