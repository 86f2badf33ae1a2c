//! Parses the text of a stored object in one pass.
//!
//! Metadata is decoded directly into its type, and not into a JSON value first, because a large
//! cluster reads hundreds of thousands of objects when it starts. Text that is unusual or damaged is
//! refused here, and left to the decoder of [`Object`], which also has the better error messages.

use super::Excerpt;
use crate::{Metadata, Object, Uid};
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, Visitor};
use std::borrow::Cow;
use std::fmt;

/// Parses an object in its stored form. Besides the common fields it has the wanted ones.
pub(super) fn parse(
    json: &[u8],
    wanted: Excerpt,
    managed_fields: bool,
) -> serde_json::Result<Object> {
    // Checking the encoding at once is faster than for each string.
    let mut json = serde_json::Deserializer::from_str(
        str::from_utf8(json).map_err(serde_json::Error::custom)?,
    );
    let object = json.deserialize_map(TopLevel { wanted, managed_fields })?;
    json.end()?;
    Ok(object)
}

/// The name of a field. It is copied only if it has escapes.
#[derive(Deserialize)]
#[serde(transparent)]
pub(super) struct Name<'n>(#[serde(borrow)] pub(super) Cow<'n, str>);

struct TopLevel {
    wanted: Excerpt,
    managed_fields: bool,
}

impl<'de> Visitor<'de> for TopLevel {
    type Value = Object;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut fields: M) -> Result<Object, M::Error> {
        let (mut object, mut metadata) = (Object::default(), None);
        while let Some(Name(name)) = fields.next_key()? {
            match &*name {
                "apiVersion" => object.api_version = fields.next_value()?,
                "kind" => object.kind = fields.next_value()?,
                "metadata" => {
                    let seed = MetadataFields { managed_fields: self.managed_fields };
                    metadata = Some(fields.next_value_seed(seed)?);
                }
                _ => {
                    let wanted = self.wanted.of(&name);
                    let value = fields.next_value_seed(wanted)?;
                    if wanted != Excerpt::Nothing {
                        object.body.insert(name.into_owned(), value);
                    }
                }
            }
        }
        match metadata {
            Some(metadata) if !object.api_version.is_empty() && !object.kind.is_empty() => {
                Ok(Object { metadata, ..object })
            }
            _ => Err(M::Error::custom("apiVersion, kind or metadata is missing")),
        }
    }
}

struct MetadataFields {
    managed_fields: bool,
}

impl<'de> DeserializeSeed<'de> for MetadataFields {
    type Value = Metadata;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Metadata, D::Error> {
        json.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for MetadataFields {
    type Value = Metadata;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("metadata")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut fields: M) -> Result<Metadata, M::Error> {
        let mut to = Metadata::default();
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        while let Some(Name(name)) = fields.next_key()? {
            match &*name {
                "name" => to.name = fields.next_value()?,
                "generateName" => to.generate_name = given(fields.next_value()?),
                "namespace" => to.namespace = given(fields.next_value()?),
                "uid" => to.uid = given(fields.next_value()?).map(Uid::from_stored),
                "generation" => to.generation = Some(fields.next_value()?),
                "creationTimestamp" => to.creation_timestamp = Some(fields.next_value()?),
                "deletionTimestamp" => to.deletion_timestamp = Some(fields.next_value()?),
                "deletionGracePeriodSeconds" => {
                    to.deletion_grace_period_seconds = Some(fields.next_value()?);
                }
                "labels" => to.labels = fields.next_value()?,
                "annotations" => to.annotations = fields.next_value()?,
                "ownerReferences" => to.owner_references = fields.next_value()?,
                "finalizers" => to.finalizers = fields.next_value()?,
                "managedFields" if self.managed_fields => {
                    to.managed_fields = fields.next_value()?;
                }
                "managedFields" => _ = fields.next_value::<IgnoredAny>()?,
                // The revision of the key takes its place.
                "resourceVersion" => return Err(M::Error::custom("it is never stored")),
                _ => drop(to.other.insert(name.into_owned(), fields.next_value()?)),
            }
        }
        Ok(to)
    }
}

#[cfg(test)]
mod tests;
