//! Authenticates join tokens, and ties each to one node.

use super::secret::{ID_LENGTH, JoinTokenInfo, NAMESPACE, admits, bound_to, key, object};
use super::{BOOTSTRAPPERS, NODE, TOKEN_USER, get_local};
use crate::access::{AuthenticateError, Authenticated, Authenticator, Credentials, User, Validity};
use quorate_macros::async_impl;
use quorate_resources::{Error, Metadata, Object, Objects};
use quorate_store::{RangeRequest, Txn};
use quorate_types::ContextError;
use serde_json::Map;

/// The prefix of keys that record that the shared token once had a Secret.
const SHARED: &str = "/quorate/join-tokens/";
/// The length of the shared token, which has no separate id.
const SHARED_LENGTH: usize = 32;

/// The join tokens of a cluster: Secrets of the type `bootstrap.kubernetes.io/token` in `kube-system`. A join token
/// allows its holder to request the certificate of one node, and nothing else.
#[derive(Clone, Debug)]
pub struct JoinTokens {
    objects: Objects,
}

impl JoinTokens {
    /// The tokens among these objects.
    #[must_use]
    pub fn new(objects: Objects) -> Self {
        Self { objects }
    }

    /// Creates the Secret of the shared token, which the servers keep in a file and with which any number of nodes
    /// can join. Returns `false` if the Secret was deleted, which revokes the token.
    ///
    /// # Errors
    /// The store failed.
    pub async fn share(&self, secret: &str) -> Result<bool, Error> {
        let id = secret.get(..ID_LENGTH).unwrap_or(secret);
        let noted = format!("{SHARED}{id}");
        let before = self.objects.store().range(RangeRequest::key(noted.clone())).await?;
        if !before.kvs.is_empty() {
            return Ok(get_local(&self.objects, "Secret", &key(id)).await?.is_some());
        }
        self.ensure_namespace().await?;
        let description = "for any number of nodes; the servers keep it in the file join-token";
        let token = object(id, secret, description);
        match self.objects.create(token).await {
            Err(error) if !error.is_already_exists() => return Err(error),
            _ => {}
        }
        self.objects.store().txn(Txn::put(noted, "")).await?;
        Ok(true)
    }

    async fn ensure_namespace(&self) -> Result<(), Error> {
        let namespace = Object {
            api_version: "v1".to_owned(),
            kind: "Namespace".to_owned(),
            metadata: Metadata { name: NAMESPACE.to_owned(), ..Metadata::default() },
            body: Map::new(),
        };
        match self.objects.create(namespace).await {
            Err(error) if !error.is_already_exists() => Err(error),
            _ => Ok(()),
        }
    }

    /// The node to which a user's token is tied, if any.
    pub(super) async fn node_of(&self, user: &User) -> Result<Option<String>, Error> {
        let Some(id) = user.name.strip_prefix(TOKEN_USER) else { return Ok(None) };
        let token = get_local(&self.objects, "Secret", &key(id)).await?;
        Ok(token.as_ref().and_then(JoinTokenInfo::of).and_then(|info| info.node))
    }

    /// Ties a user's token to a node. The error says why the token cannot be used.
    pub(super) async fn claim(
        &self,
        user: &User,
        node: &str,
    ) -> Result<Result<(), ContextError>, Error> {
        let Some(id) = user.name.strip_prefix(TOKEN_USER) else { return Ok(Ok(())) };
        loop {
            let token = get_local(&self.objects, "Secret", &key(id)).await?;
            let info = token.as_ref().and_then(JoinTokenInfo::of);
            let Some((token, info)) = token.zip(info) else {
                return Ok(Err(
                    format!("join token {id:?} no longer exists: create another one").into()
                ));
            };
            match info.node {
                Some(other) if other != node => {
                    let reason =
                        format!("join token {id:?} is for node {other:?}: create another one");
                    return Ok(Err(reason.into()));
                }
                Some(_) => return Ok(Ok(())),
                None => match self.objects.update(bound_to(token, node)).await {
                    // Another node may have been faster.
                    Err(error) if error.is_conflict() => {}
                    written => return written.map(|_| Ok(())),
                },
            }
        }
    }
}

