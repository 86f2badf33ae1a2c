//! Issues certificates to nodes, through Kubernetes' API for certificate signing requests.
//!
//! The response to a request of the signer `kubernetes.io/kube-apiserver-client-kubelet` already contains the
//! certificate in its status. The request is not stored and needs no approval, because fixed rules decide who may
//! have which name.

use super::joined::{self, NodeName};
use super::{BOOTSTRAPPERS, JoinTokens, NODE, NODES, node_name};
use crate::access::revocation::{self, Revocations};
use crate::access::{AuthenticateError, Caller, User, Validity};
use crate::pki::{Authority, Leaf, Serial};
use crate::protocol::request::Head;
use crate::protocol::response::{Failure, Reply, reply};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate_auth::certificate::SigningRequest;
use quorate_resources::{Error, FieldError, GroupKind, ObjectKey, Objects, timestamp};
use quorate_store::Consistency;
use rustls::pki_types::CertificateSigningRequestDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use std::time::Duration;

const PATH: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
const SIGNER: &str = "kubernetes.io/kube-apiserver-client-kubelet";
/// The longest lifetime of certificates, which is also the default; below, the shortest.
const MAX_LIFETIME: Duration = Duration::from_secs(365 * 86_400);
const MIN_LIFETIME: Duration = Duration::from_secs(600);

/// Signs the certificates of nodes.
#[derive(Debug)]
pub struct NodeSigner {
    objects: Objects,
    authority: Authority,
    revocations: Revocations,
}

impl NodeSigner {
    /// For the nodes among these objects. Servers have to accept client certificates of the authority.
    #[must_use]
    pub fn new(objects: Objects, authority: Authority) -> Self {
        Self { revocations: Revocations::new(objects.clone()), objects, authority }
    }

    pub(crate) fn authority(&self) -> &Authority {
        &self.authority
    }

    pub(in crate::access) fn revocations(&self) -> &Revocations {
        &self.revocations
    }

    /// Rejects the certificate by which a user was authenticated, if it was revoked or has ended with its node.
    pub(in crate::access) async fn verify(
        &self,
        user: &User,
        validity: &mut Validity,
    ) -> Result<(), AuthenticateError> {
        let Some(leaf) = validity.certificate.clone() else { return Ok(()) };
        validity.keys.push(revocation::key(&leaf.serial));
        if self.revocations.contains(&leaf.serial).await? {
            let reason = format!("certificate {} of {} was revoked", leaf.serial, user.name);
            return Err(AuthenticateError::Certificate { reason });
        }
        match node_name(user) {
            Some(name) if !joined::verify(&self.objects, name, &leaf, validity).await? => {
                Err(AuthenticateError::NodeDeleted { name: name.to_owned() })
            }
            _ => Ok(()),
        }
    }

    /// Issues a certificate for the node in a request. `shown` is the user's own, if any. The result also contains the
    /// certificate of the authority, in PEM format.
    async fn sign(
        &self,
        user: &User,
        shown: Option<&Leaf>,
        request: &SigningRequest,
        life: Duration,
    ) -> Result<String, Failure> {
        let subject = &request.subject;
        let named = subject.common_name.strip_prefix(NODE).and_then(|name| name.strip_prefix(':'));
        let of_node = subject.organizations == [NODES];
        let Some(name) = named.filter(|name| of_node && !name.is_empty()) else {
            let rule = "must be for the organization system:nodes and a name that begins with system:node:";
            return Err(invalid("spec.request", rule));
        };
        let rule = self.objects.registry().require(&GroupKind::new("", "Node"))?.name_rule;
        rule(name).map_err(|error| invalid("spec.request", &format!("names a node: {error}")))?;
        let place = NodeName::read(&self.objects, name, Consistency::Linearizable).await?;
        let is_that_node = node_name(user) == Some(name);
        let shown = shown.filter(|_| is_that_node);
        // The node may have been replaced while the body of the request arrived.
        if shown.is_some_and(|shown| !place.accepts(shown)) {
            return Err(denied(name, format!("node {name:?} was deleted")));
        }
        let mut series = place.serial().or_else(|| shown.map(|shown| shown.serial.clone()));
        if !is_that_node && !user.is_master() {
            if !user.is_in(BOOTSTRAPPERS) {
                return Err(denied(
                    name,
                    format!(
                        "user {} is neither this node nor authenticated by a join token",
                        user.name
                    ),
                ));
            }
            // A token begins a new series.
            if let Some(latest) = series.take()
                && self.revocations.contains(&latest).await?
            {
                let reason =
                    format!("the certificate of node {name:?} was revoked: delete the node");
                return Err(denied(name, reason));
            }
            let tokens = JoinTokens::new(self.objects.clone());
            // A node whose directory release 0.1 has written has a Node, but no other credentials than the shared token.
            let is_known =
                user.name == NODE || tokens.node_of(user).await?.as_deref() == Some(name);
            let free = place.is_free(user, &request.public_key, is_known);
            free.map_err(|reason| denied(name, reason.to_string()))?;
            tokens.claim(user, name).await?.map_err(|reason| denied(name, reason.to_string()))?;
        }
        let now = self.objects.seams().clock.wall();
        let ends = now.as_secs().saturating_add(i64::try_from(life.as_secs()).unwrap_or(i64::MAX));
        let serial = Serial::random(series.as_ref())
            .ok_or_else(|| Failure::Internal("cannot draw a serial number".to_owned()))?;
        if !place.certify(user, &serial, &request.public_key, ends).await? {
            return Err(denied(
                name,
                "another certificate request for this node name was processed first".to_owned(),
            ));
        }
        let node = User::new(format!("{NODE}:{name}")).with_group(NODES);
        let certificate = self.authority.certify_as(Some(&serial), &node, request, life, now);
        let certificate = certificate.map_err(|error| Failure::Internal(error.to_string()))?;
        tracing::info!(node = name, by = user.name, %serial, "issued a client certificate to a node");
        Ok(format!("{certificate}{}", self.authority.certificate()))
    }
}

