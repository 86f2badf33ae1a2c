//! Certificate authorities.

use super::{PkiError, Serial};
use crate::protocol::user::User;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_auth::certificate::{SigningRequest, subject};
use quorate_seams::WallTime;
use quorate_tls::Verifier;
use quorate_tls::x509::{SEQUENCE, Tbs, encode};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyUsagePurpose, PublicKeyData, SignatureAlgorithm, SigningKey,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, Error};
use std::fmt;
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(86_400);
/// Certificates are valid from one day ago, because clocks differ.
const CLOCK_SKEW: Duration = DAY;
const AUTHORITY_LIFE: Duration = DAY.saturating_mul(3650);
const LIFE: Duration = DAY.saturating_mul(365);
/// The start of 2026. A clock that shows an earlier time has not been set.
const EARLIEST: WallTime = WallTime(Duration::from_secs(1_767_225_600));

/// The name in the certificate by which nodes identify servers.
pub const SERVER_NAME: &str = "kube-apiserver.quorate.internal";

/// A certificate and its private key, in PEM format.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyPair {
    /// The certificate.
    pub certificate: String,
    /// Its private key.
    pub key: String,
}

/// Keys are secret and are not printed.
impl fmt::Debug for KeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyPair").field("certificate", &self.certificate).finish_non_exhaustive()
    }
}

/// A certificate authority.
#[derive(Debug)]
pub struct Authority {
    certificate: String,
    issuer: Issuer<'static, rcgen::KeyPair>,
}

fn failed(subject: &str) -> impl Fn(rcgen::Error) -> PkiError + '_ {
    |error| PkiError::Make { subject: subject.to_owned(), reason: error.to_string() }
}

/// Generates a private key in PEM format.
pub(super) fn new_key(subject: &str) -> Result<String, PkiError> {
    rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
        .map(|key| key.serialize_pem())
        .map_err(failed(subject))
}

impl Authority {
    /// Creates an authority, valid for ten years. Its validity begins in 1970 and lasts until 2035 at least, so
    /// that it remains usable if the clock turns out to be wrong.
    ///
    /// # Errors
    /// The name cannot be used in a certificate.
    pub fn create(name: &str, now: WallTime) -> Result<Self, PkiError> {
        Self::for_key(name, &new_key(name)?, now)
    }

    /// The same for an existing key in PEM format.
    pub(super) fn for_key(name: &str, key: &str, now: WallTime) -> Result<Self, PkiError> {
        let params = of_new_authority(name, now);
        let key = rcgen::KeyPair::from_pem(key).map_err(failed(name))?;
        let certificate = params.self_signed(&key).map_err(failed(name))?.pem();
        Ok(Self { certificate, issuer: Issuer::new(params, key) })
    }

    /// Restores an authority that was created by [`Authority::create`].
    ///
    /// # Errors
    /// The certificate or key cannot be read, or the certificate was not created by [`Authority::create`].
    pub fn from_pem(certificate: &str, key: &str) -> Result<Self, PkiError> {
        let name = common_name(certificate)?;
        let key = rcgen::KeyPair::from_pem(key).map_err(|error| PkiError::Content {
            what: "the key of the authority",
            reason: error.to_string(),
        })?;
        let issuer = Issuer::new(of_authority(&name), key);
        Ok(Self { certificate: certificate.to_owned(), issuer })
    }

    /// The same authority with a further certificate, if it has none that is valid from now on for a year; otherwise
    /// `None`. Name and key stay the same, so all that it has signed remains valid. The first certificate stays in
    /// front, because nodes know its fingerprint.
    ///
    /// # Errors
    /// A certificate cannot be read or made.
    pub fn renewed(&self, now: WallTime) -> Result<Option<Self>, PkiError> {
        if now < EARLIEST || self.is_valid_at([now.0, now.0.saturating_add(LIFE)])? {
            return Ok(None);
        }
        let name = common_name(&self.certificate)?;
        let mut params = of_new_authority(&name, now);
        // The default is derived from the key, and browsers reject two certificates with one number.
        params.serial_number = Some(now.0.as_secs().into());
        let added = params.self_signed(self.issuer.key()).map_err(failed(&name))?.pem();
        tracing::warn!(
            authority = name,
            "renewed the certificate of the authority, which is not valid at this machine's time or expires within a \
             year: replace copies of it and of the kubeconfig"
        );
        let certificates = format!("{}\n{added}", self.certificate.trim_end());
        Self::from_pem(&certificates, &self.key()).map(Some)
    }

