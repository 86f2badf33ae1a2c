//! Revoked client certificates.
//!
//! ```text
//! GET  /quorate/revoked-certificates    all of them
//! POST /quorate/revoked-certificates    a `Revocation`
//! ```
//!
//! Each is a key in the store that is not an object, so all servers see it, and no role for objects can change it.

use super::node::node_with_certificate;
use crate::access::Caller;
use crate::pki::{Authority, Leaf, Serial};
use crate::protocol::request::Head;
use crate::protocol::response::{Failure, Reply, reply};
use crate::served::storage::{RangeVersion, RangeVersionCache};
use hyper::Method;
use quorate_auth::certificate::subject;
use quorate_resources::{Error, Objects, timestamp};
use quorate_store::{Consistency, KeyRange, RangeRequest, Txn};
use quorate_tls::certificates_in_pem;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The prefix of the keys, before the serial number.
pub(super) const PREFIX: &str = "/quorate/revoked-certificates/";
/// The common names of the certificates that servers show to clients and to nodes.
const OF_SERVERS: [&str; 2] = ["quorate-server", "kube-apiserver-kubelet-client"];

/// A request to revoke a client certificate.
///
/// ```
/// use quorate_server::access::Revocation;
///
/// assert!(Revocation::of_serial("5F:0C:81").is_some());
/// assert!(Revocation::of_certificate(b"not a certificate").is_none());
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    serial: String,
    #[serde(default)]
    user: String,
    #[serde(default)]
    force: bool,
}

impl Revocation {
    /// The path at which servers list revoked certificates, and take these requests as JSON.
    pub const PATH: &str = "/quorate/revoked-certificates";

    /// For the first certificate in PEM text; `None` if there is none. Keys in the text are ignored.
    #[must_use]
    pub fn of_certificate(pem: &[u8]) -> Option<Self> {
        let chain = certificates_in_pem(pem).ok()?;
        let certificate = chain.first()?;
        let user = subject(certificate).unwrap_or_default().common_name;
        Some(Self { serial: Leaf::of(certificate)?.serial.to_string(), user, force: false })
    }

    /// For a serial number in hexadecimal digits, as `openssl x509 -serial` prints it; `None` for other text.
    #[must_use]
    pub fn of_serial(serial: &str) -> Option<Self> {
        Some(Self { serial: Serial::parse(serial)?.to_string(), user: String::new(), force: false })
    }

    /// Also revokes the certificate with which the request is made, that of a node, or that of a server.
    #[must_use]
    pub fn force(mut self) -> Self {
        self.force = true;
        self
    }
}

/// A certificate that the API does not accept any more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RevokedCertificate {
    /// Its serial number, in hexadecimal digits.
    pub serial: String,
    /// Its common name; empty if it was revoked by its serial number.
    pub user: String,
    /// When it was revoked, in the form of RFC 3339.
    pub revoked_at: String,
}

/// The revoked certificates of a cluster. While there are none, asking for one costs no read.
#[derive(Debug)]
pub(super) struct Revocations {
    objects: Objects,
    version: RangeVersionCache,
}

/// The key that exists once a certificate is revoked.
pub(super) fn key(serial: &Serial) -> String {
    format!("{PREFIX}{serial}")
}

impl Revocations {
    pub(super) fn new(objects: Objects) -> Self {
        Self { objects, version: RangeVersionCache::new(KeyRange::prefix(PREFIX)) }
    }

    /// Whether a certificate is revoked, as far as this server's member of the store knows.
    pub(super) async fn contains(&self, serial: &Serial) -> Result<bool, Error> {
        if self.version.now(self.objects.store()).await? == RangeVersion::default() {
            return Ok(false);
        }
        let mut request = RangeRequest::key(key(serial)).count_only();
        request.consistency = Consistency::Serializable;
        Ok(self.objects.store().range(request).await?.count > 0)
    }

    async fn list(&self) -> Result<Vec<RevokedCertificate>, Error> {
        let found = self.objects.store().range(RangeRequest::prefix(PREFIX)).await?;
        found.kvs.iter().map(|kv| serde_json::from_slice(&kv.value).map_err(malformed)).collect()
    }

    async fn revoke(
        &self,
        revocation: Revocation,
        authority: &Authority,
        own: Option<&Leaf>,
    ) -> Result<RevokedCertificate, Failure> {
        let Revocation { serial, user, force } = revocation;
        let serial = Serial::parse(&serial)
            .ok_or_else(|| Failure::bad("serial: must be a number in hexadecimal digits"))?;
        let roots = certificates_in_pem(authority.certificate().as_bytes()).unwrap_or_default();
        if roots.iter().filter_map(|root| Leaf::of(root)).any(|root| root.serial == serial) {
            let reason = "is that of the cluster's authority, which cannot be revoked";
            return Err(Failure::bad(format!("certificate {serial} {reason}")));
        }
        if !force && let Some(reason) = self.objection(&serial, &user, own).await? {
            let remedy = "To revoke it nevertheless, use force";
            return Err(Failure::bad(format!("certificate {serial} {reason}. {remedy}")));
        }
        let revoked_at = timestamp::format(self.objects.seams().clock.wall());
        let revoked = RevokedCertificate { serial: serial.to_string(), user, revoked_at };
        let value = serde_json::to_vec(&revoked).map_err(malformed)?;
        self.objects.store().txn(Txn::put(key(&serial), value)).await.map_err(Error::Store)?;
        tracing::info!(%serial, user = revoked.user, "revoked a client certificate");
        Ok(revoked)
    }

    /// Why the revocation is probably not what the administrator wants.
    async fn objection(
        &self,
        serial: &Serial,
        user: &str,
        own: Option<&Leaf>,
    ) -> Result<Option<String>, Error> {
        if own.is_some_and(|own| own.serial == *serial) {
            let reason = "is the one with which this request is made: restart a server, and use the new \
                          kubeconfig that it writes";
            return Ok(Some(reason.to_owned()));
        }
        if OF_SERVERS.contains(&user) {
            let reason =
                "is shown by a server to clients or nodes, which do not look for revocations";
            return Ok(Some(reason.to_owned()));
        }
        Ok(node_with_certificate(&self.objects, serial).await?.map(|node| {
            format!(
                "belongs to node {node:?}, which may run on a server, and could not get another one: delete the \
                 Node instead, which ends all of its certificates"
            )
        }))
    }
}

fn malformed(error: serde_json::Error) -> Error {
    Error::Malformed { what: "a revoked certificate".to_owned(), message: error.to_string() }
}

/// Handles a request at [`Revocation::PATH`].
pub(crate) async fn revocations(
    head: &Head,
    caller: &Caller,
    body: impl FnOnce() -> Result<Value, Failure>,
) -> Result<Reply, Failure> {
    let signer = caller.access.signer().ok_or(Failure::NoSuchPath)?;
    let (revocations, encoding) = (signer.revocations(), head.accepted.encoding);
    match head.method {
        Method::GET => reply::direct(200, &revocations.list().await?, encoding),
        Method::POST => {
            let revocation = serde_json::from_value(body()?);
            let revocation = revocation.map_err(|error| Failure::bad(error.to_string()))?;
            let own = caller.certificate.as_deref();
            let revoked = revocations.revoke(revocation, signer.authority(), own).await?;
            reply::direct(201, &revoked, encoding)
        }
        _ => Err(Failure::NoSuchVerb),
    }
}
