//! Authentication at registries.

use super::http::Client;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use hyper::Uri;
use hyper::header::AUTHORIZATION;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_executor::Login;
use serde::Deserialize;
use std::io;

/// Maximum size of a token server's response in bytes.
const MAX_TOKEN_BYTES: u64 = 1 << 20;
/// Everything but the unreserved characters of RFC 3986, and the two that separate the parts of a
/// scope.
const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/').remove(b':');

/// The authentication that a registry requests.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Challenge {
    /// User name and password.
    Basic,
    /// A token from a token server.
    Bearer(Realm),
}

/// The token server, with the scope of the token.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Realm {
    pub(super) url: String,
    query: Vec<(String, String)>,
}

/// Servers use one of these names, or both.
#[derive(Deserialize)]
struct TokenResponse {
    token: Option<String>,
    access_token: Option<String>,
}

/// Parses the header `WWW-Authenticate`.
pub(super) fn parse(header: &str) -> Option<Challenge> {
    let (scheme, rest) = header.trim().split_once(' ').unwrap_or((header.trim(), ""));
    if scheme.eq_ignore_ascii_case("basic") {
        return Some(Challenge::Basic);
    }
    if !scheme.eq_ignore_ascii_case("bearer") {
        return None;
    }
    let mut query = parameters(rest);
    let at = query.iter().position(|(name, _)| name == "realm")?;
    let (_, url) = query.remove(at);
    query.retain(|(name, _)| matches!(name.as_str(), "service" | "scope"));
    Some(Challenge::Bearer(Realm { url, query }))
}

/// Parses `name="value",name=value`. Quoted values may contain commas.
fn parameters(mut text: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    while let Some((name, rest)) = text.split_once('=') {
        let (value, rest) = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => rest.split_once(',').unwrap_or((rest, "")),
        };
        let name = name.trim_matches([',', ' ']).to_ascii_lowercase();
        found.push((name, value.trim().to_owned()));
        text = rest;
    }
    found
}

/// The value of the `Authorization` header for a user name and password.
pub(super) fn basic(login: &Login) -> String {
    let pair = format!("{}:{}", login.user, login.password);
    format!("Basic {}", BASE64_STANDARD.encode(pair))
}

/// Requests a token; `None` if the server denies it.
pub(super) async fn token(
    client: &Client,
    realm: &Realm,
    login: Option<&Login>,
) -> io::Result<Option<String>> {
    let query: Vec<String> =
        realm.query.iter().map(|(name, value)| format!("{name}={}", escaped(value))).collect();
    let separator = if realm.url.contains('?') { '&' } else { '?' };
    let url: Uri =
        format!("{}{separator}{}", realm.url, query.join("&")).parse().map_err(io::Error::other)?;
    let open =
        url.scheme_str() != Some("https") && !super::is_local(url.host().unwrap_or_default());
    if open && login.is_some() {
        return Err(io::Error::other("the token server has no TLS, so no password is sent to it"));
    }
    let headers = login.map(|login| (AUTHORIZATION, basic(login))).into_iter().collect();
    let answer = client.get(url, headers, MAX_TOKEN_BYTES).await?;
    match answer.status {
        200 => {}
        // The server is overloaded or out of order, which says nothing about the login.
        status @ (429 | 500..) => {
            return Err(io::Error::other(format!("the server responded with {status}")));
        }
        _ => return Ok(None),
    }
    let given: TokenResponse = serde_json::from_slice(&answer.body)?;
    Ok(given.token.or(given.access_token).map(|token| format!("Bearer {token}")))
}

/// Escapes a value for a URL's query.
fn escaped(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_yields_the_token_realm_and_scope() {
        let header = r#"Bearer realm="https://auth.example.com/token",service="r.example.com",scope="repository:a/b:pull,push",error="invalid_token""#;
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let query =
            vec![pair("service", "r.example.com"), pair("scope", "repository:a/b:pull,push")];
        let url = "https://auth.example.com/token".to_owned();
        assert_eq!(parse(header), Some(Challenge::Bearer(Realm { url, query })));
        assert_eq!(parse("Basic realm=\"Registry\""), Some(Challenge::Basic));
        assert_eq!(parse("basic"), Some(Challenge::Basic));
        assert_eq!(parse("Negotiate"), None);
        assert_eq!(parse("Bearer service=x"), None);
    }

    #[test]
    fn a_query_keeps_its_values_apart() {
        assert_eq!(
            escaped("repository:a/b:pull,push&x=1 ü"),
            "repository:a/b:pull%2Cpush%26x%3D1%20%C3%BC"
        );
    }
}