fn denied(node: &str, reason: String) -> Failure {
    let kind = GroupKind::new("certificates.k8s.io", "CertificateSigningRequest");
    Failure::Objects(Error::Denied { kind, key: ObjectKey::cluster(node), reason })
}

fn invalid(path: &str, rule: &str) -> Failure {
    let kind = GroupKind::new("certificates.k8s.io", "CertificateSigningRequest");
    let causes = vec![FieldError::invalid(path, rule)];
    Failure::Objects(Error::Invalid { kind, key: ObjectKey::cluster(""), causes })
}

/// Whether a request may be for the certificate of a node, to judge by its head.
pub(crate) fn is_signing_path(method: &Method, path: &str) -> bool {
    method == Method::POST && path.trim_end_matches('/') == PATH
}

/// Whether the request is for the certificate of a node. All others are stored and wait for an approval.
pub(crate) fn is_signing_request(
    head: &Head,
    body: impl FnOnce() -> Result<Value, Failure>,
) -> bool {
    is_signing_path(&head.method, &head.path)
        && body().is_ok_and(|object| object["spec"]["signerName"] == SIGNER)
}

/// Handles such a request.
pub(crate) async fn sign(
    head: &Head,
    caller: &Caller,
    body: impl FnOnce() -> Result<Value, Failure>,
) -> Result<Reply, Failure> {
    let signer = caller.access.signer().ok_or(Failure::NoSuchPath)?;
    let mut object = body()?;
    let spec = object.get("spec").cloned().unwrap_or(Value::Null);
    if spec["signerName"] != SIGNER {
        return Err(invalid(
            "spec.signerName",
            &format!("must be {SIGNER:?}: there is no other signer"),
        ));
    }
    let pem = spec["request"].as_str().and_then(|text| STANDARD.decode(text).ok());
    let der = pem.and_then(|pem| CertificateSigningRequestDer::from_pem_slice(&pem).ok());
    let Some(request) = der.and_then(|der| SigningRequest::read(&der)) else {
        let rule = "must be a certificate signing request in PEM format, signed by its own key on the curve P-256";
        return Err(invalid("spec.request", rule));
    };
    let life = spec["expirationSeconds"].as_u64().map_or(MAX_LIFETIME, Duration::from_secs);
    let (user, shown) = (&caller.user, caller.certificate.as_deref());
    let certificate =
        signer.sign(user, shown, &request, life.clamp(MIN_LIFETIME, MAX_LIFETIME)).await?;
    let now = timestamp::format(signer.objects.seams().clock.wall());
    object["apiVersion"] = json!("certificates.k8s.io/v1");
    object["kind"] = json!("CertificateSigningRequest");
    object["status"] = json!({
        "certificate": STANDARD.encode(certificate),
        "conditions": [{
            "type": "Approved", "status": "True", "reason": "AutoApproved", "lastUpdateTime": now,
            "message": "auto-approved: the certificate is for the requesting node",
        }],
    });
    Ok(reply::value(201, &object, head.accepted.encoding))
}

#[cfg(test)]
mod tests;
