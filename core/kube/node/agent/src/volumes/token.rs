//! Service account tokens in the volumes of pods.
//!
//! A token is bound to its pod, and becomes invalid with it. It is renewed after four fifths of its
//! lifetime, and after a day at the latest, as by a kubelet. If the control plane cannot issue a
//! new token, the old one stays.

use super::budget::MAX_TOKENS;
use super::read::relative;
use super::{is_set_up, written};
use crate::base::error::BoxError;
use crate::context::NodeContext;
use quorate_kinds::k8s_openapi::ByteString;
use quorate_kinds::k8s_openapi::api::authentication::v1::{BoundObjectReference, TokenRequestSpec};
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_resources::Error;
use quorate_seams::spawn_blocking;
use quorate_types::{ErrorContext, ObjectKey};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Maximum time in seconds until a token is renewed.
const MAX_AGE_SECONDS: i64 = 24 * 60 * 60;

/// The location of a token: the name of its volume, and the path in it.
pub(super) type TokenPath = (String, PathBuf);

/// Tokens by location.
pub(super) type Tokens = BTreeMap<TokenPath, Vec<u8>>;

/// A token that a pod requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TokenRequest {
    pub(super) path: TokenPath,
    /// The audience of the token; `None` for the API itself.
    pub(super) audience: Option<String>,
    pub(super) seconds: Option<i64>,
}

/// The tokens that a pod's volumes request.
pub(super) fn requests(pod: &Pod) -> Vec<TokenRequest> {
    let volumes = pod.spec.iter().flat_map(|spec| &spec.volumes).flatten();
    let projected = volumes.filter_map(|volume| Some((&volume.name, volume.projected.as_ref()?)));
    let sources = projected.flat_map(|(volume, projected)| {
        projected.sources.iter().flatten().map(move |source| (volume, source))
    });
    sources
        .filter_map(|(volume, source)| {
            let token = source.service_account_token.as_ref()?;
            // The volume itself reports an invalid path.
            let path = relative(&token.path).ok()?;
            Some(TokenRequest {
                path: (volume.clone(), path),
                audience: token.audience.clone().filter(|audience| !audience.is_empty()),
                seconds: token.expiration_seconds,
            })
        })
        .collect()
}

/// The current tokens of a pod. Tokens that are close to their expiry are renewed.
///
/// # Errors
/// A token that the pod does not have yet cannot be issued.
pub(super) async fn renew(
    node: &NodeContext,
    pod_dir: &Path,
    pod: &Pod,
    wanted: Vec<TokenRequest>,
) -> Result<Tokens, BoxError> {
    if wanted.is_empty() {
        return Ok(Tokens::new());
    }
    if wanted.len() > MAX_TOKENS {
        return Err(
            format!("the pod's volumes have more than the limit of {MAX_TOKENS} tokens").into()
        );
    }
    let paths: Vec<TokenPath> = wanted.iter().map(|token| token.path.clone()).collect();
    let mut held = held(pod_dir.to_owned(), paths).await;
    let now = node.seams.clock.wall().as_secs();
    let mut tokens = Tokens::new();
    for wanted in wanted {
        let former = held.remove(&wanted.path);
        let token = match former {
            Some(token) if !is_due(&token, now) => token,
            former => match (issue(node, pod, &wanted).await, former) {
                (Ok(token), _) => token.into_bytes(),
                (Err(error), Some(token)) => {
                    tracing::warn!(volume = wanted.path.0, %error, "cannot renew a service account token, trying again");
                    token
                }
                (Err(error), None) => {
                    return Err(error)
                        .context(format!("volume {:?}", wanted.path.0))
                        .map_err(Into::into);
                }
            },
        };
        tokens.insert(wanted.path, token);
    }
    Ok(tokens)
}

/// The tokens that the pod already has at these locations.
async fn held(pod_dir: PathBuf, paths: Vec<TokenPath>) -> Tokens {
    let read = move || {
        let read = |path: TokenPath| {
            let token = written(&pod_dir, &path.0, &path.1)?;
            Some((path, token))
        };
        paths.into_iter().filter_map(read).collect()
    };
    spawn_blocking(read).await.unwrap_or_default()
}

