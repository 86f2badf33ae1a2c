//! Client-side apply.

use super::{Action, Applied, Objects, plan};
use crate::validate::MAX_ANNOTATION_BYTES;
use crate::{Error, FieldError, KindInfo, Object, merge};
use futures::future::BoxFuture;
use serde_json::Value;

/// The annotation with the last applied manifest. The name is that of kubectl, so that both can be used for
/// the same object.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// How often `apply` is attempted when others change the object at the same time.
const MAX_ATTEMPTS: u32 = 16;

impl Objects {
    /// Creates the object, or merges the manifest into the existing one. Fields that the last applied
    /// manifest had and the new one does not are removed; all other fields are kept. Status is ignored. If
    /// nothing differs, nothing is written. Manifests of more than 256 KiB are not remembered: the next one
    /// removes no fields.
    ///
    /// # Errors
    /// As for [`Objects::create`] and [`Objects::update`].
    pub async fn apply(&self, object: Object) -> Result<Applied, Error> {
        let (objects, object) = self.resolve_kind(object).await?;
        let info = objects.registry().resolve_converted(&object)?.clone();
        let manifest = manifest(&info, object)?;
        for _ in 0..MAX_ATTEMPTS {
            match objects.apply_once(&info, &manifest).await {
                Err(
                    Error::Conflict { .. } | Error::AlreadyExists { .. } | Error::NotFound { .. },
                ) => {}
                result => return result,
            }
        }
        Err(Error::Contended {
            kind: manifest.group_kind(),
            key: manifest.key(),
            reason: "the object",
            attempts: MAX_ATTEMPTS,
        })
    }

    /// Boxed for the same reason as `Objects::settled`.
    fn apply_once<'a>(
        &'a self,
        info: &'a KindInfo,
        manifest: &'a Object,
    ) -> BoxFuture<'a, Result<Applied, Error>> {
        Box::pin(self.create_or_merge(info, manifest))
    }

    async fn create_or_merge(&self, info: &KindInfo, manifest: &Object) -> Result<Applied, Error> {
        let Some(live) = self.find(info, &manifest.key()).await? else {
            let object = self.create(manifest.clone()).await?;
            return Ok(Applied { object, action: Action::Created });
        };
        plan::check_api_version(info, &live, None)?;
        let live = match info.converts(&manifest.api_version) {
            true => info.to_version(&live, &manifest.api_version)?,
            false => live,
        };
        let object = self.update(merged(info, manifest, &live)?).await?;
        let same = object.metadata.resource_version == live.metadata.resource_version;
        let action = if same { Action::Unchanged } else { Action::Configured };
        Ok(Applied { object, action })
    }
}

/// The manifest without the fields that the system sets, and with itself as an annotation if it is not too
/// long for one.
fn manifest(info: &KindInfo, mut object: Object) -> Result<Object, Error> {
    if object.metadata.name.is_empty() {
        let message = "must be set: apply needs a name, generateName works only with create";
        return Err(Error::invalid(&object, vec![FieldError::required("metadata.name", message)]));
    }
    plan::complete(info, &mut info.to_own_version(object.clone(), None)?)?;
    if info.status {
        object.body.remove("status");
    }
    let metadata = &mut object.metadata;
    metadata.uid = None;
    metadata.resource_version = None;
    metadata.generation = None;
    metadata.creation_timestamp = None;
    metadata.managed_fields.clear();
    metadata.annotations.remove(LAST_APPLIED);
    let text = serde_json::to_string(&object).map_err(|error| Error::Malformed {
        what: format!("{} {}", object.group_kind(), object.key()),
        message: error.to_string(),
    })?;
    let annotations = &mut object.metadata.annotations;
    let others: usize = annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
    if others + LAST_APPLIED.len() + text.len() <= MAX_ANNOTATION_BYTES {
        annotations.insert(LAST_APPLIED.to_owned(), text);
    }
    Ok(object)
}

/// The live object with the manifest merged into it.
fn merged(info: &KindInfo, manifest: &Object, live: &Object) -> Result<Object, Error> {
    let json = |object: &Object| serde_json::to_value(object);
    let malformed = |message: String| Error::Malformed {
        what: format!("{} {}", live.group_kind(), live.key()),
        message,
    };
    let mut current = live.clone();
    let last = current.metadata.annotations.remove(LAST_APPLIED);
    // An invalid annotation counts as missing, so nothing is removed.
    let last = last.and_then(|text| serde_json::from_str::<Value>(&text).ok());
    let last = last.unwrap_or(Value::Null);
    let new = json(manifest).map_err(|error| malformed(error.to_string()))?;
    let current = json(&current).map_err(|error| malformed(error.to_string()))?;
    let value = merge::three_way(&last, &new, &current, info.merge_keys);
    Object::from_value(value).map_err(|error| malformed(error.to_string()))
}
