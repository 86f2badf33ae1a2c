//! Patches objects, with the four patch types of Kubernetes.

use super::{Context, apply, change};
use crate::protocol::request::body;
use crate::protocol::response::{Failure, Reply, reply};
use quorate_resources::{ObjectKey, Patch};

const PATCH_TYPES: &str = "application/json-patch+json, application/merge-patch+json, \
    application/strategic-merge-patch+json, application/apply-patch+yaml";
const CUSTOM_PATCH_TYPES: &str =
    "application/json-patch+json, application/merge-patch+json, application/apply-patch+yaml";

/// The patch in a request, and the messages about its duplicate fields.
pub(super) fn read(cx: &Context<'_>) -> Result<(Patch, Vec<String>), Failure> {
    let call = cx.call;
    if call.query.text("force").is_some() && call.media_type != body::APPLY {
        return Err(call.forbidden("force", "may not be specified for non-apply patch"));
    }
    let form = match call.media_type.as_str() {
        "application/json-patch+json" => Patch::Json,
        "application/merge-patch+json" => Patch::Merge,
        _ if cx.target.info.is_defined() => {
            return Err(Failure::MediaType { accepted: CUSTOM_PATCH_TYPES });
        }
        "application/strategic-merge-patch+json" => Patch::Strategic,
        _ => return Err(Failure::MediaType { accepted: PATCH_TYPES }),
    };
    call.sent().map(|sent| (form(sent.value), sent.duplicates))
}

fn needs_managed_fields(patch: &Patch) -> bool {
    let (Patch::Merge(patch) | Patch::Strategic(patch)) = patch else { return true };
    // Directives end with the name of their list.
    patch["metadata"]
        .as_object()
        .is_some_and(|it| it.keys().any(|name| name.ends_with("managedFields")))
}

pub(super) async fn patch(cx: &Context<'_>, key: &ObjectKey, part: &str) -> Result<Reply, Failure> {
    if cx.call.media_type == body::APPLY {
        return apply::apply(cx, key, part).await;
    }
    let (patch, duplicates) = read(cx)?;
    let schema = cx.api.schema(cx.kind());
    let known = schema.is_some() && cx.target.info.custom.is_none();
    if matches!(patch, Patch::Strategic(_)) && !known {
        return Err(Failure::MediaType { accepted: CUSTOM_PATCH_TYPES });
    }
    let edit = |live: change::Present<'_>| {
        let document = if needs_managed_fields(&patch) { live.whole() } else { live.unmanaged() };
        Ok(patch.apply(document, schema)?)
    };
    let (written, warnings) = change::edit(cx, key, part, &duplicates, edit).await?;
    let answer = written.answer(cx, 200).await?;
    Ok(reply::warn(answer, &warnings))
}
