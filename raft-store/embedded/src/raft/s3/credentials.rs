//! Where the credentials for a request come from.

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use rusty_s3::Credentials;
use std::error::Error as StdError;
use std::sync::Arc;
use std::{fmt, io};

type Callback = dyn Fn() -> BoxFuture<'static, io::Result<S3Credentials>> + Send + Sync;

/// An access key for S3, as [`S3Options::credentials_from`](super::S3Options::credentials_from) gets it.
#[derive(Clone, PartialEq, Eq)]
pub struct S3Credentials(Credentials);

impl S3Credentials {
    /// The id of an access key, and its secret.
    #[must_use]
    pub fn new(id: impl Into<String>, secret: impl Into<String>) -> Self {
        Self(Credentials::new(id, secret))
    }

    /// Adds the token that belongs to temporary credentials.
    #[must_use]
    pub fn session_token(self, token: impl Into<String>) -> Self {
        Self(Credentials::new_with_token(self.0.key(), self.0.secret(), token))
    }
}

impl fmt::Debug for S3Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("S3Credentials").finish_non_exhaustive()
    }
}

#[derive(Clone)]
pub(super) enum Source {
    Fixed(S3Credentials),
    Callback(Arc<Callback>),
}

impl Source {
    pub(super) fn callback<F, E>(callback: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<S3Credentials, E>> + Send + 'static,
        E: Into<Box<dyn StdError + Send + Sync>> + 'static,
    {
        Self::Callback(Arc::new(move || callback().map_err(io::Error::other).boxed()))
    }

    pub(super) async fn get(&self) -> io::Result<Credentials> {
        match self {
            Self::Fixed(credentials) => Ok(credentials.0.clone()),
            Self::Callback(callback) => Ok(callback().await?.0),
        }
    }
}

/// A callback equals only its clones.
impl PartialEq for Source {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Fixed(own), Self::Fixed(other)) => own == other,
            (Self::Callback(own), Self::Callback(other)) => Arc::ptr_eq(own, other),
            _ => false,
        }
    }
}

impl Eq for Source {}
