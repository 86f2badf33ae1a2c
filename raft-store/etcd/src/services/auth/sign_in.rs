//! Hashing passwords, and exchanging passwords for tokens.

use super::refused;
use crate::TokenKind;
use crate::context::Shared;
use crate::errors::status;
use bytes::Bytes;
use quorate_auth::{AuthChange, AuthState, password, token_prefix};
use quorate_seams::spawn_blocking;
use quorate_store::{AuthError, Error};
use std::sync::Arc;
use tonic::Status;

impl Shared {
    /// Hashes a new password.
    pub(crate) async fn hash_password(&self, password: String) -> Result<Bytes, Status> {
        let cost = self.options.auth.bcrypt_cost;
        let random = Arc::clone(self.member.core().random());
        let hashed = self.run_bcrypt(move || password::hash(&password, cost, &*random)).await?;
        // etcd passes on the text of its bcrypt library.
        hashed.map(Bytes::from).map_err(|error| Status::unknown(error.to_string()))
    }

    /// Issues a token to a user who knows the password.
    pub(crate) async fn sign_in(&self, name: &str, password: &str) -> Result<String, Status> {
        let core = self.member.core();
        loop {
            let auth = core.auth().await.map_err(status)?;
            self.check_password(&auth, name, password).await?;
            let (user, revision) = (name.to_owned(), auth.revision());
            let token = match &self.options.auth.tokens {
                TokenKind::Simple { .. } => {
                    let prefix = token_prefix(&**core.random());
                    core.change_auth(AuthChange::SignIn { user, revision, prefix }).await
                }
                TokenKind::Jwt(jwt) => {
                    let token = jwt.sign(&user, revision, self.clock.wall());
                    return token.map_err(|error| Status::unknown(format!("auth: {error}")));
                }
            };
            match token {
                // Users or roles, perhaps the password, have changed since the password was
                // compared: try again.
                Err(Error::Auth(AuthError::OldRevision)) => {}
                token => return token.map_err(status),
            }
        }
    }

    async fn check_password(
        &self,
        auth: &AuthState,
        name: &str,
        given: &str,
    ) -> Result<(), Status> {
        if !auth.is_enabled() {
            return Err(refused(AuthError::NotEnabled));
        }
        let user = auth.user(name).ok_or_else(|| refused(AuthError::Failed))?;
        if user.no_password {
            return Err(refused(AuthError::NoPasswordUser));
        }
        let (hash, given) = (user.password.clone(), given.to_owned());
        match self.run_bcrypt(move || password::matches(&given, &hash)).await? {
            true => Ok(()),
            false => Err(refused(AuthError::Failed)),
        }
    }

    async fn run_bcrypt<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let turn = Arc::clone(&self.hashes).acquire_owned().await;
        // The work goes on if the call is cancelled.
        let work = move || {
            let _turn = turn;
            work()
        };
        spawn_blocking(work).await.ok_or_else(|| Status::internal("hashing a password panicked"))
    }
}
