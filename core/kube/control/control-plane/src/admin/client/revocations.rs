//! Revoked client certificates.

use super::Connection;
use crate::admin::error::{Error, Result};
use quorate_api_client::Call;
use quorate_server::access::{Revocation, RevokedCertificate};

impl Connection {
    /// Revokes a client certificate.
    pub async fn revoke_certificate(&self, revocation: &Revocation) -> Result<RevokedCertificate> {
        let body = serde_json::to_vec(revocation).map_err(Error::other)?;
        self.ask(&Call::post(Revocation::PATH, body)).await
    }

    /// Lists all revoked certificates.
    pub async fn revoked_certificates(&self) -> Result<Vec<RevokedCertificate>> {
        self.ask(&Call::get(Revocation::PATH)).await
    }
}
