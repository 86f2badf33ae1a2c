//! The token with which a node joins a cluster: a single word for a command line.

use crate::{Fingerprint, Trust};
use quorate_types::io_context;
use std::fmt;
use std::io;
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

    /// The fingerprint of the cluster's authority.
    #[must_use]
    pub fn authority(&self) -> Fingerprint {
        self.authority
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
        let (secret, authority) =
            text.trim().split_once('.').ok_or(fail(
                "there is no dot; tokens are not chosen, but copied from a server's data directory or generated with its CA",
            ))?;
        if secret.is_empty() {
            return Err(fail("there is no secret before the dot"));
        }
        Ok(Self::new(secret, authority.parse().map_err(fail)?))
    }
}

/// The servers and the token in the environment: `QUORATE_URL`, with URLs separated by commas, and `QUORATE_TOKEN` or
/// `QUORATE_TOKEN_FILE`. `None` if none of them is set.
///
/// # Errors
/// Only one of the two is set, or the token is invalid or cannot be read.
pub fn join_from_env() -> io::Result<Option<(Vec<String>, JoinToken)>> {
    join_from(|name| std::env::var(name).ok())
}

fn join_from(
    lookup: impl Fn(&str) -> Option<String>,
) -> io::Result<Option<(Vec<String>, JoinToken)>> {
    let variable = |name| lookup(name).filter(|value| !value.trim().is_empty());
    let failed =
        |name: &str, error: &dyn fmt::Display| io::Error::other(format!("{name}: {error}"));
    let token = match (variable("QUORATE_TOKEN"), variable("QUORATE_TOKEN_FILE")) {
        (None, Some(file)) => Some(read_text(&file).map_err(|error| io_context(&file, error))?),
        (token, _) => token,
    };
    match (variable("QUORATE_URL"), token) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(failed("QUORATE_URL", &"must be set if there is a token")),
        (Some(_), None) => Err(failed("QUORATE_TOKEN", &"must be set if QUORATE_URL is")),
        (Some(urls), Some(token)) => {
            let token = token.parse().map_err(|error| failed("QUORATE_TOKEN", &error))?;
            Ok(Some((urls.split(',').map(|url| url.trim().to_owned()).collect(), token)))
        }
    }
}

fn read_text(file: &str) -> io::Result<String> {
    let bytes = std::fs::read(file)?;
    let (text, _, had_errors) = encoding_rs::UTF_8.decode(&bytes);
    if had_errors {
        let reason = "the text is not UTF-8: save the file as UTF-8";
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    Ok(text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_has_both_servers_and_a_token_or_neither() {
        let token = JoinToken::new("s3cret", Fingerprint::of(b"authority"));
        let read = |url: &str, token: &str| {
            let all = [("QUORATE_URL", url), ("QUORATE_TOKEN", token)];
            let lookup = |name: &str| Some(all.iter().find(|it| it.0 == name)?.1.to_owned());
            join_from(lookup).map_err(|error| error.to_string())
        };
        assert_eq!(read("", " "), Ok(None));
        let urls = vec!["https://a".to_owned(), "https://b".to_owned()];
        assert_eq!(read("https://a, https://b", &format!("{token}\r\n")), Ok(Some((urls, token))));
        assert!(read("https://a", "").unwrap_err().starts_with("QUORATE_TOKEN: must be set"));
        assert!(read("", "a.b").unwrap_err().starts_with("QUORATE_URL: must be set"));
        assert!(read("https://a", "a").unwrap_err().contains("no dot"));
    }

    #[test]
    fn the_file_of_a_token_may_have_a_byte_order_mark() {
        let token = JoinToken::new("s3cret", Fingerprint::of(b"authority"));
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        let read = |bytes: &[u8]| {
            std::fs::write(path, bytes).unwrap();
            let all = [("QUORATE_URL", "https://a"), ("QUORATE_TOKEN_FILE", path)];
            join_from(|name| Some(all.iter().find(|pair| pair.0 == name)?.1.to_owned()))
        };
        let marked = format!("\u{feff}{token}\r\n");
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [marked.as_bytes(), &wide] {
            assert_eq!(read(bytes).unwrap().unwrap().1, token);
        }
        let error = read(b"caf\xe9").unwrap_err().to_string();
        assert!(error.contains(path) && error.contains("not UTF-8"), "{error}");
    }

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
