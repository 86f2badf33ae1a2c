//! The certificate authority of the API for pods, and the key that signs tokens of service accounts. They are in the
//! store, outside the part that the API can read, and so are the same in all processes.
//!
//! A cluster that begins with TLS has one authority for all ports. Any other keeps a second one for pods, because a
//! running program does not read its CA certificate again.

use crate::serving::keys::Keys;
use crate::serving::stored::{malformed, read_or_make, renew_authority};
use quorate_resources::{Error, Objects};
use quorate_seams::Seams;
use quorate_server::access::User;
use quorate_server::pki::{Authority, PkiError};
use quorate_store::Txn;
use serde::{Deserialize, Serialize};

/// The key in the store.
const KEY: &str = "/quorate/pod-api/credentials";

/// Certificate and keys, in PEM.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Credentials {
    pub(super) authority: String,
    pub(super) authority_key: String,
    pub(super) account_key: String,
    /// Whether the authority is that of the main API server.
    #[serde(default)]
    is_main_authority: bool,
}

impl Credentials {
    /// Reads the credentials, or creates them if there are none.
    pub(super) async fn read(objects: &Objects) -> Result<Self, Error> {
        Ok(read_or_make(objects, KEY, Self::make).await?.0)
    }

    /// The credentials for a server without TLS that starts. This first renews the authority's certificate if necessary.
    pub(super) async fn renewed(objects: &Objects) -> Result<Self, Error> {
        renew_authority(objects, KEY).await?;
        Self::read(objects).await
    }

    /// The credentials for a server with TLS that starts. They follow its keys, so that each port accepts the tokens of
    /// all others.
    pub(super) async fn following(keys: &Keys, objects: &Objects) -> Result<Self, Error> {
        let of_main = Self {
            authority: keys.pki.authority.clone(),
            authority_key: keys.nodes.authority_key().to_owned(),
            account_key: keys.pki.account_key.clone(),
            is_main_authority: true,
        };
        let (stored, _) = read_or_make(objects, KEY, |_| Ok(of_main.clone())).await?;
        let wanted = if stored.is_main_authority {
            of_main
        } else {
            Self { account_key: of_main.account_key, ..Self::renewed(objects).await? }
        };
        if wanted != stored {
            let value = serde_json::to_vec(&wanted).map_err(|error| malformed(KEY, error))?;
            objects.store().txn(Txn::put(KEY, value)).await?;
        }
        Ok(wanted)
    }

    fn make(seams: &Seams) -> Result<Self, PkiError> {
        let now = seams.clock.wall();
        let authority = Authority::create("quorate-pod-api", now)?;
        Ok(Self {
            authority: authority.certificate().to_owned(),
            authority_key: authority.key(),
            // Any new key will do; the certificate that comes with it is not used.
            account_key: authority.client(&User::new("service-accounts"), now)?.key,
            is_main_authority: false,
        })
    }
}