/// The id and the secret part of a token; `None` if the text is not a join token.
fn parts(token: &str) -> Option<(&str, &str)> {
    let parts = match token.split_once(['-', '.']) {
        Some(parts) => parts,
        None if token.len() == SHARED_LENGTH => (token.get(..ID_LENGTH)?, token),
        None => return None,
    };
    let plain = |text: &str| text.bytes().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit());
    (parts.0.len() == ID_LENGTH && plain(parts.0) && plain(parts.1)).then_some(parts)
}

#[async_impl]
impl Authenticator for JoinTokens {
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
        let Some((id, shown)) = credentials.token.as_deref().and_then(parts) else {
            return Ok(None);
        };
        let token = get_local(&self.objects, "Secret", &key(id)).await?;
        let Some(token) = token.filter(|token| admits(token, shown)) else { return Ok(None) };
        let Some(info) = JoinTokenInfo::of(&token) else { return Ok(None) };
        if !info.holds_at(self.objects.seams().clock.wall().as_secs()) {
            let reason = "the join token has expired: create another one".to_owned();
            return Err(AuthenticateError::Token { reason });
        }
        validity.needs(&self.objects, "Secret", &key(id));
        if let Some(ends) = info.ends {
            validity.ends(ends);
        }
        let user = match shown.len() {
            SHARED_LENGTH => User::new(NODE),
            _ => User::new(format!("{TOKEN_USER}{id}")),
        };
        Ok(Some(user.with_group(BOOTSTRAPPERS).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::NewJoinToken;
    use super::*;
    use crate::access::tests::objects;
    use std::time::Duration;

    async fn user(tokens: &JoinTokens, token: &str) -> Option<String> {
        let known = tokens.authenticate(&Credentials::token(token)).await;
        known.ok().flatten().map(|known| known.user.name)
    }

    #[tokio::test]
    async fn a_join_token_expires_and_is_bound_to_its_first_node() {
        let (clock, objects) = objects();
        let tokens = JoinTokens::new(objects.clone());
        tokens.ensure_namespace().await.unwrap();
        let (secret, token) = NewJoinToken::new().make(objects.seams());
        let id = token.split_once('-').unwrap().0;
        assert_eq!(user(&tokens, &token).await, None, "there is no such Secret yet");
        objects.create(secret).await.unwrap();
        let known = user(&tokens, &token).await.unwrap();
        assert_eq!(known, format!("system:bootstrap:{id}"));
        assert_eq!(user(&tokens, &token.replace('-', ".")).await.as_ref(), Some(&known));
        assert_eq!(user(&tokens, &format!("{id}-0")).await, None);
        for (node, good) in [("a", true), ("b", false), ("a", true)] {
            let claimed = tokens.claim(&User::new(known.as_str()), node).await.unwrap();
            assert_eq!(claimed.is_ok(), good, "{node}");
        }
        clock.advance(Duration::from_secs(86_401));
        let expired = tokens.authenticate(&Credentials::token(token)).await;
        assert!(expired.unwrap_err().to_string().contains("expired"));
    }

    #[tokio::test]
    async fn the_shared_token_holds_until_its_secret_is_deleted() {
        let (_, objects) = objects();
        let tokens = JoinTokens::new(objects.clone());
        let secret = "0123456789abcdef0123456789abcdef";
        assert!(tokens.share(secret).await.unwrap() && tokens.share(secret).await.unwrap());
        assert_eq!(user(&tokens, secret).await.as_deref(), Some("system:node"));
        let kind = quorate_resources::GroupKind::new("", "Secret");
        objects.delete(&kind, &key("012345"), Default::default()).await.unwrap();
        assert_eq!(user(&tokens, secret).await, None);
        assert!(!tokens.share(secret).await.unwrap(), "it has ended for good");
    }
}
