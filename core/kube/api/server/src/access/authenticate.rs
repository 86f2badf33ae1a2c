//! Authentication.

use super::{Credentials, User, Validity};
use async_trait::async_trait;
use std::fmt::Debug;
use thiserror::Error;

/// Verifies credentials.
///
/// While a request lasts, such as a watch or `exec`, its credentials are verified again once a minute. It ends when they
/// are refused, or stand for another user. A panic fails that request with status 500.
#[async_trait]
pub trait Authenticator: Send + Sync + Debug + 'static {
    /// The user with these credentials; `None` if this authenticator does not handle them.
    ///
    /// # Errors
    /// The credentials are invalid, or could not be verified.
    async fn authenticate(
        &self,
        credentials: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError>;

    /// Its name in the log and in metrics; by default that of its type.
    fn extension_name(&self) -> &'static str {
        std::any::type_name::<Self>()
    }

    /// The same, and notes what the credentials depend on. Only authenticators of this crate can tell.
    #[doc(hidden)]
    async fn authenticate_with_validity(
        &self,
        credentials: &Credentials,
        validity: &mut Validity,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        validity.poll();
        self.authenticate(credentials).await
    }
}

/// A user whose credentials are valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authenticated {
    /// The user.
    pub user: User,
    /// The requested audiences for which the token is valid; empty if it has none.
    pub audiences: Vec<String>,
}

impl From<User> for Authenticated {
    fn from(user: User) -> Self {
        Self { user, audiences: Vec::new() }
    }
}

/// Why credentials are rejected.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AuthenticateError {
    /// The token is unknown.
    #[error("unknown bearer token: it may be forged, expired, or issued by another cluster")]
    UnknownToken,
    /// The token was valid and no longer is.
    #[error("invalid bearer token: {reason}")]
    Token {
        /// The reason.
        reason: String,
    },
    /// The certificate is invalid.
    #[error("invalid client certificate: {reason}")]
    Certificate {
        /// The reason.
        reason: String,
    },
    /// The certificate is that of a node that was deleted, or has not registered in time.
    #[error("the certificate has ended with its node {name:?}, which was deleted")]
    NodeDeleted {
        /// The name of the node.
        name: String,
    },
    /// An object that the verification needs cannot be read.
    #[error(transparent)]
    Objects(#[from] quorate_resources::Error),
}

impl AuthenticateError {
    /// Whether the credentials are invalid, rather than not verifiable at present.
    pub(crate) fn is_refusal(&self) -> bool {
        !matches!(self, Self::Objects(_))
    }
}

/// Treats every caller as the administrator.
#[derive(Debug)]
pub(super) struct AlwaysAdmin;

#[quorate_macros::async_impl]
impl Authenticator for AlwaysAdmin {
    async fn authenticate(
        &self,
        _: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        Ok(Some(User::admin().into()))
    }

    async fn authenticate_with_validity(
        &self,
        credentials: &Credentials,
        _: &mut Validity,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        self.authenticate(credentials).await
    }
}
