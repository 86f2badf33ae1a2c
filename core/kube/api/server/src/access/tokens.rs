//! Authentication by static tokens, from a file in Kubernetes' format.

use super::{AuthenticateError, Authenticated, Authenticator, Credentials, User, Validity};
use quorate_macros::async_impl;
use std::collections::HashMap;
use std::fmt;
use thiserror::Error;

/// Why a token file cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("line {line} of the token file: {reason}")]
pub struct TokenFileError {
    /// Line number, from one.
    pub line: usize,
    /// The reason.
    pub reason: &'static str,
}

/// Users by their tokens.
#[derive(Clone, Default)]
pub struct Tokens(HashMap<String, User>);

/// Tokens are secret and are not printed.
impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tokens").field(&self.0.len()).finish()
    }
}

impl Tokens {
    /// Without any user.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a user. A token can have one user only: an earlier one is replaced.
    #[must_use]
    pub fn with(mut self, token: impl Into<String>, user: User) -> Self {
        self.0.insert(token.into(), user);
        self
    }

    /// Parses comma-separated values: token, user name, uid and optionally groups, which are themselves
    /// separated by commas and in double quotes if there are several. Empty lines are ignored.
    ///
    /// # Errors
    /// A line has fewer than three values, an empty token or user, or an unterminated quote.
    pub fn parse(text: &str) -> Result<Self, TokenFileError> {
        let mut tokens = Self::new();
        for (index, line) in text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()) {
            let fault = |reason| TokenFileError { line: index + 1, reason };
            let values = values(line).ok_or_else(|| fault("unterminated quote"))?;
            let [token, name, uid, rest @ ..] = &values[..] else {
                return Err(fault("expected at least token, user name and uid"));
            };
            if token.is_empty() || name.is_empty() {
                return Err(fault("token and user name must not be empty"));
            }
            let groups = rest.first().map(String::as_str).unwrap_or_default();
            let groups = groups.split(',').map(str::trim).filter(|group| !group.is_empty());
            let groups = groups.map(str::to_owned).collect();
            let user = User { uid: uid.clone(), groups, ..User::new(name) };
            tokens = tokens.with(token, user);
        }
        Ok(tokens)
    }
}

/// The values of a line. Within quotes, a quote is written twice.
fn values(line: &str) -> Option<Vec<String>> {
    let (mut values, mut value, mut quoted) = (Vec::new(), String::new(), false);
    let mut rest = line.trim().chars().peekable();
    while let Some(c) = rest.next() {
        match c {
            '"' if quoted && rest.peek() == Some(&'"') => value.extend(rest.next()),
            '"' => quoted = !quoted,
            ',' if !quoted => values.push(std::mem::take(&mut value).trim().to_owned()),
            c => value.push(c),
        }
    }
    values.push(value.trim().to_owned());
    (!quoted).then_some(values)
}

#[async_impl]
impl Authenticator for Tokens {
    async fn authenticate(
        &self,
        credentials: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        let found = credentials.token.as_ref().and_then(|token| self.0.get(token));
        Ok(found.map(|user| user.clone().into()))
    }

    /// These tokens never end.
    async fn authenticate_with_validity(
        &self,
        credentials: &Credentials,
        _: &mut Validity,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        self.authenticate(credentials).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_file_reads_as_kubernetes_reads_it() {
        let text = "t1,alice,1\n\nt2, bob ,2,dev\nt3,\"a \"\"b\"\"\",3,\"dev, ops\",more\n";
        let tokens = Tokens::parse(text).unwrap();
        let user = |token: &str| tokens.0[token].clone();
        assert_eq!(user("t1"), User { uid: "1".into(), ..User::new("alice") });
        assert_eq!(user("t2"), User { uid: "2".into(), ..User::new("bob").with_group("dev") });
        assert_eq!(user("t3").name, "a \"b\"");
        assert_eq!(user("t3").groups, ["dev", "ops"]);
        for (text, line) in [("t1,alice", 1), ("\nt1,alice,1,\"a", 2), (",alice,1", 1), ("t,,1", 1)]
        {
            assert_eq!(Tokens::parse(text).unwrap_err().line, line, "{text}");
        }
        assert!(!format!("{tokens:?}").contains("t1"));
    }
}
