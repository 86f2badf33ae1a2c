//! Nodes in other processes: the token with which they join, and the connections to their pods.
//!
//! Nodes recognize servers by a certificate that the cluster's authority has signed. The shared secret, which nodes of
//! earlier releases use instead, is sent only to those nodes.

use super::Cause;
use super::certificate::ServerCertificate;
use super::keys::NodeKeys;
use super::renewal::Issued;
use crate::Cluster;
use quorate_api_client::{ClientIdentity, Fingerprint};
use quorate_kubelet_api::{NodeClient, RemoteNodes};
use quorate_server::access::JoinTokens;

pub(super) use quorate_api_client::JoinToken;

/// The token with which a [`Worker`](crate::Worker) joins. It contains the fingerprint by which the worker recognizes
/// the servers.
pub(super) fn token(
    secret: &str,
    certificate: &ServerCertificate,
) -> Result<Option<JoinToken>, Cause> {
    let authority = Fingerprint::of_pem(certificate.anchor());
    let authority = authority.ok_or("cannot read the certificate of the server's authority")?;
    Ok(Some(JoinToken::new(secret, authority)))
}

pub(super) fn nodes(cluster: &Cluster, keys: &NodeKeys) -> Result<Option<RemoteNodes>, Cause> {
    let (objects, server) = (cluster.objects(), ClientIdentity::new());
    let clock = objects.seams().clock.clone();
    let (authority, shown) = (keys.authority()?, server.clone());
    let issue = move |issued: &Issued| -> Result<(), Cause> {
        let pair = authority.node_client(issued.at)?;
        Ok(shown.replace(&pair.certificate, &pair.key)?)
    };
    let issued = Issued { at: clock.wall(), names: Vec::new() };
    issue(&issued)?;
    let renewal =
        issued.renew("the certificate for requests to nodes", clock.clone(), Vec::new, issue);
    let client = NodeClient::new(cluster.cache().clone(), clock, keys.secret.as_str())
        .with_certificate(server);
    Ok(Some(RemoteNodes::new(client, JoinTokens::new(objects.clone()), renewal)))
}
