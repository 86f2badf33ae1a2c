//! Converts single objects of CustomResourceDefinitions while they are written.

use crate::handlers::conversion;
use crate::outbound::PodReach;
use quorate_macros::async_impl;
use quorate_resources::{Converter, Error, KindInfo, Object, Objects};

/// Converts what a client has written to the stored version.
pub(super) struct WebhookConverter(pub(super) PodReach);

#[async_impl]
impl Converter for WebhookConverter {
    async fn convert(
        &self,
        objects: &Objects,
        info: &KindInfo,
        object: Object,
    ) -> Result<Object, Error> {
        in_version(objects, &self.0, info, &info.version, object).await
    }
}

/// An object in a version of its definition, without the fields that this lacks. `info` is the stored kind.
pub(super) async fn in_version(
    objects: &Objects,
    reach: &PodReach,
    info: &KindInfo,
    version: &str,
    object: Object,
) -> Result<Object, Error> {
    let wanted = info.in_version(version);
    let key = object.key();
    let api_version = wanted.api_version();
    let converted =
        Box::pin(conversion::convert(objects, reach, info, &api_version, vec![object])).await;
    let mut converted = converted.map_err(|failure| Error::Rejected {
        kind: info.group_kind(),
        key,
        code: failure.code(),
        message: failure.to_string(),
    })?;
    let mut object = converted.pop().expect("a conversion returns every object");
    wanted.coerce(&mut object);
    Ok(object)
}
