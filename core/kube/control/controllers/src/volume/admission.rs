//! Admission of claims and volumes, as in the Kubernetes API server.

use super::class;
use super::names::{CLAIM_IN_USE, VOLUME_IN_USE};
use crate::admission::{default_class, local_read};
use crate::objects::{edit, field};
use quorate_kinds::{PersistentVolume, PersistentVolumeClaim, StorageClass, storage_class};
use quorate_macros::async_impl;
use quorate_resources::{
    Admission, AdmissionRule, Claims, Error, Kind, Object, Objects, Operation,
};
use quorate_types::{ObjectKey, Quantity};
use serde_json::json;

fn is_claim(object: &Object) -> bool {
    object.group_kind() == PersistentVolumeClaim::group_kind()
}

/// Sets the default storage class of new claims that name none. `storageClassName: ""` requests no
/// class.
#[derive(Clone, Copy, Debug, Default)]
pub struct DefaultStorageClass;

#[async_impl]
impl Admission for DefaultStorageClass {
    fn name(&self) -> &'static str {
        "DefaultStorageClass"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Create("PersistentVolumeClaim")])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        _old: Option<&Object>,
    ) -> Result<Claims, Error> {
        if operation == Operation::Create && is_claim(object) && storage_class(object).is_none() {
            let classes = local_read::list(objects, StorageClass::group_kind(), None).await?;
            if let Some(name) = default_class::name(classes.iter(), class::IS_DEFAULT) {
                edit::set_field(object, &["spec", "storageClassName"], json!(name));
            }
        }
        Ok(Claims::default())
    }
}

/// Adds the finalizers that protect claims and volumes while they are in use. The controllers
/// remove them.
#[derive(Clone, Copy, Debug, Default)]
pub struct StorageObjectInUseProtection;

#[async_impl]
impl Admission for StorageObjectInUseProtection {
    fn name(&self) -> &'static str {
        "StorageObjectInUseProtection"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![
            AdmissionRule::Create("PersistentVolumeClaim"),
            AdmissionRule::Create("PersistentVolume"),
        ])
    }

    async fn admit(
        &self,
        _objects: &Objects,
        operation: Operation,
        object: &mut Object,
        _old: Option<&Object>,
    ) -> Result<Claims, Error> {
        let finalizer = match operation {
            Operation::Create if is_claim(object) => CLAIM_IN_USE,
            Operation::Create if object.group_kind() == PersistentVolume::group_kind() => {
                VOLUME_IN_USE
            }
            _ => return Ok(Claims::default()),
        };
        let finalizers = &mut object.metadata.finalizers;
        if !finalizers.iter().any(|name| name == finalizer) {
            finalizers.push(finalizer.to_owned());
        }
        Ok(Claims::default())
    }
}

/// Allows claims to grow only if they are bound and their class has `allowVolumeExpansion`.
#[derive(Clone, Copy, Debug, Default)]
pub struct PersistentVolumeClaimResize;

#[async_impl]
impl Admission for PersistentVolumeClaimResize {
    fn name(&self) -> &'static str {
        "PersistentVolumeClaimResize"
    }

    fn admission_rules(&self) -> Option<Vec<AdmissionRule<'static>>> {
        Some(vec![AdmissionRule::Update("PersistentVolumeClaim")])
    }

    async fn admit(
        &self,
        objects: &Objects,
        operation: Operation,
        object: &mut Object,
        old: Option<&Object>,
    ) -> Result<Claims, Error> {
        let Some(old) = old.filter(|_| operation == Operation::Update && is_claim(object)) else {
            return Ok(Claims::default());
        };
        // Validation refuses to resize a claim that is not bound.
        if size(object) <= size(old) || old.pointer("/status/phase") != Some(&json!("Bound")) {
            return Ok(Claims::default());
        }
        let name = storage_class(object).unwrap_or_default();
        let class = match objects.get(&StorageClass::group_kind(), &ObjectKey::cluster(name)).await
        {
            Err(error) if !error.is_not_found() => return Err(error),
            found => found.ok(),
        };
        if class.is_some_and(|class| class::grows(&class)) {
            return Ok(Claims::default());
        }
        let reason = "only dynamically provisioned pvc can be resized and the storageclass that \
                      provisions the pvc must support resize";
        Err(Error::denied(object, reason))
    }
}

fn size(claim: &Object) -> Quantity {
    field::text(claim, "/spec/resources/requests/storage").parse().unwrap_or_default()
}
