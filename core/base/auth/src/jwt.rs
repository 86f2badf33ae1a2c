//! Signed tokens: JSON Web Tokens with the same claims as etcd's.
//!
//! No member has to remember these tokens. A token signs the user and the revision of users and roles. The state
//! decides whether that revision is still current, so every change of users or roles invalidates all of these tokens.
//!
//! Invariants: the listener chooses the algorithm, never the token. A claim of the wrong type makes a
//! token invalid; it never counts as missing. Secrets are never printed.
//!
//! Written here because the crate jsonwebtoken has no backend for ring, and chooses among its two by features of the
//! whole program: ours would make it panic in an application that uses the other. A fuzz target compares us with it.

mod key;
mod pem;
mod verified;

use crate::Caller;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key::Key;
use quorate_seams::WallTime;
use ring::digest::{SHA256, digest};
use serde::Serialize;
use serde_json::{Map, Value, json};
use std::time::Duration;
use thiserror::Error;
use verified::Verified;

pub use key::Algorithm;

/// The default time to live of a token.
pub const JWT_TTL: Duration = Duration::from_secs(300);
/// The longest token that is accepted: all that fits into the headers of a request.
const MAX_BYTES: usize = 1 << 20;
/// How many seconds the clock of the issuer may be ahead, as in Kubernetes.
const LEEWAY: f64 = 60.0;

/// Why keys cannot be used, or a token cannot be signed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Error {
    /// The signing method is not known.
    #[error(
        "sign-method {method:?} is not known: use HS, RS or PS with 256, 384 or 512, ES256, ES384 or EdDSA"
    )]
    Method {
        /// The requested method.
        method: String,
    },
    /// The method needs a key that was not given.
    #[error("{method} needs a key: give priv-key, or pub-key to verify only")]
    MissingKey {
        /// The signing method.
        method: &'static str,
    },
    /// A key cannot be read.
    #[error("{which} is not a valid key for {method}: {reason}")]
    Key {
        /// Which of the two keys.
        which: &'static str,
        /// The signing method.
        method: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// Both keys were given, but they are not a pair.
    #[error("public and private keys don't match")]
    Mismatch,
    /// There is no private key to sign with.
    #[error("token signing attempted with verify-only key")]
    VerifyOnly,
    /// Signing failed.
    #[error("cannot sign the token")]
    Sign,
}

/// The contents of the key files: PEM, or the secret itself for the HS methods.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyFiles<'a> {
    /// The private key or secret; without it tokens can only be verified.
    pub private: Option<&'a [u8]>,
    /// The public key, or a certificate that contains it; not needed beside a private one.
    pub public: Option<&'a [u8]>,
}

/// Signs and verifies tokens.
#[derive(Debug)]
pub struct Jwt {
    algorithm: Algorithm,
    key: Key,
    ttl: Duration,
    /// The `kid` in the header of tokens.
    key_id: Option<String>,
    verified: Verified,
}

#[derive(Serialize)]
struct Header<'a> {
    alg: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    kid: Option<&'a str>,
    typ: &'static str,
}

#[derive(Serialize)]
struct Claims<'a> {
    exp: u64,
    revision: u64,
    username: &'a str,
}

impl Jwt {
    /// Signs and verifies with these keys; tokens are valid for `ttl`.
    ///
    /// # Errors
    /// The keys are missing, unreadable, of another kind, or not a pair.
    pub fn new(algorithm: Algorithm, files: KeyFiles<'_>, ttl: Duration) -> Result<Self, Error> {
        Ok(Self {
            algorithm,
            key: Key::read(algorithm, files)?,
            ttl,
            key_id: None,
            verified: Verified::default(),
        })
    }

    /// Verifies with a public JSON Web Key; `None` if that is not one for signatures with this method.
    #[must_use]
    pub fn of_jwk(algorithm: Algorithm, jwk: &Value) -> Option<Self> {
        let allows = |name: &str, value: &str| jwk.get(name).is_none_or(|it| it == value);
        let key = Key::of_jwk(algorithm, jwk)
            .filter(|_| allows("use", "sig") && allows("alg", algorithm.name()))?;
        Some(Self {
            algorithm,
            key,
            ttl: Duration::ZERO,
            key_id: None,
            verified: Verified::default(),
        })
    }

    /// The issuer that a token claims to have. Nothing is verified.
    #[must_use]
    pub fn claimed_issuer(token: &str) -> Option<String> {
        let claims = token.split('.').nth(1).filter(|_| token.len() <= MAX_BYTES)?;
        Some(object(claims)?.get("iss")?.as_str()?.to_owned())
    }

