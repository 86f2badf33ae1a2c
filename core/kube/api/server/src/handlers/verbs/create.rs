//! Creating objects.

use super::change::object_warnings;
use super::written::Written;
use super::{Context, approval, incoming, managed};
use crate::access::may_write;
use crate::handlers::conversion;
use crate::protocol::response::{Failure, Reply, reply};
use quorate_resources::{Attempts, Change, Error, FieldReason, Object};
use serde_json::Value;

pub(super) async fn create(cx: &Context<'_>) -> Result<Reply, Failure> {
    // A large body is gone once it is decoded, and a webhook should not be asked to convert it twice.
    let can_repeat = !cx.call.body.is_empty() && cx.call.served_version.is_none();
    let attempts = if can_repeat { Attempts::First } else { Attempts::All };
    match attempt(cx, attempts).await {
        Err(Failure::Objects(Error::Contended { .. })) if can_repeat => {
            Box::pin(attempt(cx, Attempts::Later)).await
        }
        answer => answer,
    }
}

async fn attempt(cx: &Context<'_>, attempts: Attempts) -> Result<Reply, Failure> {
    let Context { api, call, target } = *cx;
    // An invalid option is reported before an invalid body.
    call.dry_run()?;
    let mut sent = call.sent()?;
    if let Some(version @ Value::String(_)) =
        sent.value.get_mut("metadata").and_then(|it| it.get_mut("resourceVersion"))
    {
        // Accepts the manifest of an existing object: `kubectl get -o yaml | kubectl create -f -`.
        *version = Value::Null;
    }
    let value = conversion::received(call, target.info, sent.value, None)?;
    let mut incoming = incoming::object(cx, value, &sent.duplicates, None)?;
    incoming.object.metadata.managed_fields.clear();
    let signed = approval::signed_by(target.info, &mut incoming.object, &call.caller.user);
    if let Err(failure) = signed {
        return Err(with_other_errors(
            failure,
            Box::pin(api.objects(true).create(incoming.object)).await,
        ));
    }
    incoming.warnings.extend(object_warnings(api, &incoming.object));
    managed::record(cx, "", None, &mut incoming.object);
    may_write(&call.caller, target.info, &incoming.object, None).await?;
    super::event::check(call, &incoming.object, None)?;
    let created = Written::attempt(cx, "", Change::Create(incoming.object), None, attempts).await?;
    let answer = created.answer(cx, 201).await?;
    Ok(reply::warn(answer, &incoming.warnings))
}

/// The refusal of a signing request, together with what a dry run has found in its other fields.
fn with_other_errors(own: Failure, dry_run: Result<Object, Error>) -> Failure {
    let Err(mut other) = dry_run else { return own };
    if let (Failure::Objects(Error::Invalid { causes: own, .. }), Error::Invalid { causes, .. }) =
        (own, &mut other)
        // What cannot be decoded is not validated.
        && causes.iter().all(|cause| cause.reason != FieldReason::Type)
    {
        causes.splice(..0, own);
    }
    other.into()
}