    /// Whether one of its certificates is valid at both times.
    fn is_valid_at(&self, times: [Duration; 2]) -> Result<bool, PkiError> {
        let verifier = Verifier::of_pem(self.certificate.as_bytes()).map_err(unreadable)?;
        // The verifier checks the dates first. It cannot decode those before 1970.
        let is_valid = |certificate: &CertificateDer<'_>, time| {
            !matches!(
                verifier.verify_client_cert(certificate, &[], UnixTime::since_unix_epoch(time)),
                Err(Error::InvalidCertificate(
                    CertificateError::ExpiredContext { .. }
                        | CertificateError::NotValidYetContext { .. }
                        | CertificateError::BadEncoding
                ))
            )
        };
        let mut certificates =
            CertificateDer::pem_slice_iter(self.certificate.as_bytes()).flatten();
        Ok(certificates.any(|certificate| times.iter().all(|time| is_valid(&certificate, *time))))
    }

    /// Its certificate, in PEM format, followed by those that [`Authority::renewed`] has added.
    #[must_use]
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Its private key, in PEM format.
    #[must_use]
    pub fn key(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// Issues a certificate for a server with these names and addresses, valid for a year.
    ///
    /// # Errors
    /// One of them is neither a name nor an address.
    pub fn server(&self, hosts: &[String], now: WallTime) -> Result<KeyPair, PkiError> {
        if now < EARLIEST {
            tracing::warn!(
                "the clock of this machine is not set: clients with the right time reject this server's certificate \
                 until it is"
            );
        }
        let subject = hosts.join(", ");
        let mut params = CertificateParams::new(hosts).map_err(failed(&subject))?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, "quorate-server");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        self.sign(params, &subject, now)
    }

    /// Issues a certificate for a user and its groups, valid for a year.
    ///
    /// # Errors
    /// The certificate cannot be made.
    pub fn client(&self, user: &User, now: WallTime) -> Result<KeyPair, PkiError> {
        self.client_with(CertificateParams::default(), user, now)
    }

    /// Issues a certificate by which nodes identify a calling server: it contains [`SERVER_NAME`]. Valid for a
    /// year.
    ///
    /// # Errors
    /// The certificate cannot be made.
    pub fn node_client(&self, now: WallTime) -> Result<KeyPair, PkiError> {
        let user = User::new("kube-apiserver-kubelet-client");
        let named =
            CertificateParams::new([SERVER_NAME.to_owned()]).map_err(failed(SERVER_NAME))?;
        self.client_with(named, &user, now)
    }

    /// Issues a certificate to a user that holds the private key, in PEM format.
    ///
    /// # Errors
    /// As for [`Authority::client`].
    pub fn certify(
        &self,
        user: &User,
        request: &SigningRequest,
        life: Duration,
        now: WallTime,
    ) -> Result<String, PkiError> {
        self.certify_as(None, user, request, life, now)
    }

    /// The same with a given serial number.
    pub(crate) fn certify_as(
        &self,
        serial: Option<&Serial>,
        user: &User,
        request: &SigningRequest,
        life: Duration,
        now: WallTime,
    ) -> Result<String, PkiError> {
        let mut params = of_client(CertificateParams::default(), life, now);
        params.serial_number = serial.map(|serial| serial.bytes().to_vec().into());
        let key = RequestedKey(&request.public_key).subject_public_key_info();
        self.sign_for(params, &user.name, &name_of(user), &key)
    }

    fn client_with(
        &self,
        params: CertificateParams,
        user: &User,
        now: WallTime,
    ) -> Result<KeyPair, PkiError> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .map_err(failed(&user.name))?;
        let (params, public) = (of_client(params, LIFE, now), key.subject_public_key_info());
        let certificate = self.sign_for(params, &user.name, &name_of(user), &public)?;
        Ok(KeyPair { certificate, key: key.serialize_pem() })
    }

    /// Issues a certificate in PEM format for a subject and a public key in DER. They replace those of a draft,
    /// because rcgen keeps only one organization of a subject.
    pub(super) fn sign_for(
        &self,
        mut params: CertificateParams,
        user: &str,
        subject: &[u8],
        public_key: &[u8],
    ) -> Result<String, PkiError> {
        if params.serial_number.is_none() {
            // The default is derived from the key, so a revocation would also concern later certificates for it.
            let serial = Serial::random(None).ok_or(rcgen::Error::RingUnspecified);
            params.serial_number = Some(serial.map_err(failed(user))?.bytes().to_vec().into());
        }
        let draft =
            params.signed_by(&RequestedKey(public_key), &self.issuer).map_err(failed(user))?;
        let tbs = Tbs::of(draft.der()).ok_or(rcgen::Error::CouldNotParseCertificate);
        let mut tbs = tbs.map_err(failed(user))?;
        (tbs.subject, tbs.public_key) = (subject, public_key);
        let signature = self.issuer.key().sign(&tbs.to_der()).map_err(failed(user))?;
        Ok(pem(&tbs.with_signature(&signature)))
    }

    fn sign(
        &self,
        mut params: CertificateParams,
        subject: &str,
        now: WallTime,
    ) -> Result<KeyPair, PkiError> {
        of_leaf(&mut params, LIFE, now);
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
            .map_err(failed(subject))?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(failed(subject))?;
        Ok(KeyPair { certificate: certificate.pem(), key: key.serialize_pem() })
    }
}

