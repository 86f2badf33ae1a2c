//! The identity of a node towards the servers of its cluster: a certificate for its name. A node gets the first
//! certificate for its join token, and later renews it with the current one, without interrupting requests.
//!
//! The private key and the certificates are in one file in the node's directory. The key is saved before the first
//! certificate is requested, so that a node which misses the response can ask again.
//!
//! Its certificates end when its Node is deleted. It then joins again with its token and a new key. If the servers refuse
//! that, it counts as deleted, and has no pods.

mod credentials;

use crate::Error;
use crate::error::{Cause, failed};
use crate::kubelet_api::ClusterTrust;
use crate::remote::{PostError, ask, post};
use crate::retry_log::RetryLog;
use crate::server_release;
use credentials::{Credentials, is_of_server};
use quorate_api_client::{Client, ClientIdentity, Fingerprint};
use quorate_kinds::k8s_openapi::ByteString;
use quorate_kinds::k8s_openapi::api::authentication::v1::SelfSubjectReview;
use quorate_kinds::k8s_openapi::api::certificates::v1::{
    CertificateSigningRequest, CertificateSigningRequestSpec,
};
use quorate_resources::Error as ObjectError;
use quorate_seams::sync::RwLock;
use quorate_seams::{Seams, WallTime, disk, timeout};
use quorate_types::{GroupKind, ObjectKey};
use rustls::pki_types::CertificateDer;
use rustls::server::danger::ClientCertVerifier;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// The file in the node's directory.
const FILE: &str = "node.pem";
const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
const REVIEWS: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
const SIGNER: &str = "kubernetes.io/kube-apiserver-client-kubelet";

/// Certificates are valid for a year, and are renewed when a fifth of that is left.
const RENEW_BEFORE: Duration = Duration::from_secs(73 * 86_400);
/// Interval of the checks whether the certificate must be renewed. It is short because the clock may be set.
const POLL_INTERVAL: Duration = Duration::from_secs(30);
/// Pause between two attempts to get a certificate.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The same after a refusal, and for a node whose certificate is still valid.
const BACKGROUND_RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The shortest pause between two requests about the certificate.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The credentials of a node. Clones share them.
#[derive(Clone)]
pub(crate) struct Identity(Arc<Inner>);

struct Inner {
    name: String,
    file: PathBuf,
    seams: Seams,
    credentials: RwLock<Arc<Credentials>>,
    /// The certificate that requests present.
    shown: ClientIdentity,
    /// Whether the node has never run.
    is_new: bool,
    /// Tells that a server has refused a request.
    refused: Notify,
    /// Whether the node was deleted, and cannot join again.
    is_deleted: watch::Sender<bool>,
}

/// Leaves out the key.
impl std::fmt::Debug for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Identity").field("name", &self.0.name).finish_non_exhaustive()
    }
}

impl ClusterTrust for Identity {
    fn verifier(&self) -> Option<Arc<dyn ClientCertVerifier>> {
        self.credentials().cluster()
    }

    fn is_api_server(&self, certificate: &CertificateDer<'_>) -> bool {
        is_of_server(certificate)
    }
}

impl Identity {
    /// Reads the credentials from the node's directory, or creates a key without a certificate. A damaged file is set
    /// aside, and the node gets a new certificate for its join token.
    pub(crate) fn open(name: &str, dir: &Path, seams: &Seams) -> Result<Self, Error> {
        let file = dir.join(FILE);
        let io = |source| Error::Io { path: file.clone(), source };
        let unusable = |reason: Cause| failed(name, format!("{}: {reason}", file.display()));
        let mut saved = None;
        let mut intact_key = None;
        if seams.disk.exists(&file) {
            let bytes = disk::read(&*seams.disk, &file).map_err(io)?;
            let text = String::from_utf8_lossy(&bytes);
            match Credentials::read(&text) {
                Ok(read) => saved = Some(read),
                Err(error) => {
                    let aside = disk::set_aside(&*seams.disk, &file).map_err(io)?;
                    tracing::warn!(%error, moved_to = %aside.display(), "{FILE} is damaged, so the node has to join again");
                    intact_key = Credentials::read_key(&text);
                }
            }
        }
        let credentials = if let Some(saved) = saved {
            saved
        } else {
            let made = intact_key.map_or_else(Credentials::make, Ok).map_err(unusable)?;
            seams.disk.create_dir_all(dir).map_err(io)?;
            disk::replace(&*seams.disk, &file, made.text().as_bytes()).map_err(io)?;
            made
        };
        let shown = ClientIdentity::new();
        // Also one that seems to be invalid, because the clock may not be set yet. Servers that do not accept it accept
        // the join token, which is sent with it.
        if credentials.cluster().is_some() {
            let text = credentials.text();
            shown.replace(text, text).map_err(|error| unusable(error.into()))?;
        }
        let credentials = RwLock::new(Arc::new(credentials));
        let (name, seams) = (name.to_owned(), seams.clone());
        let is_new = !seams.disk.exists(&dir.join("journal"));
        let (refused, is_deleted) = Default::default();
        let inner = Inner { name, file, seams, credentials, shown, is_new, refused, is_deleted };
        Ok(Self(Arc::new(inner)))
    }

