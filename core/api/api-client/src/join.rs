//! The token with which a node joins a cluster: a single word for a command line.

use crate::{Fingerprint, Trust};
use std::fmt;
use std::str::FromStr;
use thiserror::Error;

/// A secret by which a cluster recognizes its nodes, and the fingerprint of the authority by which
/// nodes recognize the cluster: `<secret>.<fingerprint>`.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    secret: String,
    authority: Fingerprint,
}

/// Why a text is not a join token.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("invalid join token, expected <secret>.<fingerprint>: {reason}")]
pub struct JoinTokenError {
    reason: &'static str,
}

/// Omits the secret.
impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinToken").field("authority", &self.authority).finish_non_exhaustive()
    }
}

impl JoinToken {
    /// A token from a secret without a dot, and the fingerprint of the cluster's authority.
    #[must_use]
    pub fn new(secret: impl Into<String>, authority: Fingerprint) -> Self {
        Self { secret: secret.into(), authority }
    }

    /// The secret, which is sent as a bearer token.
    #[must_use]
    pub fn secret(&self) -> &str {
        &self.secret
    }

    /// Trusts the servers of the cluster, and no others.
    #[must_use]
    pub fn trust(&self) -> Trust {
        Trust::Certificate(self.authority)
    }
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.secret, self.authority)
    }
}

impl FromStr for JoinToken {
    type Err = JoinTokenError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fail = |reason| JoinTokenError { reason };
        let (secret, authority) = text.trim().split_once('.').ok_or(fail("there is no dot"))?;
        if secret.is_empty() {
            return Err(fail("there is no secret before the dot"));
        }
        Ok(Self::new(secret, authority.parse().map_err(fail)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_reads_as_it_is_written_and_its_secret_is_not_shown() {
        let token = JoinToken::new("s3cret", Fingerprint::of(b"authority"));
        assert_eq!(token.to_string().parse(), Ok(token.clone()));
        assert!(!format!("{token:?}").contains("s3cret"));
        for (text, told) in [("s3cret", "no dot"), (".ab", "no secret"), ("a.b", "64")] {
            let error = text.parse::<JoinToken>().unwrap_err().to_string();
            assert!(error.contains(told), "{error}");
        }
    }
}
