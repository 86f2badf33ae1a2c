//! Verifiers on the `RootCertStore` of rustls, for applications only. That keeps no more of a trusted certificate than
//! its name, key and name constraints, so one that has expired or is no CA still signs.

mod leaf;

use crate::roots::Roots;
use crate::x509::{Element, Tbs};
use crate::{Unsupported, certificates_in_pem, provider};
use leaf::stand_in;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientCertVerifierBuilder, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{CertificateError, DistinguishedName, Error, RootCertStore};
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The CAs that this machine trusts, or those that the variables `SSL_CERT_FILE` and `SSL_CERT_DIR` name.
///
/// # Errors
/// None is found.
#[deprecated(note = "use `Verifier::of_system`")]
pub fn system_roots() -> io::Result<RootCertStore> {
    Ok(anchors(&*Roots::of_system()?))
}

/// The CAs in a PEM file.
///
/// # Errors
/// The file cannot be read, or holds no certificate.
#[deprecated(note = "use `Verifier::of_file`")]
pub fn roots_in(path: &Path) -> io::Result<RootCertStore> {
    Ok(anchors(&Roots::load(Some(path), &[])?))
}

fn anchors(roots: &Roots) -> RootCertStore {
    let mut anchors = RootCertStore::empty();
    anchors.add_parsable_certificates(roots.certificates.iter().cloned());
    anchors
}

/// The CAs in a PEM text. Unlike in the bundles of machines, all of them must be valid.
///
/// # Errors
/// One of them cannot be used, or there is none.
#[deprecated(note = "use `Verifier::of_pem`")]
pub fn roots_in_pem(pem: &[u8]) -> io::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates_in_pem(pem).map_err(io::Error::other)? {
        roots.add(certificate).map_err(io::Error::other)?;
    }
    Ok(roots)
}

/// Accepts servers whose certificate chains to one of these authorities and has the server's name, by the
/// strict rules of rustls.
///
/// # Errors
/// There is no authority.
#[deprecated(note = "use `Verifier`, which also checks the trusted certificates")]
pub fn ca_verifier(roots: RootCertStore) -> Result<Arc<WebPkiServerVerifier>, Error> {
    let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider()).build();
    verifier.map_err(|error| Error::General(error.to_string()))
}

/// Accepts servers whose certificate chains to one of these authorities and has the server's name.
///
/// # Errors
/// There is no authority.
#[deprecated(note = "use `Verifier`, which also checks the trusted certificates")]
pub fn server_verifier(roots: RootCertStore) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let roots = Arc::new(roots);
    let builder = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), leaf::provider());
    let inner = builder.build().map_err(|error| Error::General(error.to_string()))?;
    Ok(Arc::new(Servers { inner, roots }))
}

/// Accepts clients whose certificate chains to one of these authorities. `configure` can add lists of revoked
/// certificates, or make a certificate optional.
///
/// # Errors
/// There is no authority, or a list cannot be read.
#[deprecated(note = "use `Verifier`, which also checks the trusted certificates")]
pub fn client_verifier(
    roots: Arc<RootCertStore>,
    configure: impl FnOnce(ClientCertVerifierBuilder) -> ClientCertVerifierBuilder,
) -> Result<Arc<dyn ClientCertVerifier>, VerifierBuilderError> {
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), leaf::provider());
    Ok(Arc::new(Clients { inner: configure(builder).build()?, roots }))
}

#[derive(Debug)]
struct Servers {
    inner: Arc<WebPkiServerVerifier>,
    roots: Arc<RootCertStore>,
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.inner.verify_server_cert(&stand_in(own), others, name, ocsp, now);
        verified.map_err(|error| of_chain(error, own, others, &self.roots))
    }

    crate::signature_methods!();
}

#[derive(Debug)]
struct Clients {
    inner: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
}

impl ClientCertVerifier for Clients {
    fn client_auth_mandatory(&self) -> bool {
        self.inner.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.inner.verify_client_cert(&stand_in(own), others, now);
        verified.map_err(|error| of_chain(error, own, others, &self.roots))
    }

    crate::signature_methods!(@clients);
}

/// The error of a chain, with its cause if that is something unsupported.
fn of_chain(
    error: Error,
    own: &[u8],
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
) -> Error {
    let is_algorithm = match &error {
        Error::InvalidCertificate(CertificateError::BadSignature) => false,
        Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        ) => true,
        Error::InvalidCertificate(CertificateError::Other(other))
            if other.0.to_string() == "UnsupportedCriticalExtension" =>
        {
            return Unsupported::of_critical_extension("it or its CA").into();
        }
        _ => return error,
    };
    let intermediates: Vec<Tbs<'_>> = intermediates.iter().filter_map(|it| Tbs::of(it)).collect();
    let own = Tbs::of(own);
    let issues = |name: &[u8]| own.iter().chain(&intermediates).any(|it| it.issuer.content == name);
    let roots = roots.roots.iter().filter(|root| issues(&root.subject));
    let sent = intermediates.iter().filter_map(|it| Some(Element::first(it.public_key)?.content));
    let mut keys = sent.chain(roots.map(|root| &root.subject_public_key_info[..]));
    let key = keys.find_map(Unsupported::of_issuer_key);
    key.or_else(|| is_algorithm.then(Unsupported::of_algorithm)).map_or(error, Error::from)
}
