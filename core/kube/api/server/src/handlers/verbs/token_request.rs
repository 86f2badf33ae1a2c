//! Issues service account tokens, for `kubectl create token` and for agents.

use super::Context;
use super::review::{text, texts};
use crate::access::{AccountTokens, BoundObject, TokenError};
use crate::protocol::request::Target;
use crate::protocol::response::{Failure, Reply, reply};
use quorate_kinds::k8s_openapi::api::authentication::v1::TokenRequestSpec;
use quorate_resources::{Error, FieldError, GroupKind, ObjectKey, timestamp};
use serde_json::{Value, json};

/// Issues the requested token.
pub(super) async fn create(cx: &Context<'_>, key: &ObjectKey) -> Result<Reply, Failure> {
    let accounts = cx.call.caller.access.accounts().ok_or(Failure::NoSuchPath)?;
    let request = cx.call.object()?;
    let audiences = texts(&request["spec"], "audiences");
    let seconds = request.pointer("/spec/expirationSeconds").and_then(Value::as_i64);
    let reference = request.pointer("/spec/boundObjectRef").filter(|it| it.is_object());
    let bound = reference.map(|it| BoundObject {
        kind: text(it, "kind"),
        name: text(it, "name"),
        uid: text(it, "uid"),
    });
    let issued = accounts.issue(key, &audiences, seconds, bound.as_ref()).await;
    let issued = issued.map_err(|error| failure(error, cx.target, key))?;
    let now = timestamp::format(cx.api.objects(false).seams().clock.wall());
    let answer = json!({
        "kind": "TokenRequest", "apiVersion": "authentication.k8s.io/v1",
        "metadata": { "name": key.name, "namespace": key.namespace, "creationTimestamp": now },
        "spec": {
            "audiences": issued.audiences, "expirationSeconds": issued.seconds,
            "boundObjectRef": reference,
        },
        "status": {
            "token": issued.token, "expirationTimestamp": timestamp::from_unix(issued.ends),
        },
    });
    Ok(reply::value(201, &answer, cx.call.accepted.encoding))
}

impl AccountTokens {
    /// Issues a token for an account, to code in the same process as the API, such as an agent.
    ///
    /// # Errors
    /// The account does not exist, or the request is invalid.
    pub async fn create(
        &self,
        account: &ObjectKey,
        request: TokenRequestSpec,
    ) -> Result<String, TokenError> {
        let bound = request.bound_object_ref.map(|reference| BoundObject {
            kind: reference.kind.unwrap_or_default(),
            name: reference.name.unwrap_or_default(),
            uid: reference.uid.unwrap_or_default(),
        });
        let audiences = request.audiences.unwrap_or_default();
        let seconds = request.expiration_seconds;
        self.issue(account, &audiences, seconds, bound.as_ref()).await.map(|issued| issued.token)
    }
}

fn failure(error: TokenError, target: &Target<'_>, key: &ObjectKey) -> Failure {
    let reason = error.to_string();
    match error {
        TokenError::Objects(error) => Failure::Objects(error),
        TokenError::Life { .. } => Failure::Objects(Error::Invalid {
            kind: GroupKind::new("authentication.k8s.io", "TokenRequest"),
            key: ObjectKey::cluster(""),
            causes: vec![FieldError::invalid("spec.expirationSeconds", reason)],
        }),
        TokenError::Uid { .. } => Failure::Objects(Error::Conflict {
            kind: target.info.group_kind(),
            key: key.clone(),
            reason,
        }),
        TokenError::Bound { .. } => Failure::BadRequest(reason),
        TokenError::Sign(_) => {
            Failure::Objects(Error::Malformed { what: "the token".to_owned(), message: reason })
        }
    }
}
