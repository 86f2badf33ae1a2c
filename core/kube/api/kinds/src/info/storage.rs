//! Persistent volumes, claims and storage classes.

use super::{built_in, short};
use crate::{column, default, types, validate};
use quorate_resources::KindInfo;

pub(super) fn kinds() -> Vec<KindInfo> {
    vec![
        KindInfo {
            short_names: short(&["pvc"]),
            default: default::claim,
            validate: |it, old| validate::claim(it, old).into(),
            columns: column::storage::CLAIMS,
            ..built_in::<types::PersistentVolumeClaim>()
        },
        KindInfo {
            short_names: short(&["pv"]),
            default: default::volume,
            validate: |it, old| validate::volume(it, old).into(),
            columns: column::storage::VOLUMES,
            ..built_in::<types::PersistentVolume>()
        },
        KindInfo {
            short_names: short(&["sc"]),
            status: false,
            default: default::storage_class,
            validate: |it, old| validate::storage_class(it, old).into(),
            columns: column::storage::CLASSES,
            ..built_in::<types::StorageClass>()
        },
    ]
}
