//! The type [`UnknownFields`].

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Keeps the fields of a struct that this release does not know, so that the release may rewrite what a later one has written.
/// The fields are a part of the value: an item that is moved within a list takes them along, and a new value has none.
///
/// ```
/// use quorate_codec::UnknownFields;
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Order {
///     quantity: u32,
///     #[serde(flatten)]
///     rest: UnknownFields,
/// }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UnknownFields(BTreeMap<String, rmpv::Value>);

/// So that a row can derive `Eq`. A field that holds a NaN is still unequal to itself.
impl Eq for UnknownFields {}