    /// The certificate for requests of the node's client.
    pub(crate) fn shown(&self) -> ClientIdentity {
        self.0.shown.clone()
    }

    /// The authority that has signed the certificate, if there is one.
    pub(crate) fn authority(&self) -> Option<Fingerprint> {
        let credentials = self.credentials();
        let text = credentials.text();
        Fingerprint::of_pem(&text[text.rfind("-----BEGIN CERTIFICATE-----")?..])
    }

    /// Reports that a server has refused a request, perhaps because of the certificate.
    pub(crate) fn refused(&self) {
        self.0.refused.notify_one();
    }

    /// Whether the node was deleted, and cannot join again.
    pub(crate) fn deleted(&self) -> watch::Receiver<bool> {
        self.0.is_deleted.subscribe()
    }

    fn credentials(&self) -> Arc<Credentials> {
        Arc::clone(&self.0.credentials.read())
    }

    fn has_certificate(&self) -> bool {
        self.credentials().is_valid_at(self.0.seams.clock.wall())
    }

    /// Waits until a new node has a certificate. A node that has run before starts even if no server can be reached.
    ///
    /// # Errors
    /// The servers are too old, or reject the token or the name.
    pub(crate) async fn join(&self, client: &Client) -> Result<(), Error> {
        let (mut retry_log, clock) = (RetryLog::new(&self.0.seams.clock), &self.0.seams.clock);
        while self.0.is_new && !self.has_certificate() {
            server_release::check(client, &self.0.name, clock).await?;
            match self.renew(client).await {
                Ok(()) => break,
                Err(error @ ObjectError::Store(_)) => {
                    retry_log.warn(client, &error);
                    clock.sleep(RETRY_INTERVAL).await;
                }
                Err(error) => return Err(failed(&self.0.name, error)),
            }
        }
        Ok(())
    }

    /// Gets a certificate if there is none that the servers accept, and renews it before it expires. Runs for as long
    /// as it is polled.
    pub(crate) async fn keep(self, client: Client) {
        let clock = &self.0.seams.clock;
        let (mut retry_log, mut is_accepted) = (RetryLog::new(clock), false);
        loop {
            let later = clock.wall().0.saturating_add(RENEW_BEFORE);
            let holds = self.has_certificate() && self.credentials().is_valid_at(WallTime(later));
            if holds && is_accepted {
                is_accepted =
                    timeout(&**clock, POLL_INTERVAL, self.0.refused.notified()).await.is_none();
                continue;
            }
            let outcome = match holds {
                true => self.ensure_accepted(&client).await,
                false => match self.renew(&client).await {
                    Err(ObjectError::Denied { .. }) if self.has_certificate() => {
                        self.ensure_accepted(&client).await
                    }
                    renewed => renewed,
                },
            };
            is_accepted = outcome.is_ok();
            // A node that returns must find out soon that it was deleted, and a node without a certificate can do nothing.
            let is_urgent = match outcome {
                Ok(()) => holds,
                Err(ObjectError::Store(_)) => holds || !self.has_certificate(),
                Err(_) => false,
            };
            if let Err(error) = outcome {
                retry_log.warn(&client, &error);
            }
            clock.sleep(if is_urgent { CHECK_INTERVAL } else { BACKGROUND_RETRY_INTERVAL }).await;
        }
    }

