//! The requests by which nodes that cannot be dialled are reached. Each upgrades its connection.
//!
//! | path | caller | the connection then |
//! |---|---|---|
//! | `/quorate/tunnel` | a node | carries the streams that this server opens to that node |
//! | `/quorate/tunnel/relay?node=` | a node | leads to the network backend of another node |
//! | `/quorate/tunnel/forward?node=&port=` | a server | leads into this server's tunnel of a node |
//!
//! Invariants: the caller is known by its own certificate, so neither a role nor impersonation lets anybody else in; the
//! connection ends with that certificate.

use super::Streams;
use super::upgrade::{PendingUpgrade, switched};
use crate::PathReply;
use crate::access::{Caller, PeerCertificates, node_name};
use crate::outbound::PodConnection;
use crate::pki::SERVER_NAME;
use crate::protocol::request::Head;
use crate::protocol::request::targets::{TUNNEL_FORWARD, TUNNEL_OPEN, TUNNEL_RELAY};
use crate::protocol::response::{Failure, Reply};
use async_trait::async_trait;
use futures::future::BoxFuture;
use hyper::Method;
use hyper::http::request::Parts;
use quorate_tls::is_valid_for_host;
use std::fmt;
use std::net::IpAddr;

/// Keeps the tunnels that nodes open to a server. It has to limit their number, and that of relayed connections.
#[async_trait]
pub trait NodeTunnels: Send + Sync + fmt::Debug + 'static {
    /// Accepts a request whose caller has been checked.
    ///
    /// # Errors
    /// The response that refuses it.
    async fn accept(&self, request: TunnelRequest<'_>) -> Result<TunnelSession, PathReply>;
}

/// What happens on the upgraded connection.
pub type TunnelSession = Box<dyn FnOnce(PodConnection) -> BoxFuture<'static, ()> + Send>;

/// A request to [`NodeTunnels`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum TunnelRequest<'r> {
    /// A node opens its tunnel.
    Open {
        /// The caller.
        node: &'r str,
        /// The address from which it calls.
        from: Option<IpAddr>,
        /// The IDs of the servers to which it has one already, separated by commas.
        connected: &'r str,
    },
    /// A node connects to the network backend of another one.
    Relay {
        /// The caller.
        from: &'r str,
        /// The other node.
        to: &'r str,
    },
    /// Another server connects to a node.
    Forward {
        /// The node.
        to: &'r str,
        /// The name of one of its ports.
        port: &'r str,
    },
}

pub(crate) fn is_path(path: &str) -> bool {
    matches!(path, TUNNEL_OPEN | TUNNEL_RELAY | TUNNEL_FORWARD)
}

impl Streams {
    /// Handles an authorized request for one of these paths.
    pub(crate) async fn tunnel(
        &self,
        tunnels: &dyn NodeTunnels,
        (caller, from): (&Caller, Option<IpAddr>),
        head: &Head,
        mut parts: Parts,
    ) -> Result<Reply, Failure> {
        if head.method != Method::GET {
            return Err(Failure::NoSuchVerb);
        }
        let is_certified = caller.certificate.is_some() && caller.original.is_none();
        let shown = parts.extensions.get::<PeerCertificates>().and_then(|chain| chain.0.first());
        let is_server = is_certified && shown.is_some_and(|it| is_valid_for_host(it, SERVER_NAME));
        let [connected, to, port] =
            ["connected", "node", "port"].map(|name| head.query.text(name).unwrap_or_default());
        let request = match (head.path.as_str(), node_name(&caller.user).filter(|_| is_certified)) {
            (TUNNEL_OPEN, Some(node)) => TunnelRequest::Open { node, from, connected },
            (TUNNEL_RELAY, Some(from)) => TunnelRequest::Relay { from, to },
            (TUNNEL_FORWARD, None) if is_server => TunnelRequest::Forward { to, port },
            (path, _) => {
                let whose = if path == TUNNEL_FORWARD { "server" } else { "node" };
                return Ok(PathReply::refused(
                    403,
                    format!("{path} needs the certificate of a {whose}"),
                )
                .into());
            }
        };
        let switch = PendingUpgrade::of(&mut parts, &self.tasks)?;
        Ok(match tunnels.accept(request).await {
            Ok(session) => {
                switch.uncounted().then(|io| session(Box::new(io)));
                switched("quorate-tunnel")
            }
            Err(refusal) => refusal.into(),
        })
    }
}
