//! The certificate authority of the API for pods, and the key that signs tokens of service accounts. They are in the
//! store, outside the part that the API can read, and so are the same in all processes.

use crate::stored::{malformed, read_or_make, renew_authority};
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
}

impl Credentials {
    /// Reads the credentials, or creates them if there are none.
    pub(super) async fn read(objects: &Objects) -> Result<Self, Error> {
        Ok(read_or_make(objects, KEY, Self::make).await?.0)
    }

    /// The same for a server that starts, which first renews the authority's certificate if necessary.
    pub(super) async fn renewed(objects: &Objects) -> Result<Self, Error> {
        renew_authority(objects, KEY).await?;
        Self::read(objects).await
    }

    /// Replaces the signing key by that of the main API servers, so that each server accepts tokens from all of them.
    pub(super) async fn signing_with(
        self,
        account_key: &str,
        objects: &Objects,
    ) -> Result<Self, Error> {
        if self.account_key == account_key {
            return Ok(self);
        }
        let changed = Self { account_key: account_key.to_owned(), ..self };
        let value = serde_json::to_vec(&changed).map_err(|error| malformed(KEY, error))?;
        objects.store().txn(Txn::put(KEY, value)).await?;
        Ok(changed)
    }

    fn make(seams: &Seams) -> Result<Self, PkiError> {
        let now = seams.clock.wall();
        let authority = Authority::create("quorate-pod-api", now)?;
        Ok(Self {
            authority: authority.certificate().to_owned(),
            authority_key: authority.key(),
            // Any new key will do; the certificate that comes with it is not used.
            account_key: authority.client(&User::new("service-accounts"), now)?.key,
        })
    }
}
