//! Reads what a PersistentVolume, or a volume in a pod's spec, asks of a driver. Pure.

use super::nfs;
use super::records::{Data, of_pod};
use crate::csi::VolumeCapability;
use crate::volumes::claim::text;
use quorate_kinds::csi::{RESIZE_PENDING, has_condition};
use quorate_kinds::k8s_openapi::api::core::v1::{
    CSIPersistentVolumeSource, NFSVolumeSource, PersistentVolumeSpec, Pod, SecretReference, Volume,
};
use quorate_resources::Object;
use quorate_types::{ContextError, ErrorContext, ObjectKey, Quantity};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The capacity of a volume, and whether its claim waits for a node to expand it.
pub(super) type Size = (i64, bool);

/// A volume that belongs to a driver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DriverVolume {
    pub(super) data: Data,
    pub(super) read_only: bool,
    pub(super) is_block: bool,
    pub(super) capability: VolumeCapability,
    pub(super) context: BTreeMap<String, String>,
    pub(super) stage_secret: Option<ObjectKey>,
    pub(super) publish_secret: Option<ObjectKey>,
    pub(super) expand_secret: Option<ObjectKey>,
    /// Its claim and the capacity to report there, while that waits for a node to expand the volume.
    pub(super) resized: Option<(ObjectKey, String)>,
}

impl DriverVolume {
    /// Reads a PersistentVolume; `None` if it needs no driver.
    pub(crate) fn persistent(
        volume: &Object,
        claim: &Object,
    ) -> Result<Option<Self>, ContextError> {
        let Some(spec) = volume.body.get("spec") else { return Ok(None) };
        let spec = PersistentVolumeSpec::deserialize(spec).context("invalid spec")?;
        let name = &volume.metadata.name;
        let Some(source) = spec.csi.or_else(|| Some(of_nfs(spec.nfs.as_ref()?, name))) else {
            return Ok(None);
        };
        let mut read = Self::of(source, name);
        let wanted = text(volume, "/spec/capacity/storage").unwrap_or("0");
        let reported = text(claim, "/status/capacity/storage").unwrap_or("0");
        read.data.capacity = bytes(wanted);
        // The claim's change may arrive before that of the volume.
        let is_pending = has_condition(claim, RESIZE_PENDING) && bytes(reported) < bytes(wanted);
        read.resized = is_pending.then(|| (claim.key(), wanted.to_owned()));
        read.is_block = spec.volume_mode.as_deref() == Some("Block");
        read.capability.mount_flags = spec.mount_options.unwrap_or_default();
        read.capability.access_mode =
            spec.access_modes.into_iter().flatten().next().unwrap_or_default();
        Ok(Some(read))
    }

    /// Reads a volume of a pod; `None` if it needs no driver.
    pub(crate) fn inline(pod: &Pod, volume: &Volume) -> Option<Self> {
        let handle =
            || format!("csi-{}-{}", pod.metadata.uid.as_deref().unwrap_or_default(), volume.name);
        let source = match volume.csi.clone() {
            None => of_nfs(volume.nfs.as_ref()?, &handle()),
            Some(csi) => CSIPersistentVolumeSource {
                driver: csi.driver,
                volume_handle: handle(),
                fs_type: csi.fs_type,
                read_only: csi.read_only,
                volume_attributes: csi.volume_attributes,
                node_publish_secret_ref: csi.node_publish_secret_ref.map(|secret| {
                    SecretReference {
                        name: Some(secret.name),
                        namespace: pod.metadata.namespace.clone(),
                    }
                }),
                ..CSIPersistentVolumeSource::default()
            },
        };
        let mut read = Self::of(source, &handle());
        // Drivers trust these to come from the node.
        read.context.retain(|key, _| !key.to_ascii_lowercase().starts_with("csi.storage.k8s.io/"));
        (read.data.inline, read.capability.access_mode) = (true, "ReadWriteOnce".to_owned());
        Some(read)
    }

    fn of(source: CSIPersistentVolumeSource, name: &str) -> Self {
        let secret = |reference: Option<SecretReference>| {
            let reference = reference?;
            Some(ObjectKey::namespaced(reference.namespace?, reference.name?))
        };
        let (driver_name, volume_handle) = (source.driver, source.volume_handle);
        Self {
            data: Data { driver_name, volume_handle, volume: name.to_owned(), ..Data::default() },
            read_only: source.read_only == Some(true),
            capability: VolumeCapability {
                fs_type: source.fs_type.unwrap_or_default(),
                ..VolumeCapability::default()
            },
            context: source.volume_attributes.unwrap_or_default(),
            stage_secret: secret(source.node_stage_secret_ref),
            publish_secret: secret(source.node_publish_secret_ref),
            expand_secret: secret(source.node_expand_secret_ref),
            ..Self::default()
        }
    }

    pub(super) fn size(&self) -> Size {
        (self.data.capacity, self.resized.is_some())
    }

    /// The path at which a pod finds the volume with this name.
    pub(crate) fn path(pod_dir: &Path, name: &str) -> Option<PathBuf> {
        let node_dir = pod_dir.parent()?.parent()?;
        Some(of_pod(node_dir, pod_dir.file_name()?.to_str()?).join(name).join("mount"))
    }
}

fn of_nfs(source: &NFSVolumeSource, handle: &str) -> CSIPersistentVolumeSource {
    CSIPersistentVolumeSource {
        driver: nfs::NAME.to_owned(),
        volume_handle: handle.to_owned(),
        read_only: source.read_only,
        volume_attributes: Some(nfs::context(&source.server, &source.path)),
        ..CSIPersistentVolumeSource::default()
    }
}

fn bytes(quantity: &str) -> i64 {
    i64::try_from(quantity.parse().map_or(0, Quantity::units)).unwrap_or(i64::MAX)
}
