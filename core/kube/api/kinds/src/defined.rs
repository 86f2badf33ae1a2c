//! Kinds whose Rust type contains its definition, as with kube-rs' `#[derive(CustomResource)]`.

use crate::CustomResourceDefinition;
use quorate_resources::{Error, KindInfo, Object, custom};

/// The kind that a CustomResourceDefinition defines, for example for
/// [`quorate_resources::Registry::register`]: `defined(&Site::crd())`. Schema, defaults, subresources, names
/// and columns are those of the definition.
///
/// # Errors
/// [`Error::Invalid`] with the field of the definition that is missing or invalid.
pub fn defined(definition: &CustomResourceDefinition) -> Result<KindInfo, Error> {
    let object = Object::from_kind(definition)?;
    custom::define(&object).map_err(|cause| Error::Invalid {
        kind: object.group_kind(),
        key: object.key(),
        causes: vec![cause],
    })
}
