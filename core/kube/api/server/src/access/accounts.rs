//! Service account tokens: signed JWTs that expire and can be bound to an object.
//!
//! The claims are those of Kubernetes: `sub` is the account's user name, and `kubernetes.io` holds the uids
//! of the account and of the object that the token is bound to. A token is valid only while both exist, and one that is
//! bound to a pod not after the node of that pod was deleted.

mod oidc;
mod secrets;

pub(crate) use oidc::{is_oidc_path, oidc_document};

use super::node::is_deleted;
use super::{AuthenticateError, Authenticated, Authenticator, Credentials, User, Validity};
use quorate_auth::jwt::{Algorithm, Error as JwtError, Jwt, KeyFiles};
use quorate_macros::async_impl;
use quorate_resources::{
    Error, Excerpt, GroupKind, Object, ObjectKey, Objects, Uid, decode_unmanaged, timestamp,
};
use serde_json::{Map, Value, json};
use std::time::Duration;
use thiserror::Error as ThisError;

/// Shortest lifetime of a token, as in Kubernetes.
const MIN_SECONDS: i64 = 600;
/// Longest lifetime of a token, as in Kubernetes.
const MAX_SECONDS: i64 = 1 << 32;
/// Default lifetime of a token.
const SECONDS: i64 = 3600;
/// How long a token outlasts the time at which one of its objects should have been deleted, as in Kubernetes. Finalizers
/// can keep the object for ever.
const DELETION_LEEWAY: i64 = 60;
/// Prefix of the keys in a user's `extra` that describe its token.
const EXTRA: &str = "authentication.kubernetes.io/";
/// What each request needs of the pod or Secret to which its token is bound.
const BOUND_FIELDS: Excerpt = Excerpt::Fields(&[
    ("data", Excerpt::Whole),
    ("spec", Excerpt::Fields(&[("nodeName", Excerpt::Whole)])),
]);

/// Why a token cannot be issued.
#[derive(Debug, ThisError)]
#[non_exhaustive]
pub enum TokenError {
    /// The lifetime is too short or too long.
    #[error("must be between {} and {} seconds, is {seconds}", MIN_SECONDS, MAX_SECONDS)]
    Life {
        /// The requested lifetime.
        seconds: i64,
    },
    /// The token cannot be bound to this object.
    #[error("{reason}")]
    Bound {
        /// The reason.
        reason: String,
    },
    /// The uid in the request is not that of the existing account or object.
    #[error(
        "the UID in the bound object reference ({given}) does not match the UID in record ({uid})"
    )]
    Uid {
        /// The uid in the request.
        given: String,
        /// The existing uid.
        uid: String,
    },
    /// Signing failed.
    #[error(transparent)]
    Sign(#[from] JwtError),
    /// The account or the object cannot be read.
    #[error(transparent)]
    Objects(#[from] Error),
}

/// The object that a token is bound to. The token is valid only while the object exists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BoundObject {
    /// `Pod`, `Secret` or `Node`.
    pub kind: String,
    /// Its name, in the account's namespace.
    pub name: String,
    /// Its uid; empty to use the existing object with this name.
    pub uid: String,
}

/// A token and its expiration time in seconds since the Unix epoch.
#[derive(Clone)]
pub(crate) struct Issued {
    pub(crate) token: String,
    pub(crate) ends: i64,
    pub(crate) seconds: i64,
    pub(crate) audiences: Vec<String>,
}

/// Issues and verifies service account tokens.
#[derive(Debug)]
pub struct AccountTokens {
    objects: Objects,
    jwt: Jwt,
    issuer: String,
    audiences: Vec<String>,
}

impl AccountTokens {
    /// Tokens for the service accounts among these objects, signed with a P-256 key in PEM format. The
    /// issuer is usually a URL; it is also the default audience.
    ///
    /// # Errors
    /// The key cannot be read, or is not a P-256 key.
    pub fn new(objects: Objects, key: &[u8], issuer: impl Into<String>) -> Result<Self, JwtError> {
        let files = KeyFiles { private: Some(key), public: None };
        let jwt = Jwt::new(Algorithm::Es256, files, Duration::ZERO)?.with_key_id();
        let issuer = issuer.into();
        Ok(Self { objects, jwt, audiences: vec![issuer.clone()], issuer })
    }

    /// The default audience.
    pub(crate) fn audiences(&self) -> &[String] {
        &self.audiences
    }

