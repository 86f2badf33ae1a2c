//! A fuzz target that compares our verdict on a token with that of the crate jsonwebtoken.

use super::tests::{cases, signer};
use super::{Jwt, URL_SAFE_NO_PAD, WallTime};
use base64::Engine;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{DecodingKey, Validation};
use quorate_test_support::fuzz::feed;
use serde_json::Value;
use std::cell::Cell;
use std::time::Duration;

/// Both verifiers, with one method and key.
struct Verifiers {
    ours: Jwt,
    key: DecodingKey,
    validation: Validation,
}

impl Verifiers {
    fn new(method: &str, private: &str) -> Self {
        let ours = signer(method, private.as_bytes(), None);
        let key = match (&method[..2], ours.key.public_bits()) {
            (_, None) => DecodingKey::from_secret(private.as_bytes()).unwrap(),
            ("ES", Some(public)) => DecodingKey::from_ec_der(public),
            ("Ed", Some(public)) => DecodingKey::from_ed_der(public),
            (_, Some(public)) => DecodingKey::from_rsa_der(public),
        };
        let mut validation = Validation::new(method.parse().unwrap());
        validation.required_spec_claims.clear();
        validation.validate_aud = false;
        validation.validate_nbf = true;
        Self { ours, key, validation }
    }

    /// Signs any bytes, so that mutations get past the signature.
    fn sign(&self, header: &[u8], claims: &[u8]) -> String {
        let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
        let signature = self.ours.key.sign(signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    /// Returns whether both accept the token.
    fn compare(&self, token: &str) -> bool {
        let now = WallTime(Duration::from_secs(jsonwebtoken::get_current_timestamp()));
        let ours = self.ours.verify_claims(token, now).map(Value::Object);
        match (ours, jsonwebtoken::decode::<Value>(token, &self.key, &self.validation)) {
            (Some(ours), Ok(theirs)) => {
                assert_eq!(ours, theirs.claims);
                return true;
            }
            // The peer also checks the types of fields that we do not read, and refuses negative times.
            (Some(_), Err(error)) => assert!(
                matches!(error.kind(), ErrorKind::Json(_) | ErrorKind::InvalidClaimFormat(_)),
                "only the peer says {error}"
            ),
            (None, Ok(theirs)) => {
                assert!(
                    theirs.header.crit.is_some() || is_malformed(&theirs.claims),
                    "only we refuse"
                );
            }
            (None, Err(_)) => {}
        }
        false
    }
}

/// The peer takes some of these for claims without times.
fn is_malformed(claims: &Value) -> bool {
    let mut times = ["exp", "nbf"].into_iter().filter_map(|name| claims.get(name));
    !claims.is_object() || times.any(|time| !time.is_number())
}

/// The first three bytes choose the method, a byte of the token and the bits to flip in it. A line
/// with the header follows, then the claims.
#[test]
fn tokens_are_judged_as_jsonwebtoken_judges_them() {
    let all: Vec<_> = cases().iter().map(|(method, key, _)| Verifiers::new(method, key)).collect();
    let accepted = Cell::new(0);
    let words =
        ["\"exp\":", "\"nbf\":", "\"alg\":\"none\",", "\"crit\":[\"x\"],", "null", "1e3", "HS256"];
    feed("jwt", 1000, &words, |input| {
        let Some((&[method, position, bits], text)) = input.split_first_chunk() else { return };
        let Some(end) = text.iter().position(|byte| *byte == b'\n') else { return };
        let verifiers = &all[usize::from(method) % all.len()];
        let token = verifiers.sign(&text[..end], &text[end + 1..]);
        accepted.update(|count| count + u64::from(verifiers.compare(&token)));

        let mut damaged = token.into_bytes();
        let position = damaged.len() - 1 - usize::from(position) % damaged.len();
        damaged[position] ^= bits;
        verifiers.compare(&String::from_utf8_lossy(&damaged));
    });
    assert!(accepted.get() >= 3, "the corpus has valid tokens");
}
