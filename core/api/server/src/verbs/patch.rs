//! Patches objects, with the four patch types of Kubernetes.

use super::{apply, change};
use crate::request::{Call, Target, body};
use crate::response::{Failure, Reply, reply};
use crate::served::Served;
use quorate_resources::ObjectKey;
use quorate_resources::patch::{json_patch, merge_patch, strategic_patch_owned};
use quorate_resources::schema::Schema;
use serde_json::Value;

const PATCH_TYPES: &str = "application/json-patch+json, application/merge-patch+json, \
    application/strategic-merge-patch+json, application/apply-patch+yaml";

/// A parsed patch.
#[derive(Debug)]
pub(super) enum Patch {
    Json(Value),
    Merge(Value),
    Strategic(Value),
}

impl Patch {
    /// The patch in a request, and the messages about its duplicate fields.
    pub(super) fn read(call: &Call) -> Result<(Self, Vec<String>), Failure> {
        if call.query.text("force").is_some() && call.media_type != body::APPLY {
            return Err(call.forbidden("force", "may not be specified for non-apply patch"));
        }
        let form = match call.media_type.as_str() {
            "application/json-patch+json" => Self::Json,
            "application/merge-patch+json" => Self::Merge,
            "application/strategic-merge-patch+json" => Self::Strategic,
            _ => return Err(Failure::MediaType { accepted: PATCH_TYPES }),
        };
        call.sent().map(|sent| (form(sent.value), sent.duplicates))
    }

    fn needs_managed_fields(&self) -> bool {
        let (Self::Merge(patch) | Self::Strategic(patch)) = self else { return true };
        // Directives end with the name of their list.
        patch["metadata"]
            .as_object()
            .is_some_and(|it| it.keys().any(|name| name.ends_with("managedFields")))
    }

    pub(super) fn apply(
        &self,
        mut document: Value,
        schema: Option<Schema<'_>>,
    ) -> Result<Value, Failure> {
        match self {
            Self::Json(patch) => Ok(json_patch(&document, patch)?),
            Self::Merge(patch) => {
                if !patch.is_object() {
                    return Err(Failure::bad("a merge patch of an object must be an object"));
                }
                merge_patch(&mut document, patch);
                Ok(document)
            }
            Self::Strategic(patch) => Ok(strategic_patch_owned(document, patch, schema)?),
        }
    }
}

pub(super) async fn patch(
    api: &Served,
    call: &Call,
    target: &Target<'_>,
    key: &ObjectKey,
    part: &str,
) -> Result<Reply, Failure> {
    if call.media_type == body::APPLY {
        return apply::apply(api, call, target, key, part).await;
    }
    let (patch, duplicates) = Patch::read(call)?;
    let schema = api.schemas().of(&target.info.group_kind());
    let known = schema.is_some() && target.info.custom.is_none();
    if matches!(patch, Patch::Strategic(_)) && !known {
        return Err(Failure::MediaType { accepted: PATCH_TYPES });
    }
    let edit = |live: change::Present<'_>| {
        patch.apply(
            if patch.needs_managed_fields() { live.whole() } else { live.unmanaged() },
            schema,
        )
    };
    let (written, warnings) = change::edit(api, call, target, key, part, &duplicates, edit).await?;
    let answer = written.answer(api, call, target.info, 200).await?;
    Ok(reply::warn(answer, &warnings))
}