/// Whether one of these tokens has to be renewed, or is missing from its volume. Blocks.
pub(super) fn any_due(pod_dir: &Path, wanted: &[TokenRequest], now: i64) -> bool {
    wanted.iter().take(MAX_TOKENS + 1).any(|token| {
        let (volume, path) = &token.path;
        is_set_up(pod_dir, volume)
            && written(pod_dir, volume, path).is_none_or(|token| is_due(&token, now))
    })
}

fn is_due(token: &[u8], now: i64) -> bool {
    let Some((issued, ends)) = life(token) else { return true };
    let fifth = ends.saturating_sub(issued) / 5;
    // A token from the future was issued by a wrong clock, or this one is so slow that it would miss the expiry.
    now < issued.saturating_sub(fifth.min(MAX_AGE_SECONDS))
        || now >= issued.saturating_add((fifth * 4).min(MAX_AGE_SECONDS))
}

/// When a token was issued and when it expires, in seconds since the Unix epoch.
pub(super) fn life(token: &[u8]) -> Option<(i64, i64)> {
    let payload = std::str::from_utf8(token).ok()?.split('.').nth(1)?;
    // Converts the URL-safe alphabet without padding to the standard one.
    let mut text = payload.replace('-', "+").replace('_', "/");
    text.extend(std::iter::repeat_n('=', (4 - text.len() % 4) % 4));
    let bytes: ByteString = serde_json::from_value(Value::String(text)).ok()?;
    let claims: Value = serde_json::from_slice(&bytes.0).ok()?;
    Some((claims.get("iat")?.as_i64()?, claims.get("exp")?.as_i64()?))
}

pub(super) async fn issue(
    node: &NodeContext,
    pod: &Pod,
    wanted: &TokenRequest,
) -> Result<String, Error> {
    let (kind, version) = ("Pod".to_owned(), "v1".to_owned());
    let bound = BoundObjectReference {
        api_version: Some(version),
        kind: Some(kind),
        name: pod.metadata.name.clone(),
        uid: pod.metadata.uid.clone(),
    };
    let request = TokenRequestSpec {
        audiences: Some(wanted.audience.iter().cloned().collect()),
        bound_object_ref: Some(bound),
        expiration_seconds: wanted.seconds,
        ..TokenRequestSpec::default()
    };
    node.objects.create_token(&account(pod), request).await
}

/// The service account of a pod.
pub(super) fn account(pod: &Pod) -> ObjectKey {
    let named = pod.spec.as_ref().and_then(|spec| spec.service_account_name.as_deref());
    let name = named.filter(|name| !name.is_empty()).unwrap_or("default");
    ObjectKey::namespaced(pod.metadata.namespace.as_deref().unwrap_or_default(), name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_token_is_kept_for_the_larger_part_of_its_life() {
        // {"iat":1000,"exp":4600} and {"iat":0,"exp":31536000}
        let hour = b"e30.eyJpYXQiOjEwMDAsImV4cCI6NDYwMH0.c2ln";
        let year = b"e30.eyJpYXQiOjAsImV4cCI6MzE1MzYwMDB9.c2ln";
        assert_eq!(life(hour), Some((1000, 4600)));
        assert!(!is_due(hour, 3879) && is_due(hour, 3880), "four fifths of an hour");
        assert!(!is_due(hour, 280) && is_due(hour, 279), "it is from the future");
        assert!(!is_due(year, MAX_AGE_SECONDS - 1) && is_due(year, MAX_AGE_SECONDS), "a day");
        assert!(is_due(b"", 0) && is_due(b"e30.e30.x", 0) && is_due(&[0xff, b'.', 0xff], 0));
    }

    #[test]
    fn tokens_are_found_in_projected_volumes() {
        let token = |fields: Value| json!({"serviceAccountToken": fields});
        let sources = json!([
            {"configMap": {"name": "settings"}},
            token(json!({"path": "vault/token", "audience": "vault", "expirationSeconds": 600})),
            token(json!({"path": "../token"})),
        ]);
        let spec = json!({
            "containers": [], "serviceAccountName": "robot",
            "volumes": [{"name": "a", "emptyDir": {}}, {"name": "t", "projected": {"sources": sources}}],
        });
        let pod = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": spec});
        let pod: Pod = serde_json::from_value(pod).unwrap();
        let vault = TokenRequest {
            path: ("t".to_owned(), "vault/token".into()),
            audience: Some("vault".to_owned()),
            seconds: Some(600),
        };
        assert_eq!(requests(&pod), [vault]);
        assert_eq!(account(&pod), ObjectKey::namespaced("shop", "robot"));
    }
}