    /// Issues a token for an account and some audiences; without any, it is valid for this API.
    pub(crate) async fn issue(
        &self,
        account: &ObjectKey,
        audiences: &[String],
        seconds: Option<i64>,
        bound: Option<&BoundObject>,
    ) -> Result<Issued, TokenError> {
        let seconds = seconds.unwrap_or(SECONDS);
        if !(MIN_SECONDS..=MAX_SECONDS).contains(&seconds) {
            return Err(TokenError::Life { seconds });
        }
        let object = self.objects.get(&account_kind(), account).await?;
        let namespace = account.namespace.clone().unwrap_or_default();
        let mut own = Map::new();
        own.insert("namespace".to_owned(), json!(namespace));
        own.insert("serviceaccount".to_owned(), reference(&object));
        if let Some(bound) = bound {
            let found = self.bound(account, bound).await?;
            own.insert(bound.kind.to_lowercase(), reference(&found));
        }
        let audiences = if audiences.is_empty() { &self.audiences[..] } else { audiences };
        let seams = self.objects.seams();
        let now = seams.clock.wall().as_secs();
        let ends = now + seconds;
        let token = self.jwt.sign_claims(&json!({
            "aud": audiences, "exp": ends, "iat": now, "nbf": now, "iss": self.issuer,
            "jti": Uid::from_random(seams.random.next_u128()),
            "kubernetes.io": own,
            "sub": User::service_account(&namespace, &account.name).name,
        }))?;
        Ok(Issued { token, ends, seconds, audiences: audiences.to_vec() })
    }

    /// Checks that a token can be bound to an object, and completes its uid.
    async fn bound(&self, account: &ObjectKey, bound: &BoundObject) -> Result<Object, TokenError> {
        let kind = bound_kind(&bound.kind).ok_or_else(|| TokenError::Bound {
            reason: format!("cannot bind token to a {:?}: only to Pod, Secret or Node", bound.kind),
        })?;
        let found = self.objects.get(&kind, &key(&kind, account, &bound.name)).await?;
        let uid = text(&json!(found.metadata.uid));
        if !bound.uid.is_empty() && bound.uid != uid {
            return Err(TokenError::Uid { given: bound.uid.clone(), uid });
        }
        if kind.kind == "Pod" {
            let user = found.pointer("/spec/serviceAccountName").map(text);
            if user.as_deref().filter(|name| !name.is_empty()).unwrap_or("default") != account.name
            {
                let reason = format!(
                    "cannot bind token for serviceaccount {:?} to pod running with different \
                     serviceaccount name",
                    account.name
                );
                return Err(TokenError::Bound { reason });
            }
        }
        Ok(found)
    }

    /// The user of a token whose signature is valid.
    async fn known(
        &self,
        claims: &Map<String, Value>,
        credentials: &Credentials,
        validity: &mut Validity,
    ) -> Result<Authenticated, AuthenticateError> {
        let wanted = &credentials.audiences[..];
        let refused = |reason: &str| AuthenticateError::Token { reason: reason.to_owned() };
        let wanted = if wanted.is_empty() { &self.audiences[..] } else { wanted };
        let audiences: Vec<String> = texts(claims.get("aud"));
        let audiences: Vec<String> =
            audiences.into_iter().filter(|audience| wanted.contains(audience)).collect();
        if audiences.is_empty() {
            return Err(refused("it was issued for another audience"));
        }
        let malformed = || refused("a required claim is missing");
        let own = claims.get("kubernetes.io").and_then(Value::as_object).ok_or_else(malformed)?;
        let namespace = own.get("namespace").map(text).ok_or_else(malformed)?;
        let account = own.get("serviceaccount").ok_or_else(malformed)?;
        let place = ObjectKey::namespaced(namespace.as_str(), text(&account["name"]).as_str());
        let mut user = User::service_account(&namespace, &place.name);
        if claims.get("sub").map(text).as_deref() != Some(user.name.as_str()) {
            return Err(refused("its subject does not match its service account"));
        }
        user.uid = text(&account["uid"]);
        self.same(&account_kind(), &place, &user.uid, validity).await?;
        for (field, bound) in own {
            if let Some(kind) = bound_kind_of_field(field) {
                let place = key(&kind, &place, &text(&bound["name"]));
                let found = self.same(&kind, &place, &text(&bound["uid"]), validity).await?;
                let token = credentials.token.as_deref().unwrap_or_default();
                if !claims.contains_key("exp") && !secrets::contains(&found, token) {
                    return Err(refused("its Secret no longer contains it"));
                }
                if let Some(node) = found.pointer("/spec/nodeName").and_then(Value::as_str)
                    && is_deleted(&self.objects, node, validity).await?
                {
                    return Err(refused("the node of its pod was deleted"));
                }
                self.add_node_of(&found, &mut user).await?;
                user.extra.insert(format!("{EXTRA}{field}-name"), vec![place.name]);
                user.extra.insert(format!("{EXTRA}{field}-uid"), vec![text(&bound["uid"])]);
            }
        }
        if let Some(id) = claims.get("jti") {
            user.extra.insert(format!("{EXTRA}credential-id"), vec![format!("JTI={}", text(id))]);
        }
        Ok(Authenticated { user, audiences })
    }

