//! Login by OpenID Connect: accepts the ID tokens of one provider, by the rules of kube-apiserver's `--oidc-*` flags.

mod key_set;

use super::{AuthenticateError, Authenticated, Authenticator, Credentials, User, Validity};
use key_set::KeySet;
use quorate_auth::jwt::{Algorithm, Jwt};
use quorate_macros::async_impl;
use quorate_seams::SharedClock;
use quorate_types::ContextError;
use serde_json::Value;
use std::collections::BTreeMap;

/// The provider, and how its claims become users. Each field is the kube-apiserver flag of its name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OidcOptions {
    /// The provider's URL, with `https`, exactly as in the claim `iss`.
    pub issuer_url: String,
    /// The audience that tokens must have.
    pub client_id: String,
    /// The authorities of the provider's certificate in PEM format; if empty, those of the machine.
    pub ca: Vec<u8>,
    /// The claim with the user's name; `sub` by default.
    pub username_claim: String,
    /// Put before that name; `-` for nothing. By default the issuer and `#`, unless the claim is `email`.
    pub username_prefix: String,
    /// The claim with the user's groups; none by default.
    pub groups_claim: String,
    /// Put before each group.
    pub groups_prefix: String,
    /// Claims that tokens must have, with their values.
    pub required_claims: BTreeMap<String, String>,
    /// The accepted signing methods; `RS256` by default.
    pub signing_algs: Vec<String>,
}

impl OidcOptions {
    /// The defaults for a provider and a client.
    pub fn new(issuer_url: impl Into<String>, client_id: impl Into<String>) -> Self {
        Self {
            issuer_url: issuer_url.into(),
            client_id: client_id.into(),
            ca: Vec::new(),
            username_claim: "sub".to_owned(),
            username_prefix: String::new(),
            groups_claim: String::new(),
            groups_prefix: String::new(),
            required_claims: BTreeMap::new(),
            signing_algs: vec!["RS256".to_owned()],
        }
    }

    /// The user of verified claims, or why there is none.
    fn user(&self, claims: &Value) -> Result<User, ContextError> {
        if !texts(&claims["aud"]).is_some_and(|all| all.contains(&self.client_id.as_str())) {
            return Err(format!("its audience is not {:?}", self.client_id).into());
        }
        if let Some((name, _)) =
            self.required_claims.iter().find(|(name, value)| claims[name] != **value)
        {
            return Err(format!("the claim {name} lacks its required value").into());
        }
        let (claim, is_email) = (&self.username_claim, self.username_claim == "email");
        let name = claims[claim].as_str().filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| format!("the claim {claim} is missing or no string"))?;
        if is_email && claims.get("email_verified").is_some_and(|verified| *verified != true) {
            return Err("its email is not verified".into());
        }
        let user = User::new(match self.username_prefix.as_str() {
            "" if !is_email => format!("{}#{name}", self.issuer_url),
            "-" => name.to_owned(),
            prefix => format!("{prefix}{name}"),
        });
        let claim = &self.groups_claim;
        let groups = if claim.is_empty() { Some(Vec::new()) } else { texts(&claims[claim]) };
        let groups = groups.ok_or_else(|| format!("the claim {claim} is no list of strings"))?;
        Ok(groups
            .iter()
            .map(|it| format!("{}{it}", self.groups_prefix))
            .fold(user, User::with_group))
    }
}

/// The strings of a claim that may be missing, one string, or a list.
fn texts(claim: &Value) -> Option<Vec<&str>> {
    match claim {
        Value::Null => Some(Vec::new()),
        Value::Array(items) => items.iter().map(Value::as_str).collect(),
        one => Some(vec![one.as_str()?]),
    }
}

/// Why [`OidcOptions`] cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("OIDC: {0}")]
pub struct OidcError(#[source] ContextError);

/// The authenticator of ID tokens. It first contacts the provider when a token names that as its issuer.
#[derive(Debug)]
pub struct Oidc {
    options: OidcOptions,
    keys: KeySet,
}

impl Oidc {
    /// Checks the options.
    ///
    /// # Errors
    /// The URL, the client, the authorities or a signing method is invalid.
    pub fn new(options: OidcOptions, clock: SharedClock) -> Result<Self, OidcError> {
        if options.client_id.is_empty() {
            return Err(OidcError("the client ID is empty".into()));
        }
        let methods = options.signing_algs.iter().map(|name| {
            let advice = "use RS or PS with 256, 384 or 512, ES256, ES384 or EdDSA";
            let known = name.parse::<Algorithm>().ok().filter(|_| !name.starts_with("HS"));
            known.ok_or_else(|| OidcError(format!("signing method {name:?}: {advice}").into()))
        });
        let keys = KeySet::new(&options, methods.collect::<Result<_, _>>()?, clock);
        Ok(Self { keys: keys.map_err(OidcError)?, options })
    }
}

#[async_impl]
impl Authenticator for Oidc {
    async fn authenticate(
        &self,
        credentials: &Credentials,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        self.authenticate_with_validity(credentials, &mut Validity::default()).await
    }

    async fn authenticate_with_validity(
        &self,
        credentials: &Credentials,
        validity: &mut Validity,
    ) -> Result<Option<Authenticated>, AuthenticateError> {
        let is_ours =
            |token: &&str| Jwt::claimed_issuer(token).as_ref() == Some(&self.options.issuer_url);
        let Some(token) = credentials.token.as_deref().filter(is_ours) else { return Ok(None) };
        let refused = |reason: &str| AuthenticateError::Token { reason: format!("OIDC: {reason}") };
        let claims = self.keys.verify(token).await;
        let claims = claims
            .ok_or_else(|| refused("it has expired, or no key of the provider has signed it"))?;
        let ends = claims["exp"].as_f64().ok_or_else(|| refused("the claim exp is missing"))?;
        #[allow(clippy::cast_possible_truncation, reason = "whole seconds suffice")]
        validity.ends(ends as i64);
        // The provider may withdraw its key.
        validity.poll();
        self.options
            .user(&claims)
            .map(|user| Some(user.into()))
            .map_err(|why| refused(why.message()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn claims_become_users_as_in_kubernetes() {
        let mut options = OidcOptions::new("https://login.example", "kube");
        let claims = json!({ "aud": ["other", "kube"], "sub": "7", "email": "a@example.com", "roles": "dev" });
        assert_eq!(options.user(&claims), Ok(User::new("https://login.example#7")));
        (options.username_claim, options.groups_claim) = ("email".into(), "roles".into());
        options.groups_prefix = "sso:".into();
        options.required_claims.insert("sub".into(), "7".into());
        assert_eq!(options.user(&claims), Ok(User::new("a@example.com").with_group("sso:dev")));
        for (claim, value) in [
            ("aud", json!("other")),
            ("aud", Value::Null),
            ("email", json!("")),
            ("email_verified", json!("true")),
            ("roles", json!([1])),
            ("sub", json!(7)),
        ] {
            let mut claims = claims.clone();
            claims[claim] = value;
            assert!(options.user(&claims).is_err(), "{claims}");
        }
    }
}
