//! Certificate signing requests: who requests, who may approve, and the certificate that follows.
//!
//! This server is the signer `kubernetes.io/kube-apiserver-client`: it issues the certificate in the write that
//! approves the request. All other signers run elsewhere, and write the certificate into the status.

use super::Context;
use crate::access::{Action, User};
use crate::handlers::Call;
use crate::pki::CertificateRequest;
use crate::protocol::response::Failure;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_resources::{Error, FieldError, KindInfo, Object, ObjectKey, timestamp};
use quorate_seams::WallTime;
use quorate_types::ContextError;
use serde_json::{Value, json};
use std::time::Duration;

/// The name of the subresource.
pub(super) const PART: &str = "approval";

const GROUP: &str = "certificates.k8s.io";
/// The signer of certificates for users of this API.
const CLIENT: &str = "kubernetes.io/kube-apiserver-client";
/// The group with all permissions, for which no certificate is issued.
const MASTERS: &str = "system:masters";
/// The longest lifetime of a certificate, which is also the default.
const MAX_LIFETIME: Duration = Duration::from_secs(365 * 86_400);

pub(super) fn is_request(info: &KindInfo) -> bool {
    info.group == GROUP && info.kind == "CertificateSigningRequest"
}

pub(super) fn text<'o>(object: &'o Object, pointer: &str) -> &'o str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn parsed(object: &Object) -> Result<CertificateRequest, ContextError> {
    // `base64` prints lines.
    let encoded = text(object, "/spec/request").replace(['\r', '\n'], "");
    let pem = STANDARD.decode(encoded).map_err(ContextError::wrap)?;
    CertificateRequest::read(&pem).map_err(ContextError::wrap)
}

/// Records the user in a new request, and rejects invalid ones.
pub(super) fn signed_by(info: &KindInfo, object: &mut Object, user: &User) -> Result<(), Failure> {
    if !is_request(info) {
        return Ok(());
    }
    let (kind, key) = (object.group_kind(), object.key());
    let request = parsed(object).map_err(|reason| {
        let causes = vec![FieldError::invalid("spec.request", reason.message())];
        Failure::Objects(Error::Invalid { kind: kind.clone(), key: key.clone(), causes })
    })?;
    if text(object, "/spec/signerName") == CLIENT && request.has_group(MASTERS) {
        let reason = format!("use of {CLIENT} signer with {MASTERS} group is not allowed");
        return Err(Failure::Objects(Error::Denied { kind, key, reason }));
    }
    if let Some(spec) = object.body.get_mut("spec").and_then(Value::as_object_mut) {
        for field in ["username", "uid", "groups", "extra"] {
            spec.remove(field);
        }
        spec.extend(user.info().as_object().cloned().unwrap_or_default());
    }
    Ok(())
}

/// Fails unless the caller may `approve` or `sign` requests for the signer. Other objects have none.
pub(super) async fn may_use_signer(
    cx: &Context<'_>,
    key: &ObjectKey,
    verb: &str,
) -> Result<(), Failure> {
    let Context { api, call, target } = *cx;
    if call.method == hyper::Method::GET || !is_request(target.info) {
        return Ok(());
    }
    let object = api.objects(false).get(&target.info.group_kind(), key).await?;
    let signer = text(&object, "/spec/signerName");
    let action = |name: &str| Action::resource(verb, GROUP, "signers").on(name);
    let domain = signer.split_once('/').map_or(signer, |(domain, _)| domain);
    if call.caller.can(&action(&format!("{domain}/*"))).await? {
        return Ok(());
    }
    call.caller.may(&action(signer)).await
}

/// Limits a change to the approval or denial of a request, and issues the certificate if it is approved.
pub(super) fn confine(cx: &Context<'_>, part: &str, object: &mut Object, live: &Object) {
    let (info, now) = (cx.target.info, cx.api.objects(false).seams().clock.wall());
    if let Some(spec) = live.body.get("spec").filter(|_| is_request(info)) {
        // As in Kubernetes, a change of the spec is ignored.
        object.body.insert("spec".to_owned(), spec.clone());
    }
    if part != PART || !is_request(info) {
        return;
    }
    let decided = object.pointer("/status/conditions").cloned().unwrap_or_else(|| json!([]));
    object.body.clone_from(&live.body);
    let status = object.body.entry("status").or_insert_with(|| json!({}));
    status["conditions"] = decided;
    for condition in status["conditions"].as_array_mut().into_iter().flatten() {
        for field in ["lastUpdateTime", "lastTransitionTime"] {
            if condition[field].is_null() {
                condition[field] = json!(timestamp::format(now));
            }
        }
    }
    if is(status, "Approved") && !is(status, "Failed") && status["certificate"].is_null() {
        issue(cx.call, object, now);
    }
}

fn is(status: &Value, kind: &str) -> bool {
    let conditions = status["conditions"].as_array().into_iter().flatten();
    conditions.into_iter().any(|one| one["type"] == kind && one["status"] == "True")
}

fn issue(call: &Call, object: &mut Object, now: WallTime) {
    let Some(signer) =
        call.caller.access.signer().filter(|_| text(object, "/spec/signerName") == CLIENT)
    else {
        return;
    };
    let seconds = object.pointer("/spec/expirationSeconds").and_then(Value::as_u64);
    let life = seconds.map_or(MAX_LIFETIME, Duration::from_secs).min(MAX_LIFETIME);
    let usages = object.pointer("/spec/usages").and_then(Value::as_array).into_iter().flatten();
    let usages: Vec<&str> = usages.filter_map(Value::as_str).collect();
    let known = ["client auth", "digital signature", "key encipherment"];
    let issued = if !usages.contains(&"client auth") || usages.iter().any(|it| !known.contains(it))
    {
        Err(format!("usages must include \"client auth\", and only {known:?} are allowed").into())
    } else {
        parsed(object).and_then(|request| {
            signer.authority().grant(&request, life, now).map_err(ContextError::wrap)
        })
    };
    let status = object.body.entry("status").or_insert_with(|| json!({}));
    match issued {
        Ok(certificate) => status["certificate"] = json!(STANDARD.encode(certificate)),
        Err(reason) => {
            let now = timestamp::format(now);
            let failed = json!({
                "type": "Failed", "status": "True", "reason": "SignerValidationFailure",
                "message": reason.message(), "lastUpdateTime": now, "lastTransitionTime": now,
            });
            if let Some(conditions) = status["conditions"].as_array_mut() {
                conditions.push(failed);
            }
        }
    }
}
