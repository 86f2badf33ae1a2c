//! Secrets of type `kubernetes.io/service-account-token`: they contain a token that is valid as long as the Secret
//! exists, for programs outside of the cluster, which have no way to renew one.

use super::{AccountTokens, TokenError, account_kind, reference, text};
use crate::access::User;
use quorate_kinds::ByteString;
use quorate_resources::{Error, Object, ObjectKey, Uid};
use serde_json::{Map, Value, json};

const TYPE: &str = "kubernetes.io/service-account-token";
const NAME: &str = "kubernetes.io/service-account.name";
const UID: &str = "kubernetes.io/service-account.uid";

/// Whether the claims are those of a token without an expiration: it is bound to the Secret that contains it.
pub(super) fn is_kept(claims: &Map<String, Value>) -> bool {
    claims.get("kubernetes.io").and_then(|own| own.get("secret")).is_some_and(Value::is_object)
}

/// Whether a Secret contains this token. Removing the token from it revokes that, and has another one issued.
pub(super) fn contains(secret: &Object, token: &str) -> bool {
    secret.pointer("/data/token") == Some(&json!(ByteString(token.as_bytes().to_vec())))
}

impl AccountTokens {
    /// Whether a Secret should contain a service account token and does not have one yet.
    #[must_use]
    pub fn is_awaited(secret: &Object) -> bool {
        secret.kind == "Secret"
            && secret.body.get("type").is_some_and(|kind| kind == TYPE)
            && secret.pointer("/data/token").is_none()
            && !secret.metadata.is_deleting()
    }

    /// Adds the token of the account that the Secret's annotation names, with the certificate of the API's authority.
    /// Does nothing as long as there is no such account.
    ///
    /// # Errors
    /// The token cannot be signed, or the store failed.
    pub async fn fill(&self, secret: &Object, authority: &str) -> Result<(), TokenError> {
        let namespace = secret.metadata.namespace.clone().unwrap_or_default();
        let Some(name) = secret.metadata.annotations.get(NAME) else { return Ok(()) };
        let key = ObjectKey::namespaced(namespace.as_str(), name.as_str());
        let account = match self.objects.get(&account_kind(), &key).await {
            Err(Error::NotFound { .. }) => return Ok(()),
            found => found?,
        };
        let uid = text(&json!(account.metadata.uid));
        let wanted = secret.metadata.annotations.get(UID);
        if wanted.is_some_and(|wanted| !wanted.is_empty() && *wanted != uid) {
            return Ok(());
        }
        let seams = self.objects.seams();
        let now = seams.clock.wall().as_secs();
        let token = self.jwt.sign_claims(&json!({
            "aud": self.audiences, "iat": now, "nbf": now, "iss": self.issuer,
            "jti": Uid::from_random(seams.random.next_u128()),
            "kubernetes.io": {
                "namespace": namespace, "serviceaccount": reference(&account), "secret": reference(secret),
            },
            "sub": User::service_account(&namespace, name).name,
        }))?;
        let mut filled = secret.clone();
        filled.metadata.annotations.insert(UID.to_owned(), uid);
        let data = filled.body.entry("data").or_insert_with(|| json!({}));
        for (key, value) in
            [("token", token.as_str()), ("ca.crt", authority), ("namespace", namespace.as_str())]
        {
            data[key] = json!(ByteString(value.as_bytes().to_vec()));
        }
        match self.objects.update(filled).await {
            // Another server was faster, or the Secret has changed: the next attempt sees that.
            Err(Error::Conflict { .. } | Error::NotFound { .. }) => Ok(()),
            written => written.map(drop).map_err(TokenError::from),
        }
    }
}