fn unreadable(reason: impl ToString) -> PkiError {
    PkiError::Content { what: "the certificate of the authority", reason: reason.to_string() }
}

fn common_name(certificate: &str) -> Result<String, PkiError> {
    let der = CertificateDer::from_pem_slice(certificate.as_bytes()).map_err(unreadable)?;
    let name = subject(&der).map(|subject| subject.common_name).filter(|name| !name.is_empty());
    name.ok_or_else(|| unreadable("it has no common name"))
}

/// A public key from a request, on the curve P-256.
struct RequestedKey<'r>(&'r [u8]);

impl PublicKeyData for RequestedKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

/// Sets the usage and the dates of a user's certificate.
pub(super) fn of_client(
    mut params: CertificateParams,
    life: Duration,
    now: WallTime,
) -> CertificateParams {
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    of_leaf(&mut params, life, now);
    params
}

/// The subject of a user in DER: an organization for each group, then the common name.
fn name_of(user: &User) -> Vec<u8> {
    const COMMON_NAME: &[u8] = &[0x06, 0x03, 0x55, 0x04, 0x03];
    const ORGANIZATION: &[u8] = &[0x06, 0x03, 0x55, 0x04, 0x0a];
    const UTF8_STRING: u8 = 0x0c;
    const SET: u8 = 0x31;
    let groups = user.groups.iter().map(|group| (ORGANIZATION, group));
    let names = groups.chain([(COMMON_NAME, &user.name)]).flat_map(|(kind, text)| {
        encode(SET, &[&encode(SEQUENCE, &[kind, &encode(UTF8_STRING, &[text.as_bytes()])])])
    });
    encode(SEQUENCE, &[&names.collect::<Vec<u8>>()])
}

fn pem(certificate: &[u8]) -> String {
    // 48 bytes make a line of 64 characters.
    let lines: String = certificate.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
}

/// Sets the properties of all certificates that sign no others.
fn of_leaf(params: &mut CertificateParams, life: Duration, now: WallTime) {
    params.not_before = (SystemTime::UNIX_EPOCH + now.0.saturating_sub(CLOCK_SKEW)).into();
    params.not_after = (SystemTime::UNIX_EPOCH + now.0 + life).into();
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
}

/// The parameters are always the same, so that the authority can be restored from its name and key.
fn of_authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn of_new_authority(name: &str, now: WallTime) -> CertificateParams {
    let mut params = of_authority(name);
    params.not_before = SystemTime::UNIX_EPOCH.into();
    params.not_after = (SystemTime::UNIX_EPOCH + now.max(EARLIEST).0 + AUTHORITY_LIFE).into();
    params
}
