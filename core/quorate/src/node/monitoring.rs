//! The kubelet ports of nodes that share the store with their server. Only monitoring uses them.

use super::NodeLauncher;
use futures::future::BoxFuture;
use quorate_agent::{Agent, AgentOptions};
use quorate_control_plane::serving::{ApiService, Cause};
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, Task};
use quorate_server::access::Action;
use quorate_worker::kubelet_api::{Authenticator, NodeServer, TokenReviewer, Tunnels};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock, Weak};

/// Dropping it closes the ports.
#[derive(Default)]
pub(crate) struct KubeletPorts {
    /// Set once the API is served, which is after the nodes have started.
    pub(crate) api: OnceLock<ApiService>,
    /// Set at the same time. They relay the packets of these nodes.
    pub(crate) tunnels: OnceLock<Tunnels>,
    servers: Mutex<BTreeMap<u8, Task<()>>>,
}

impl KubeletPorts {
    pub(super) fn serve(
        self: &Arc<Self>,
        number: u8,
        server: NodeServer,
        agent: Arc<Agent>,
        clock: SharedClock,
    ) {
        if let Some(tunnels) = self.tunnels.get() {
            tunnels.add_local(&agent);
        }
        let authenticator =
            Authenticator::without_servers().with_tokens(Reviewer(Arc::downgrade(self)));
        self.servers.lock().insert(number, server.serve(agent, authenticator, clock));
    }

    /// Closes the port of a node, and lets go of its agent.
    pub(crate) async fn close(&self, number: u8) {
        let server = self.servers.lock().remove(&number);
        if let Some(server) = server {
            server.stop().await;
        }
    }
}

impl NodeLauncher {
    /// Opens the port of a node, if the cluster serves its API. The node also works without one.
    pub(super) async fn listen(
        &self,
        number: u8,
        options: &AgentOptions,
        clock: &SharedClock,
    ) -> Option<NodeServer> {
        self.kubelet_ports.as_ref()?;
        let address = match options.host_ip {
            Some(address) => address,
            None => quorate_worker::own_address(
                options.pod_addresses,
                self.options.declared.get()?,
                false,
            )
            .await
            .into(),
        };
        let listener = self.options.ports.for_node(number).listen_as_kubelet(address, clock).await;
        let server = listener.and_then(NodeServer::new);
        server
            .inspect_err(|error| tracing::warn!(%address, %error, "cannot serve a node's metrics"))
            .ok()
    }

    /// The address of the first node on the pods' bridge, if there is one.
    pub(crate) fn pod_gateway(&self) -> Option<IpAddr> {
        let gateway = IpAddr::from(self.options.networks.as_ref()?.node(0).ok()?.host());
        (!gateway.is_loopback() && quorate_network::is_local(gateway)).then_some(gateway)
    }
}

struct Reviewer(Weak<KubeletPorts>);

impl TokenReviewer for Reviewer {
    fn review<'a>(
        &'a self,
        token: &'a str,
        node: &'a str,
        subresource: &'a str,
    ) -> BoxFuture<'a, Result<Option<bool>, Cause>> {
        Box::pin(async move {
            let api = self
                .0
                .upgrade()
                .and_then(|it| it.api.get().cloned())
                .ok_or("the API is not served")?;
            let action = Action::resource("get", "", "nodes").part(subresource).on(node);
            Ok(api.access().await?.review(token, &action).await?)
        })
    }
}
