//! Writes to a kind whose CustomResourceDefinition has several versions.
//!
//! As in Kubernetes, an object is defaulted, admitted and validated in the version of its writer, and only then converted
//! to the version in which it is stored.

use super::Objects;
use super::plan::{Effect, PlannedChange};
use super::prepare::PreparedChange;
use crate::object::{nesting, split_api_version};
use crate::{Error, Excerpt, KindInfo, Object, Operation, decode_unmanaged};
use async_trait::async_trait;
use std::sync::Arc;

/// Calls conversion webhooks. The API server adds one to its [requests](crate::Request).
#[async_trait]
pub trait Converter: Send + Sync {
    /// Converts an object to the version in which its kind is stored.
    async fn convert(
        &self,
        objects: &Objects,
        info: &KindInfo,
        object: Object,
    ) -> Result<Object, Error>;
}

impl Objects {
    /// The kind by which an object is judged, which may be in any served version.
    pub(super) fn info_of(&self, object: &Object) -> Result<&KindInfo, Error> {
        let version = split_api_version(&object.api_version).1;
        match self.registry().kind(&object.group_kind()) {
            Some(info) if info.version == version => Ok(info),
            // It may have been stored in that version, and then stays in it.
            Some(info)
                if info.has_webhook()
                    && self.converter().is_none()
                    && info.further(version).is_some() =>
            {
                Ok(info)
            }
            Some(info) if info.is_served_in(version) => Ok(info.in_version(version)),
            _ => self.registry().resolve(&object.api_version, &object.kind),
        }
    }

    /// Encodes a validated change in the stored version.
    pub(super) async fn encode_converted<'i>(
        &self,
        mut planned: PlannedChange<'i>,
        mut effect: Effect,
    ) -> Result<PreparedChange<'i>, Error> {
        let storage = self.registry().require(&planned.info.group_kind())?;
        if effect == Effect::Remove || planned.operation == Some(Operation::Delete) {
            return PreparedChange::new(planned, effect, None);
        }
        let stored = match planned.old.as_deref() {
            Some(old) => self.find_version(storage, old).await?,
            None => None,
        };
        if let (Effect::Keep, Some(kv)) = (effect, &stored)
            && decode_unmanaged(kv, Excerpt::Nothing)?.api_version != storage.api_version()
        {
            // Storage migration writes each object back as it has read it.
            effect = Effect::Put;
        }
        if effect == Effect::Put && planned.info.version != storage.version {
            match self.converter() {
                Some(converter) if storage.has_webhook() => {
                    planned.next = converter.convert(self, storage, planned.next).await?;
                    nesting::check(&planned.next)?;
                }
                _ => storage.coerce(&mut planned.next),
            }
        }
        PreparedChange::new(planned, effect, stored.as_ref())
    }

    fn converter(&self) -> Option<&Arc<dyn Converter>> {
        self.request()?.converter.as_ref()
    }
}

pub(super) fn has_versions(info: &KindInfo) -> bool {
    info.is_defined() && info.custom.as_ref().is_some_and(|custom| custom.is_multiversion)
}

/// A stored object in the version of its writer, if no webhook is needed for that.
pub(super) fn seen_as(info: &KindInfo, mut old: Arc<Object>) -> Arc<Object> {
    if has_versions(info) && !info.has_webhook() && old.api_version != info.api_version() {
        info.coerce(Arc::make_mut(&mut old));
    }
    old
}
