//! Patches, and the loop of all writes that begin with the current object.

use super::settle::MAX_ATTEMPTS;
use super::{Action, Applied, Change, Objects};
use crate::{Error, FieldError, GroupKind, KindInfo, Object, ObjectKey, Patch};
use futures::future::BoxFuture;
use serde_json::json;
use std::sync::Arc;

/// Makes the next object from the current one, if there is one.
type Edit<'e> = &'e (dyn Fn(Option<&Object>) -> Result<Object, Error> + Sync);

impl Objects {
    /// Patches the current object; status is ignored. If another writer comes first, it patches what that one wrote, unless
    /// the patch sets `metadata.resourceVersion`. If nothing differs, nothing is written.
    ///
    /// # Errors
    /// [`Error::Patch`], or as for [`Objects::update`].
    pub async fn patch(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        patch: &Patch,
    ) -> Result<Object, Error> {
        self.patch_part(kind, key, patch, "").await
    }

    /// Like [`Objects::patch`], but only what the patch does to `status` counts.
    ///
    /// # Errors
    /// As for [`Objects::patch`].
    pub async fn patch_status(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        patch: &Patch,
    ) -> Result<Object, Error> {
        self.patch_part(kind, key, patch, "status").await
    }

    async fn patch_part(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        patch: &Patch,
        part: &str,
    ) -> Result<Object, Error> {
        let objects = self.for_kind(kind).await?.into_owned().untyped();
        let info = objects.registry().require(kind)?;
        let edit = |live: Option<&Object>| {
            let live =
                live.ok_or_else(|| Error::NotFound { kind: kind.clone(), key: key.clone() })?;
            let failed = |source| Error::Patch { kind: kind.clone(), key: key.clone(), source };
            let schema =
                matches!(patch, Patch::Strategic(_)).then(|| info.merge_schema()).flatten();
            let patched = patch.apply(json!(live), schema).map_err(failed)?;
            let fault = match Object::from_value(patched) {
                Ok(object) if object.key() == live.key() && object.group_kind() == *kind => {
                    return Ok(object);
                }
                Ok(_) => {
                    FieldError::invalid("metadata", "a patch cannot change kind, namespace or name")
                }
                Err(fault) => fault,
            };
            Err(Error::invalid(live, vec![fault]))
        };
        Ok(objects.edit(info, key, part, &edit).await?.object)
    }

    /// Reads, edits and writes an object or its status, until no other writer has come in between. Boxed for the same
    /// reason as `Objects::settled`.
    pub(super) fn edit<'a>(
        &'a self,
        info: &'a KindInfo,
        key: &'a ObjectKey,
        part: &'a str,
        edit: Edit<'a>,
    ) -> BoxFuture<'a, Result<Applied, Error>> {
        Box::pin(async move {
            for attempts in 1..=MAX_ATTEMPTS {
                if let Some(applied) = self.edit_once(info, key, part, edit).await? {
                    return Ok(applied);
                }
                self.pause(attempts).await;
            }
            let (kind, key) = (info.group_kind(), key.clone());
            Err(Error::Contended { kind, key, reason: "the object", attempts: MAX_ATTEMPTS })
        })
    }

    /// `None` if another writer came first.
    async fn edit_once(
        &self,
        info: &KindInfo,
        key: &ObjectKey,
        part: &str,
        edit: Edit<'_>,
    ) -> Result<Option<Applied>, Error> {
        let old = self.find(info, key).await?.map(Arc::new);
        let object = edit(old.as_deref())?;
        let before = old.as_ref().and_then(|old| old.metadata.resource_version);
        old.iter().try_for_each(|old| super::plan::same_version(&object, old))?;
        let change = match (old.is_some(), part) {
            (true, "") => Change::Update { object, old },
            (true, _) => Change::UpdateStatus { object, old },
            (false, "") if object.metadata.uid.is_none() => Change::Create(object),
            (false, _) => {
                return Err(Error::NotFound { kind: info.group_kind(), key: key.clone() });
            }
        };
        let object = match self.commit_one(change).await {
            // An admission plugin may fail in the same ways, for another object.
            Err(
                Error::Conflict { kind, key: lost, .. }
                | Error::AlreadyExists { kind, key: lost }
                | Error::NotFound { kind, key: lost },
            ) if kind == info.group_kind() && lost.name == key.name => return Ok(None),
            written => written?,
        };
        let action = match before {
            None => Action::Created,
            before if before == object.metadata.resource_version => Action::Unchanged,
            Some(_) => Action::Configured,
        };
        Ok(Some(Applied { object, action }))
    }
}
