//! The nodes of a server with peers. They are clients of its API, like nodes with processes of their own.

use super::{NodeContext, NodeLauncher};
use crate::{Cluster, Error};
use quorate_agent::Agent;
use quorate_api_client::JoinToken;
use quorate_network::ProxyOptions;
use quorate_resources::Objects;
use quorate_seams::sync::Mutex;
use quorate_worker::{JoinOptions, Registration, RunningNode, adopt_node};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// What such nodes join with, and their connections.
pub(crate) struct Clients {
    pub(super) names: Vec<String>,
    urls: [String; 2],
    token: JoinToken,
    address: Option<IpAddr>,
    proxy: Option<ProxyOptions>,
    running: Mutex<BTreeMap<u8, RunningNode>>,
}

impl Cluster {
    /// Starts them, if this is a server with peers. The first one has the name of the server.
    pub(crate) async fn start_client_nodes(&mut self) -> Result<(), Error> {
        let own = self.parts.launcher.name_and_host().filter(|_| self.parts.agents > 0);
        let (Some((server, host)), Some(api), Some(token)) = (own, &self.server, self.join_token())
        else {
            return Ok(());
        };
        let nodes = &self.parts.nodes;
        let name = |number| match nodes.name(number) {
            // A node of the time when the cluster was one process keeps its name, its pods and its volumes.
            former if nodes.dir.join(&former).exists() => former,
            _ if number == 0 => server.clone(),
            _ => format!("{server}-{}", u16::from(number) + 1),
        };
        let clients = Clients {
            names: (0..self.parts.agents).map(name).collect(),
            urls: api.local_urls(),
            token: token.clone(),
            address: nodes.options.address.or(quorate_serving::node_address(&host).await),
            proxy: self.parts.proxy,
            running: Mutex::default(),
        };
        self.parts.nodes.clients = Some(clients);
        for number in 0..self.parts.agents {
            let agent = self.start_node(number).await?;
            self.nodes.lock().await.insert(number, agent);
        }
        Ok(())
    }
}

impl Clients {
    pub(super) async fn start(
        &self,
        nodes: &NodeLauncher,
        name: String,
        number: u8,
        objects: Objects,
    ) -> Result<Arc<Agent>, Error> {
        drop(self.running.lock().remove(&number));
        let (dir, seams) = (nodes.dir.join(&name), objects.seams().clone());
        if seams.disk.exists(&dir.join("journal")) {
            adopt_node(&objects, &name).await?;
        }
        let mut join = JoinOptions::new(name.clone(), dir.clone());
        (join.address, join.proxy, join.seams) = (self.address, self.proxy, seams.clone());
        join.ports = nodes.options.ports.for_node(number);
        let heartbeat = nodes.options.timing.heartbeat;
        let registration = Registration::new(join, &self.urls, &self.token, heartbeat).await?;
        let (address, store) = (registration.pod_addresses().host(), Some(objects.store().clone()));
        let configure = nodes.options.configure(&seams, number)?;
        let context = NodeContext { name, dir: dir.join("run"), address, store, seams };
        let options = nodes.options.agent(context, &dir, &nodes.executors).await?;
        let node = registration.start(options, configure).await?;
        let agent = Arc::clone(node.agent());
        self.running.lock().insert(number, node);
        Ok(agent)
    }
}
