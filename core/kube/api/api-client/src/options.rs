//! The options of a client.

use crate::server::Server;
use crate::{ClientIdentity, Trust};
use hyper::header::HeaderValue;
use std::fmt;
use thiserror::Error;

/// Why a client cannot be created.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OptionsError {
    /// No server is named.
    #[error("no server is given")]
    NoServer,
    /// A server's URL cannot be used.
    #[error("server {url:?}: {reason}")]
    Server {
        /// The URL as it was given.
        url: String,
        /// What is wrong.
        reason: &'static str,
    },
    /// The token cannot be sent.
    #[error("the bearer token has characters that are not allowed in an HTTP header")]
    Token,
    /// The trusted authority cannot be used.
    #[error("the servers' certificate authority cannot be used: {0}")]
    Trust(String),
    /// The client's own certificate cannot be used.
    #[error("the client's certificate cannot be used: {0}")]
    Identity(String),
}

/// The servers, the client's credentials, and which certificates it trusts.
#[derive(Clone)]
pub struct ClientOptions {
    pub(crate) servers: Vec<Server>,
    pub(crate) trust: Option<Trust>,
    pub(crate) token: Option<HeaderValue>,
    pub(crate) name: HeaderValue,
    pub(crate) identity: Option<ClientIdentity>,
}

/// Omits the token, which is secret.
impl fmt::Debug for ClientOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientOptions")
            .field("servers", &self.servers)
            .field("trust", &self.trust)
            .finish_non_exhaustive()
    }
}

impl ClientOptions {
    /// The servers of one cluster by their URLs, in the order in which they are tried.
    ///
    /// # Errors
    /// There is no URL, or one is invalid.
    pub fn new<S: AsRef<str>>(servers: impl IntoIterator<Item = S>) -> Result<Self, OptionsError> {
        let servers = servers.into_iter().map(|url| Server::parse(url.as_ref()));
        let servers = servers.collect::<Result<Vec<_>, _>>()?;
        if servers.is_empty() {
            return Err(OptionsError::NoServer);
        }
        let name = HeaderValue::from_static("quorate");
        Ok(Self { servers, trust: None, token: None, name, identity: None })
    }

    /// Sets which server certificates are trusted. Without it, no TLS server is.
    #[must_use]
    pub fn trust(mut self, trust: Trust) -> Self {
        self.trust = Some(trust);
        self
    }

    /// Checks that each server may get credentials: it has TLS, or is on loopback. This blocks to look up the host
    /// names of `http://` URLs.
    ///
    /// # Errors
    /// Names the first server that may not.
    pub fn check_secure(&self) -> Result<(), OptionsError> {
        self.servers.iter().try_for_each(Server::check_secure)
    }

    /// Sends a bearer token with every request.
    ///
    /// # Errors
    /// The token has characters that an HTTP header cannot carry, or a server fails [`Self::check_secure`].
    pub fn token(mut self, token: &str) -> Result<Self, OptionsError> {
        self.check_secure()?;
        let value = HeaderValue::try_from(format!("Bearer {token}"));
        let mut value = value.map_err(|_| OptionsError::Token)?;
        value.set_sensitive(true);
        self.token = Some(value);
        Ok(self)
    }

    /// Presents a certificate to TLS servers that request one. A server that accepts it ignores the token.
    #[must_use]
    pub fn identity(mut self, identity: ClientIdentity) -> Self {
        self.identity = Some(identity);
        self
    }

    /// Sets the program's name, which is also the field manager of its writes.
    #[must_use]
    pub fn name(mut self, name: &'static str) -> Self {
        self.name = HeaderValue::from_static(name);
        self
    }
}
