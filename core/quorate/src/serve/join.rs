//! Nodes in other processes: the token with which they join, and the connections to their pods.
//!
//! Nodes recognize servers by a certificate that the cluster's authority has signed. The shared secret, which nodes of
//! earlier releases use instead, is sent only to those nodes.

use super::Cause;
use super::certificate::ServerCertificate;
use super::keys::NodeKeys;
use super::pods::{LogStream, PodAccess};
use super::renewal::Issued;
use crate::{Cluster, Error, NodeEndpoints};
use async_trait::async_trait;
use bytes::Bytes;
use quorate_agent::LogOptions;
use quorate_api_client::{ClientIdentity, Fingerprint};
use quorate_executor::{ExecSession, ExecSpec};
use quorate_seams::Task;
use quorate_server::PodConnection;
use quorate_server::access::JoinTokens;
use quorate_types::ObjectKey;
use std::sync::Arc;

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

/// The nodes that have joined the cluster.
#[derive(Debug)]
struct Joined {
    /// For nodes that have a certificate of their own.
    certified: NodeEndpoints,
    /// For nodes that may still use the shared secret.
    others: NodeEndpoints,
    tokens: JoinTokens,
    _renewal: Task<()>,
}

pub(super) fn nodes(
    cluster: &Cluster,
    keys: &NodeKeys,
) -> Result<Option<Arc<dyn PodAccess>>, Cause> {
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
    let others = NodeEndpoints::new(cluster.cache().clone(), clock, keys.secret.as_str());
    let others = others.with_certificate(server);
    let (certified, tokens) = (others.clone().without_secret(), JoinTokens::new(objects.clone()));
    Ok(Some(Arc::new(Joined { certified, others, tokens, _renewal: renewal })))
}

impl Joined {
    async fn of(&self, pod: &ObjectKey) -> Result<&NodeEndpoints, Error> {
        let node = self.certified.node_of(pod)?;
        Ok(if self.tokens.are_shared_by(&node).await? { &self.others } else { &self.certified })
    }
}

#[async_trait]
impl PodAccess for Joined {
    async fn logs(&self, pod: &ObjectKey, name: &str, part: &LogOptions) -> Result<String, Error> {
        self.of(pod).await?.logs(pod, name, part).await
    }

    async fn log_bytes(
        &self,
        pod: &ObjectKey,
        name: &str,
        part: &LogOptions,
    ) -> Result<Bytes, Error> {
        self.of(pod).await?.log_bytes(pod, name, part).await
    }

    async fn stream_logs(
        &self,
        pod: &ObjectKey,
        name: &str,
        part: &LogOptions,
        follow: bool,
    ) -> Result<Option<LogStream>, Error> {
        self.of(pod).await?.stream_logs(pod, name, part, follow).await
    }

    async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecSpec,
    ) -> Result<ExecSession, Error> {
        self.of(pod).await?.exec(pod, container, exec).await
    }

    async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error> {
        self.of(pod).await?.attach(pod, container, stdin).await
    }

    async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<PodConnection, Error> {
        Ok(Box::new(self.of(pod).await?.connect(pod, port).await?))
    }
}
