//! Join tokens, which are stored as Secrets.

use super::Connection;
use crate::admin::Request;
use crate::admin::error::{Error, Result};
use quorate_api_client::{Fingerprint, JoinToken, Selection};
use quorate_resources::{DeleteOptions, Object};
use quorate_server::access::{JoinTokenInfo, NewJoinToken};
use quorate_types::GroupKind;
use std::time::Duration;

/// The namespace of these Secrets.
const NAMESPACE: &str = "kube-system";

impl Connection {
    /// Creates a join token, and deletes expired ones.
    pub async fn create_join_token(&self, new: NewJoinToken) -> Result<JoinToken> {
        let authority = self.authority()?;
        let now = self.seams.clock.wall().as_secs();
        for (info, secret) in self.token_secrets().await? {
            if !info.holds_at(now) {
                self.delete_secret(&secret).await?;
            }
        }
        let (secret, text) = new.make(&self.seams);
        self.client.create(&secret).await?;
        Ok(JoinToken::new(text, authority))
    }

    /// Creates a token with which one server can join within this time.
    pub async fn create_server_token(&self, ttl: Duration) -> Result<JoinToken> {
        let authority = self.authority()?;
        Ok(JoinToken::new(self.send::<String>(Request::CreateServerToken(ttl)).await?, authority))
    }

    fn authority(&self) -> Result<Fingerprint> {
        let unknown = "nodes can only join with TLS, but the kubeconfig has no authority";
        self.authority.ok_or_else(|| Error::other(unknown))
    }

    /// Lists all join tokens.
    pub async fn join_tokens(&self) -> Result<Vec<JoinTokenInfo>> {
        Ok(self.token_secrets().await?.into_iter().map(|(info, _)| info).collect())
    }

    /// Revokes a token by its id; `false` if there is none.
    pub async fn delete_join_token(&self, id: &str) -> Result<bool> {
        let all = self.token_secrets().await?;
        let Some((_, secret)) = all.iter().find(|(info, _)| info.id == id) else {
            return Ok(false);
        };
        self.delete_secret(secret).await?;
        Ok(true)
    }

    async fn token_secrets(&self) -> Result<Vec<(JoinTokenInfo, Object)>> {
        let secrets = Selection::of(GroupKind::new("", "Secret")).namespace(NAMESPACE);
        let secrets = self.client.list(&secrets).await?.items.into_iter();
        Ok(secrets.filter_map(|secret| Some((JoinTokenInfo::of(&secret)?, secret))).collect())
    }

    /// Deletes a Secret, unless it is already gone.
    async fn delete_secret(&self, secret: &Object) -> Result<()> {
        let (kind, key) = (secret.group_kind(), secret.key());
        match self.client.delete(&kind, &key, &DeleteOptions::default()).await {
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => Ok(()),
        }
    }
}
