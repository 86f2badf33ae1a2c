//! Client-side apply.

use super::writer::guard;
use super::{Applied, Objects, last_applied, plan};
use crate::kind::{codec, complete::complete};
use crate::{Error, FieldError, KindInfo, Object, merge};
use serde_json::json;

impl Objects {
    /// Creates the object, or merges the manifest into the existing one, as plain `kubectl apply` does. Fields that the last applied
    /// manifest had and the new one does not are removed; all other fields are kept. Status is ignored. If
    /// nothing differs, nothing is written. Manifests of more than 256 KiB are not remembered: the next one
    /// removes no fields.
    ///
    /// Each reconciler has its own last manifest. All other callers share one with `kubectl apply`: where several of them
    /// write one object, use [`Objects::server_side_apply`].
    ///
    /// # Errors
    /// As for [`Objects::create`] and [`Objects::update`].
    pub async fn client_side_apply(&self, object: Object) -> Result<Applied, Error> {
        let objects = self.for_object(&object).await?;
        let mut manifest = object;
        let (info, reconciler) =
            (objects.registry().resolve_converted(&manifest)?, self.writer.reconciler);
        let complete = guard(info, &manifest, "default")(|| completed(info, &manifest))?;
        drop_system_fields(info, &mut manifest);
        last_applied::remember(&mut manifest, reconciler, info.merge_keys);
        let edit = |live: Option<&Object>| {
            let Some(live) = live else { return Ok(manifest.clone()) };
            plan::check_api_version(info, live, None)?;
            let mut live = info.to_version(live, &manifest.api_version)?;
            let last = last_applied::take(&mut live, &manifest, reconciler);
            let merged = merge::three_way(&last, &json!(manifest), &json!(live), info.merge_keys);
            let mut merged =
                Object::from_value(merged).map_err(|fault| Error::invalid(&live, vec![fault]))?;
            if info.evolves() && merged.api_version == complete.api_version {
                codec::restore_nulls(&mut merged.body, &complete.body);
            }
            Ok(merged)
        };
        objects.edit(info, &manifest.key(), "", &edit).await
    }
}

/// The object that a manifest would create.
fn completed(info: &KindInfo, manifest: &Object) -> Result<Object, Error> {
    if manifest.metadata.name.is_empty() {
        let message = "must be set: apply needs a name, generateName works only with create";
        return Err(Error::invalid(manifest, vec![FieldError::required("metadata.name", message)]));
    }
    let mut object = info.to_own_version(manifest.clone(), None)?;
    complete(info, &mut object)?;
    Ok(object)
}

fn drop_system_fields(info: &KindInfo, manifest: &mut Object) {
    if info.status {
        manifest.body.remove("status");
    }
    let metadata = &mut manifest.metadata;
    metadata.uid = None;
    metadata.resource_version = None;
    metadata.generation = None;
    metadata.creation_timestamp = None;
    metadata.managed_fields.clear();
}
