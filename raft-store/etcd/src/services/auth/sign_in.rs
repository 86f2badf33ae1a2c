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
use tokio::sync::Semaphore;
use tonic::Status;

/// Most passwords hashed or compared at a time; others wait.
const MAX_CONCURRENT_HASHES: usize = 2;

/// Hashes and compares passwords, a few at a time.
#[derive(Debug)]
pub(crate) struct Passwords {
    turns: Arc<Semaphore>,
}

impl Default for Passwords {
    fn default() -> Self {
        Self { turns: Arc::new(Semaphore::new(MAX_CONCURRENT_HASHES)) }
    }
}

impl Passwords {
    /// Hashes a new password.
    pub(crate) async fn hash(&self, shared: &Shared, password: String) -> Result<Bytes, Status> {
        let cost = shared.options.auth.bcrypt_cost;
        let random = Arc::clone(shared.member.core().random());
        let hashed = self.work(move || password::hash(&password, cost, &*random)).await?;
        // etcd passes on the text of its bcrypt library.
        hashed.map(Bytes::from).map_err(|error| Status::unknown(error.to_string()))
    }

    /// Issues a token to a user who knows the password.
    pub(crate) async fn sign_in(
        &self,
        shared: &Shared,
        name: &str,
        password: &str,
    ) -> Result<String, Status> {
        let core = shared.member.core();
        loop {
            let auth = core.auth().await.map_err(status)?;
            self.compare(&auth, name, password).await?;
            let (user, revision) = (name.to_owned(), auth.revision());
            let token = match &shared.options.auth.tokens {
                TokenKind::Simple { .. } => {
                    let prefix = token_prefix(&**core.random());
                    core.change_auth(AuthChange::SignIn { user, revision, prefix }).await
                }
                TokenKind::Jwt(jwt) => {
                    let token = jwt.sign(&user, revision, shared.clock.wall());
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

    async fn compare(&self, auth: &AuthState, name: &str, given: &str) -> Result<(), Status> {
        if !auth.is_enabled() {
            return Err(refused(AuthError::NotEnabled));
        }
        let user = auth.user(name).ok_or_else(|| refused(AuthError::Failed))?;
        if user.no_password {
            return Err(refused(AuthError::NoPasswordUser));
        }
        let (hash, given) = (user.password.clone(), given.to_owned());
        match self.work(move || password::matches(&given, &hash)).await? {
            true => Ok(()),
            false => Err(refused(AuthError::Failed)),
        }
    }

    async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let turn = Arc::clone(&self.turns).acquire_owned().await;
        // The work goes on if the call is cancelled.
        let work = move || {
            let _turn = turn;
            work()
        };
        spawn_blocking(work).await.ok_or_else(|| Status::internal("hashing a password panicked"))
    }
}
