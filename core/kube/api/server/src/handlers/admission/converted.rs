//! Objects for a webhook or policy that wants another version than that of the request.

use super::Change;
use super::rule::Subject;
use crate::handlers::versions::in_version;
use quorate_resources::{Error, Object};

/// Those objects of a subject that a conversion webhook had to convert.
pub(super) struct Converted {
    object: Option<Box<Object>>,
    old: Option<Box<Object>>,
}

impl Converted {
    pub(super) fn subject<'s>(&'s self, sent: &Subject<'s>) -> Subject<'s> {
        let object = self.object.as_deref().unwrap_or(sent.object);
        Subject { object, old: self.old.as_deref().or(sent.old), ..*sent }
    }
}

impl Change<'_> {
    pub(super) async fn converted(
        &self,
        subject: &Subject<'_>,
        version: &str,
    ) -> Result<Converted, Error> {
        let object = self.convert(subject.object, version).await?;
        let old = match subject.old {
            Some(old) => self.convert(old, version).await?,
            None => None,
        };
        Ok(Converted { object, old })
    }

    /// `None` if the object needs no conversion webhook to be shown in this version.
    pub(super) async fn convert(
        &self,
        object: &Object,
        version: &str,
    ) -> Result<Option<Box<Object>>, Error> {
        let Self { objects, reach, info, .. } = *self;
        if !info.has_webhook()
            || object.kind != info.kind
            || object.api_version == info.in_version(version).api_version()
        {
            return Ok(None);
        }
        let converted = Box::pin(in_version(objects, reach, info, version, object.clone())).await?;
        Ok(Some(Box::new(converted)))
    }
}
