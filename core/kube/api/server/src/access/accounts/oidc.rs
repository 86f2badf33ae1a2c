//! OpenID Connect discovery for the issuer of service account tokens, by which others verify them without a TokenReview.

use crate::access::Caller;
use crate::protocol::request::Head;
use crate::protocol::response::{Failure, Reply, reply};
use hyper::Method;
use hyper::header::{CACHE_CONTROL, HeaderValue};
use serde_json::json;

const CONFIGURATION: &str = "/.well-known/openid-configuration";
const KEYS: &str = "/openid/v1/jwks";

/// Whether a path is that of one of the two documents.
pub(crate) fn is_oidc_path(path: &str) -> bool {
    [CONFIGURATION, KEYS].contains(&path.trim_end_matches('/'))
}

/// Answers a request for such a path. A server that issues no tokens has neither document.
pub(crate) fn oidc_document(head: &Head, caller: &Caller) -> Result<Reply, Failure> {
    let accounts = caller.access.accounts().ok_or(Failure::NoSuchPath)?;
    let key = accounts.jwt.public_jwk().ok_or(Failure::NoSuchPath)?;
    if head.method != Method::GET {
        return Err(Failure::NoSuchVerb);
    }
    let issuer = &accounts.issuer;
    let (media_type, document) = match head.path.starts_with(KEYS) {
        true => ("application/jwk-set+json", json!({ "keys": [key] })),
        false => (
            "application/json",
            json!({
                "issuer": issuer, "jwks_uri": format!("{}{KEYS}", issuer.trim_end_matches('/')),
                "response_types_supported": ["id_token"], "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": [key["alg"]],
            }),
        ),
    };
    let mut reply = reply::bytes(media_type, document.to_string().into());
    reply.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("public, max-age=3600"));
    Ok(reply)
}
