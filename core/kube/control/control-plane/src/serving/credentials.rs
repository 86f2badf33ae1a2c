//! The authority and the tokens of a cluster, generated before it exists.

use crate::serving::keys::{StoredKeys, new_secret};
use crate::serving::{Cause, Storage};
use quorate_api_client::{Fingerprint, JoinToken};
use quorate_seams::Seams;
use quorate_server::pki::Authority;
use quorate_server::{ServerTls, TlsError};
use serde::Deserialize;
use serde_json::json;
use std::fmt;
use std::path::Path;

const FORMAT: u32 = 1;
/// The start of the secret of a server's token, by which it differs from that of a node.
const SERVER_TOKEN_PREFIX: &str = "server-";
/// The number of hexadecimal digits in a secret.
const SECRET_LENGTH: usize = 32;

/// The CA of a cluster that does not exist yet, and the tokens with which nodes and servers will join it. Whoever has
/// them can act as the cluster's administrator.
///
/// ```
/// # use quorate_control_plane::serving::ClusterCredentials;
/// let generated = ClusterCredentials::generate()?;
/// let read = ClusterCredentials::from_json(&generated.to_json())?;
/// assert_eq!(read.join_token(), generated.join_token());
/// # Ok::<(), quorate_control_plane::serving::Cause>(())
/// ```
#[derive(Clone)]
pub struct ClusterCredentials {
    fields: Fields,
    fingerprint: Fingerprint,
}

/// The content of the file: certificate and key in PEM format, and the random parts of the tokens.
#[derive(Clone, Deserialize)]
struct Fields {
    format: u32,
    authority: String,
    authority_key: String,
    node_secret: String,
    server_secret: String,
}

/// Leaves out the key and the secrets.
impl fmt::Debug for ClusterCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("ClusterCredentials");
        shown.field("fingerprint", &self.fingerprint).finish_non_exhaustive()
    }
}

impl ClusterCredentials {
    /// Generates a CA, valid for ten years, and both tokens.
    ///
    /// # Errors
    /// The key or the certificate cannot be made, or the program has no TLS provider.
    pub fn generate() -> Result<Self, Cause> {
        let seams = Seams::system();
        let authority = Authority::create("quorate", seams.clock.wall())?;
        Self::checked(Fields {
            format: FORMAT,
            authority: authority.certificate().to_owned(),
            authority_key: authority.key(),
            node_secret: new_secret(&seams),
            server_secret: new_secret(&seams),
        })
    }

    /// Reads what [`Self::to_json`] has written, also with other line endings.
    ///
    /// # Errors
    /// The text is something else, or is damaged. The error contains none of it.
    pub fn from_json(text: &str) -> Result<Self, Cause> {
        let fields = serde_json::from_str::<Fields>(text);
        // The parser's own message may quote a secret.
        let invalid = |error: serde_json::Error| {
            format!("not the credentials of a cluster, or damaged in line {}", error.line())
        };
        Self::checked(fields.map_err(invalid)?)
    }

    /// A cluster keeps what it is founded with, so damage has to show before that.
    fn checked(fields: Fields) -> Result<Self, Cause> {
        let Fields { format, authority, authority_key, node_secret, server_secret } = &fields;
        if *format != FORMAT {
            return Err(format!("format {format} is unknown: use a later release").into());
        }
        let is_secret = |text: &str| {
            let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            text.len() == SECRET_LENGTH && text.bytes().all(is_digit)
        };
        if !is_secret(node_secret) || !is_secret(server_secret) {
            return Err("a secret is damaged: secrets are generated, not chosen".into());
        }
        Authority::from_pem(authority, authority_key)?;
        ServerTls::new(authority.as_bytes(), authority_key.as_bytes(), None).map_err(|error| {
            match error {
                TlsError::Provider(_) => Cause::from(error),
                _ => "the key does not belong to the certificate of the CA".into(),
            }
        })?;
        let fingerprint = Fingerprint::of_pem(authority).ok_or("cannot read the CA")?;
        Ok(Self { fields, fingerprint })
    }

    /// The text of a file, which contains the private key.
    #[must_use]
    pub fn to_json(&self) -> String {
        let Fields { format, authority, authority_key, node_secret, server_secret } = &self.fields;
        let value = json!({
            "format": format,
            "authority": authority,
            "authority_key": authority_key,
            "node_secret": node_secret,
            "server_secret": server_secret,
        });
        format!("{value:#}\n")
    }

    /// The token with which any number of nodes can join, until it is revoked.
    #[must_use]
    pub fn join_token(&self) -> JoinToken {
        JoinToken::new(self.fields.node_secret.as_str(), self.fingerprint)
    }

    /// The token with which any number of servers can join, until it is revoked.
    #[must_use]
    pub fn server_token(&self) -> JoinToken {
        let secret = format!("{SERVER_TOKEN_PREFIX}{}", self.fields.server_secret);
        JoinToken::new(secret, self.fingerprint)
    }

    /// Gives the CA and the token of nodes to a cluster that has no keys, in its store or in the data directory.
    #[doc(hidden)]
    pub async fn install(&self, storage: &Storage, dir: Option<&Path>) -> Result<(), Cause> {
        let reserve = storage.reserve.objects(&storage.objects).await;
        let Fields { authority, authority_key, node_secret, .. } = &self.fields;
        StoredKeys::preset(&reserve, dir, authority, authority_key, node_secret).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    fn generated() -> Value {
        serde_json::from_str(&ClusterCredentials::generate().unwrap().to_json()).unwrap()
    }

    #[test]
    fn damaged_credentials_are_refused_and_not_quoted() {
        for (field, value, reason) in [
            ("format", json!(2), "format 2 is unknown"),
            ("format", json!("hunter2"), "damaged in line 1"),
            ("node_secret", json!("hunter2"), "not chosen"),
            ("server_secret", json!("hunter2"), "not chosen"),
            ("authority", json!("hunter2"), "certificate of the authority"),
            ("authority_key", generated()["authority_key"].clone(), "does not belong"),
        ] {
            let mut damaged = generated();
            damaged[field] = value;
            let error = ClusterCredentials::from_json(&damaged.to_string()).unwrap_err();
            let error = error.to_string();
            assert!(error.contains(reason) && !error.contains("hunter2"), "{field}: {error}");
        }
    }
}