    /// Names the node of a pod. Tokens have no claim for it.
    async fn add_node_of(&self, pod: &Object, user: &mut User) -> Result<(), Error> {
        let Some(name) = pod.pointer("/spec/nodeName").and_then(Value::as_str) else {
            return Ok(());
        };
        user.extra.insert(format!("{EXTRA}node-name"), vec![name.to_owned()]);
        let node = match self
            .objects
            .get_stored(&GroupKind::new("", "Node"), &ObjectKey::cluster(name))
            .await
        {
            Err(Error::NotFound { .. }) => return Ok(()),
            found => decode_unmanaged(&found?, Excerpt::Nothing)?,
        };
        user.extra.insert(format!("{EXTRA}node-uid"), vec![text(&json!(node.metadata.uid))]);
        Ok(())
    }

    /// Rejects a token whose object was deleted, or replaced by another one with the same name.
    async fn same(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        uid: &str,
        validity: &mut Validity,
    ) -> Result<Object, AuthenticateError> {
        validity.needs(&self.objects, &kind.kind, key);
        let gone = || AuthenticateError::Token { reason: format!("{kind} {key} no longer exists") };
        let found = match self.objects.get_stored(kind, key).await {
            Err(Error::NotFound { .. }) => return Err(gone()),
            found => decode_unmanaged(&found?, BOUND_FIELDS)?,
        };
        if uid.is_empty() || found.metadata.uid.as_ref().map(Uid::as_str) != Some(uid) {
            return Err(gone());
        }
        if let Some(due) = found.metadata.deletion_timestamp.as_deref().and_then(timestamp::parse) {
            let ends = due.saturating_add(DELETION_LEEWAY);
            if self.objects.seams().clock.wall().as_secs() >= ends {
                return Err(gone());
            }
            validity.ends(ends);
        }
        Ok(found)
    }
}

#[async_impl]
impl Authenticator for AccountTokens {
    async fn authenticate(
        &self,
        credentials: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        self.authenticate_with_validity(credentials, &mut Validity::default()).await
    }

    async fn authenticate_with_validity(
        &self,
        credentials: &Credentials,
        validity: &mut Validity,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        let now = self.objects.seams().clock.wall();
        let token = credentials.token.as_deref();
        let claims = token.and_then(|token| self.jwt.verify_claims(token, now));
        let Some(claims) = claims else { return Ok(None) };
        if claims.get("iss").map(text).as_deref() != Some(self.issuer.as_str())
            || !(claims.contains_key("exp") || secrets::is_kept(&claims))
        {
            return Ok(None);
        }
        if let Some(ends) = claims.get("exp").and_then(Value::as_i64) {
            validity.ends(ends);
        }
        self.known(&claims, credentials, validity).await.map(Some)
    }
}

fn account_kind() -> GroupKind {
    GroupKind::new("", "ServiceAccount")
}

/// The kinds that tokens can be bound to.
fn bound_kind(kind: &str) -> Option<GroupKind> {
    matches!(kind, "Pod" | "Secret" | "Node").then(|| GroupKind::new("", kind))
}

fn bound_kind_of_field(field: &str) -> Option<GroupKind> {
    let kind = ["Pod", "Secret", "Node"].into_iter().find(|kind| kind.eq_ignore_ascii_case(field));
    kind.and_then(bound_kind)
}

fn key(kind: &GroupKind, account: &ObjectKey, name: &str) -> ObjectKey {
    let namespace = account.namespace.clone().filter(|_| kind.kind != "Node");
    ObjectKey { namespace, name: name.to_owned() }
}

fn reference(object: &Object) -> Value {
    json!({ "name": object.metadata.name, "uid": object.metadata.uid })
}

/// A text; empty for other values.
fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// A text, or all texts of a list.
fn texts(value: Option<&Value>) -> Vec<String> {
    match value {
        Some(Value::Array(items)) => items.iter().map(text).collect(),
        Some(value) => vec![text(value)],
        None => Vec::new(),
    }
}

/// The node of the pod to which the token of a service account is bound.
pub(super) fn associated_node(user: &User) -> Option<&str> {
    user.as_service_account()?;
    match user.extra.get(&format!("{EXTRA}node-name"))?.as_slice() {
        [node] => Some(node.as_str()),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