    /// The public key as a JSON Web Key, for others to verify tokens with; `None` unless the method is ES256 or ES384.
    /// Its `kid` is its thumbprint according to RFC 7638.
    #[must_use]
    pub fn public_jwk(&self) -> Option<Value> {
        let curve = match self.algorithm {
            Algorithm::Es256 => "P-256",
            Algorithm::Es384 => "P-384",
            _ => return None,
        };
        // An uncompressed point: one byte, then both coordinates.
        let point = self.key.public_bits()?.get(1..)?;
        let (x, y) = point.split_at(point.len() / 2);
        let (x, y) = (URL_SAFE_NO_PAD.encode(x), URL_SAFE_NO_PAD.encode(y));
        let members = format!(r#"{{"crv":"{curve}","kty":"EC","x":"{x}","y":"{y}"}}"#);
        let id = URL_SAFE_NO_PAD.encode(digest(&SHA256, members.as_bytes()));
        let method = self.algorithm.name();
        Some(
            json!({ "use": "sig", "kty": "EC", "kid": id, "crv": curve, "alg": method, "x": x, "y": y }),
        )
    }

    /// Names the key of [`Jwt::public_jwk`] in the header of tokens, which OpenID Connect clients look it up by.
    #[must_use]
    pub fn with_key_id(self) -> Self {
        let key_id = self.public_jwk().and_then(|key| key["kid"].as_str().map(str::to_owned));
        Self { key_id, ..self }
    }

    /// Signs a token for a user.
    ///
    /// # Errors
    /// There is no private key.
    pub fn sign(&self, user: &str, revision: u64, now: WallTime) -> Result<String, Error> {
        let exp = (now.0 + self.ttl).as_secs();
        self.sign_claims(&Claims { exp, revision, username: user })
    }

    /// Signs a token with any claims; they must serialise to a JSON object.
    ///
    /// # Errors
    /// There is no private key, or the claims cannot be written as JSON.
    pub fn sign_claims(&self, claims: &impl Serialize) -> Result<String, Error> {
        let header = Header { alg: self.algorithm.name(), kid: self.key_id.as_deref(), typ: "JWT" };
        let mut token = format!("{}.{}", encoded(&header)?, encoded(claims)?);
        let signature = self.key.sign(token.as_bytes())?;
        token.push('.');
        URL_SAFE_NO_PAD.encode_string(signature, &mut token);
        Ok(token)
    }

    /// The user of a token, if its signature is valid and it has not expired.
    #[must_use]
    pub fn verify(&self, token: &str, now: WallTime) -> Option<Caller> {
        caller(&self.verify_claims(token, now)?)
    }

    /// The claims of a token, if its signature is valid and `exp` and `nbf` allow it now. `nbf`
    /// may be up to a minute ahead. The caller must check all other claims.
    #[must_use]
    pub fn verify_claims(&self, token: &str, now: WallTime) -> Option<Map<String, Value>> {
        if token.len() > MAX_BYTES {
            return None;
        }
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let verify = || {
            // `crit` lists extensions that must be understood; this implementation has none.
            let header = object(header).filter(|header| !header.contains_key("crit"))?;
            let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
            let is_own = header.get("alg")?.as_str()? == self.algorithm.name();
            Some(is_own && self.key.verify(signed.as_bytes(), &signature))
        };
        if !self.verified.check(token, || verify() == Some(true)) {
            return None;
        }
        object(claims).filter(|claims| is_current(claims, now))
    }
}

fn is_current(claims: &Map<String, Value>, now: WallTime) -> bool {
    let now = now.0.as_secs_f64();
    let moment = |name| claims.get(name).map(|value: &Value| value.as_f64());
    let ends = moment("exp").is_none_or(|exp| exp.is_some_and(|exp| now < exp));
    let begun = moment("nbf").is_none_or(|nbf| nbf.is_some_and(|nbf| nbf <= now + LEEWAY));
    ends && begun
}

fn caller(claims: &Map<String, Value>) -> Option<Caller> {
    let user = claims.get("username")?.as_str()?;
    let revision = claims.get("revision")?.as_u64()?;
    Some(Caller::new(user, revision)).filter(|caller| !caller.is_anonymous())
}

fn encoded(part: &impl Serialize) -> Result<String, Error> {
    let json = serde_json::to_vec(part).map_err(|_| Error::Sign)?;
    Ok(URL_SAFE_NO_PAD.encode(json))
}

fn object(part: &str) -> Option<Map<String, Value>> {
    let json = URL_SAFE_NO_PAD.decode(part).ok()?;
    serde_json::from_slice(&json).ok()
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