    /// Asks the servers whether they accept the certificate. If not, the node was deleted, or the certificate is of
    /// another cluster, such as the former one if this was created anew. It then gets a new one for its join token.
    pub(crate) async fn ensure_accepted(&self, client: &Client) -> Result<(), ObjectError> {
        let own = format!("system:node:{}", self.0.name);
        let object = (GroupKind::new("", "Node"), ObjectKey::cluster(self.0.name.as_str()));
        let review = SelfSubjectReview::default();
        let answer: Result<SelfSubjectReview, _> =
            post(client, REVIEWS.to_owned(), &review, object).await;
        let user = match answer {
            Ok(answer) => answer.status.and_then(|status| status.user_info?.username),
            Err(PostError { is_node_deleted: true, .. }) => return self.rejoin(client).await,
            // Other refusals, such as that of an expired certificate, stop no pod.
            Err(PostError { error: ObjectError::Denied { .. }, .. }) => None,
            Err(PostError { error, .. }) => return Err(error),
        };
        if user == Some(own) {
            self.set_deleted(false);
            return Ok(());
        }
        // With the same key, the node can ask again if it misses the response.
        self.request(client, &self.credentials()).await
    }

    /// Joins again after the node was deleted. The former key may be the reason for that, and is not used.
    async fn rejoin(&self, client: &Client) -> Result<(), ObjectError> {
        let asking = Credentials::make().map_err(|reason| self.unusable(reason))?;
        let outcome = self.request(client, &asking).await;
        if let Err(error @ ObjectError::Denied { .. }) = &outcome
            && self.set_deleted(true)
        {
            tracing::error!(
                %error,
                "the node was deleted and cannot join again with its token, so its pods stop: start it with a new \
                 join token"
            );
        }
        outcome
    }

    /// Returns whether that is new.
    fn set_deleted(&self, is_deleted: bool) -> bool {
        self.0
            .is_deleted
            .send_if_modified(|known| std::mem::replace(known, is_deleted) != is_deleted)
    }

    /// Requests a certificate, authenticated by the current one or by the join token.
    async fn renew(&self, client: &Client) -> Result<(), ObjectError> {
        let asking = match self.has_certificate() {
            true => Arc::new(Credentials::make().map_err(|reason| self.unusable(reason))?),
            false => self.credentials(),
        };
        self.request(client, &asking).await
    }

    fn unusable(&self, reason: Cause) -> ObjectError {
        let what = format!("the certificate of node {}", self.0.name);
        ObjectError::Malformed { what, message: reason.to_string() }
    }

    /// Requests a certificate for a key, and uses it from then on.
    async fn request(&self, client: &Client, asking: &Credentials) -> Result<(), ObjectError> {
        let (kind, key) = (GroupKind::new("", "Node"), ObjectKey::cluster(self.0.name.as_str()));
        let unusable = |reason| self.unusable(reason);
        let request = asking.request(&self.0.name).map_err(unusable)?;
        let request = CertificateSigningRequest {
            spec: CertificateSigningRequestSpec {
                request: ByteString(request.into_bytes()),
                signer_name: SIGNER.to_owned(),
                usages: Some(vec!["digital signature".to_owned(), "client auth".to_owned()]),
                ..CertificateSigningRequestSpec::default()
            },
            ..CertificateSigningRequest::default()
        };
        let answer = ask(client, REQUESTS, &request, (kind, key)).await?;
        let chain = answer.status.and_then(|status| status.certificate).unwrap_or_default();
        let chain = String::from_utf8_lossy(&chain.0).into_owned();
        let got = asking.with(&chain).map_err(unusable)?;
        let (disk, text) = (&*self.0.seams.disk, got.text());
        // If it cannot be saved, it must not be used: after a restart the node would have another identity.
        disk::replace(disk, &self.0.file, text.as_bytes())
            .map_err(|error| unusable(error.into()))?;
        self.0.shown.replace(text, text).map_err(|error| unusable(error.into()))?;
        *self.0.credentials.write() = Arc::new(got);
        self.set_deleted(false);
        tracing::info!("the node has a new certificate");
        Ok(())
    }
}

#[cfg(test)]
mod tests;
