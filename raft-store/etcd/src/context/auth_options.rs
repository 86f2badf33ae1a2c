//! How clients authenticate.

use crate::config::value;
use quorate_auth::jwt::{self, JWT_TTL, Jwt, KeyFiles};
use quorate_auth::password;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;

/// Options for authentication; whether it is enabled is part of the replicated state.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AuthOptions {
    /// The kind of tokens that are issued and accepted; it must be the same on every member.
    pub tokens: TokenKind,
    /// bcrypt cost of new passwords, from 4 to 31; 10 by default.
    pub bcrypt_cost: u32,
    /// Whether the common name of a client's certificate identifies its user if there is no token.
    pub client_names: bool,
}

impl Default for AuthOptions {
    fn default() -> Self {
        Self {
            tokens: TokenKind::Simple { ttl: quorate_auth::SIMPLE_TOKEN_TTL },
            bcrypt_cost: password::DEFAULT_COST,
            client_names: false,
        }
    }
}

/// The kind of tokens that are issued and accepted.
#[derive(Clone)]
#[non_exhaustive]
pub enum TokenKind {
    /// Random tokens that the members remember.
    Simple {
        /// Time after its last use for which a token stays valid; 300 s by default.
        ttl: Duration,
    },
    /// Signed tokens.
    Jwt(Arc<Jwt>),
}

impl fmt::Debug for TokenKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Simple { ttl } => f.debug_struct("Simple").field("ttl", ttl).finish(),
            Self::Jwt(_) => f.write_str("Jwt"),
        }
    }
}

/// Why a value of etcd's `--auth-token` is not usable.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AuthOptionsError {
    /// The kind of token is unknown.
    #[error("unknown auth-token {kind:?}: use simple, or jwt with its options")]
    Kind {
        /// The kind given.
        kind: String,
    },
    /// One of its options is unknown or not of the form `name=value`.
    #[error("unknown option {option:?} in auth-token: use sign-method, priv-key, pub-key or ttl")]
    Option {
        /// The option.
        option: String,
    },
    /// The TTL is not a valid duration.
    #[error("invalid ttl {ttl:?} in auth-token: use a duration such as 10m")]
    Ttl {
        /// The value given.
        ttl: String,
    },
    /// A file with a key cannot be read.
    #[error("cannot read the key {}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// Error from the operating system.
        source: std::io::Error,
    },
    /// The keys cannot be used.
    #[error(transparent)]
    Jwt(#[from] jwt::Error),
}

impl TokenKind {
    /// Parses the value of etcd's flag `--auth-token`: `simple`, or `jwt` with options after
    /// commas, such as `jwt,sign-method=RS256,priv-key=/etc/key.pem,ttl=10m`. Reads the key files
    /// that it names.
    ///
    /// # Errors
    /// The value or one of the key files is not usable.
    pub fn parse(flag: &str, simple_ttl: Duration) -> Result<Self, AuthOptionsError> {
        let mut parts = flag.split(',');
        match parts.next().unwrap_or_default() {
            "" | "simple" => Ok(Self::Simple { ttl: simple_ttl }),
            "jwt" => Ok(Self::Jwt(Arc::new(signed(parts)?))),
            kind => Err(AuthOptionsError::Kind { kind: kind.to_owned() }),
        }
    }
}

fn signed<'a>(options: impl Iterator<Item = &'a str>) -> Result<Jwt, AuthOptionsError> {
    let mut given = BTreeMap::new();
    for option in options {
        let unknown = || AuthOptionsError::Option { option: option.to_owned() };
        let (name, value) = option.split_once('=').ok_or_else(unknown)?;
        if !["sign-method", "priv-key", "pub-key", "ttl"].contains(&name) {
            return Err(unknown());
        }
        given.insert(name, value);
    }
    let file = |name: &str| {
        let path = given.get(name).filter(|path| !path.is_empty());
        let read = |path: &&str| {
            std::fs::read(path)
                .map_err(|source| AuthOptionsError::File { path: PathBuf::from(path), source })
        };
        path.map(read).transpose()
    };
    let (private, public) = (file("priv-key")?, file("pub-key")?);
    let method = given.get("sign-method").copied().unwrap_or_default().parse()?;
    let ttl = match given.get("ttl").copied().filter(|ttl| !ttl.is_empty()) {
        None => JWT_TTL,
        Some(ttl) => duration(ttl).ok_or_else(|| AuthOptionsError::Ttl { ttl: ttl.to_owned() })?,
    };
    let files = KeyFiles { private: private.as_deref(), public: public.as_deref() };
    Ok(Jwt::new(method, files, ttl)?)
}

/// Parses a positive duration in Go's notation.
fn duration(text: &str) -> Option<Duration> {
    value::duration(text).filter(|duration| !duration.is_zero())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_use_go_syntax() {
        for (text, seconds) in [("10m", 600), ("1h30m", 5400), ("300s", 300), ("1.5h", 5400)] {
            assert_eq!(duration(text), Some(Duration::from_secs(seconds)), "{text}");
        }
        for text in ["", "10", "m", "-1s", "1d", "1.2.3s", "0s", "99999999999999999999h"] {
            assert_eq!(duration(text), None, "{text}");
        }
    }

    #[test]
    fn the_auth_token_flag_selects_the_token_kind() {
        let ttl = Duration::from_secs(9);
        assert!(
            matches!(TokenKind::parse("simple", ttl), Ok(TokenKind::Simple { ttl: t }) if t == ttl)
        );
        let secret = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&secret, "secret").unwrap();
        let path = secret.path().display();
        let flag = format!("jwt,sign-method=HS256,priv-key={path},ttl=10m");
        assert!(matches!(TokenKind::parse(&flag, ttl), Ok(TokenKind::Jwt(_))));
        for (flag, words) in [
            ("paper".to_owned(), "unknown auth-token \"paper\""),
            ("jwt,sign-method".to_owned(), "\"sign-method\""),
            ("jwt,colour=red".to_owned(), "\"colour=red\""),
            ("jwt".to_owned(), "sign-method \"\" is not known"),
            ("jwt,sign-method=RS256".to_owned(), "RS256 needs a key"),
            (format!("jwt,sign-method=HS256,priv-key={path},ttl=soon"), "\"soon\""),
            ("jwt,sign-method=HS256,priv-key=/nowhere".to_owned(), "/nowhere"),
        ] {
            let error = TokenKind::parse(&flag, ttl).unwrap_err().to_string();
            assert!(error.contains(words), "{flag}: {error}");
        }
    }
}
