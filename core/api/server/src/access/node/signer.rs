//! Issues certificates to nodes, through Kubernetes' API for certificate signing requests.
//!
//! The response to a request of the signer `kubernetes.io/kube-apiserver-client-kubelet` already contains the
//! certificate in its status. The request is not stored and needs no approval, because fixed rules decide who may
//! have which name.

use super::joined::NodeName;
use super::{BOOTSTRAPPERS, JoinTokens, NODE, NODES, NodeUser};
use crate::access::User;
use crate::pki::Authority;
use crate::request::Call;
use crate::response::{Failure, Reply, reply};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate_auth::certificate::SigningRequest;
use quorate_resources::{Error, FieldError, GroupKind, ObjectKey, Objects, timestamp};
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
}

impl NodeSigner {
    /// For the nodes among these objects. Servers have to accept client certificates of the authority.
    #[must_use]
    pub fn new(objects: Objects, authority: Authority) -> Self {
        Self { objects, authority }
    }

    pub(crate) fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Issues a certificate for the node in a request. The result also contains the certificate of the authority, in
    /// PEM format.
    async fn sign(
        &self,
        user: &User,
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
        let place = NodeName::read(&self.objects, name).await?;
        let is_that_node = NodeUser::of(user) == Some(NodeUser::Named(name));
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
            let tokens = JoinTokens::new(self.objects.clone());
            let is_known = NodeUser::of(user) == Some(NodeUser::Shared)
                || tokens.node_of(user).await?.as_deref() == Some(name);
            let free = place.is_free(&request.public_key, is_known).await?;
            free.map_err(|reason| denied(name, reason))?;
            tokens.claim(user, name).await?.map_err(|reason| denied(name, reason))?;
        }
        let now = self.objects.seams().clock.wall();
        let ends = now.as_secs().saturating_add(i64::try_from(life.as_secs()).unwrap_or(i64::MAX));
        if !place.certify(user, &request.public_key, ends).await? {
            return Err(denied(
                name,
                "another certificate request for this node name was processed first".to_owned(),
            ));
        }
        let node = User::new(format!("{NODE}:{name}")).with_group(NODES);
        let certificate = self.authority.certify(&node, request, life, now);
        let certificate = certificate.map_err(|error| Failure::Internal(error.to_string()))?;
        tracing::info!(node = name, by = user.name, "issued a client certificate to a node");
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

/// Whether the request is for the certificate of a node. All others are stored and wait for an approval.
pub(crate) fn is_signing_request(call: &Call) -> bool {
    let is_request = call.method == Method::POST && call.path.trim_end_matches('/') == PATH;
    is_request && call.peek().is_ok_and(|object| object["spec"]["signerName"] == SIGNER)
}

/// Handles such a request.
pub(crate) async fn sign(call: &Call) -> Result<Reply, Failure> {
    let signer = call.caller.access.signer().ok_or(Failure::NoSuchPath)?;
    let mut object = call.object()?;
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
    let certificate =
        signer.sign(&call.caller.user, &request, life.clamp(MIN_LIFETIME, MAX_LIFETIME)).await?;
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
    Ok(reply::value(201, &object, call.accepted.encoding))
}

#[cfg(test)]
mod tests;
