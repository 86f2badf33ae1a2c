//! The nodes of a server with peers. They are clients of its API, like nodes with processes of their own.

use super::address::NodeAddress;
use super::{NodeContext, NodeLauncher, WeakNodes, role};
use crate::{Cluster, Error};
use quorate_agent::{Agent, StopMode};
use quorate_api_client::JoinToken;
use quorate_kinds::Lease;
use quorate_network::ProxyOptions;
use quorate_resources::{DeleteOptions, Kind, Objects};
use quorate_seams::TaskSet;
use quorate_seams::sync::Mutex;
use quorate_types::ObjectKey;
use quorate_worker::{JoinOptions, Registration, RunningNode, adopt_node};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// What such nodes join with, and their connections.
#[derive(Clone)]
pub(crate) struct Clients {
    pub(super) names: Vec<String>,
    urls: [String; 2],
    token: JoinToken,
    address: watch::Receiver<Option<IpAddr>>,
    proxy: Option<ProxyOptions>,
    running: Arc<Mutex<BTreeMap<u8, RunningNode>>>,
    tasks: Arc<TaskSet>,
}

impl Cluster {
    /// Starts them, if this is a server with peers. The first one has the name of the server.
    pub(crate) async fn start_client_nodes(&mut self, address: NodeAddress) -> Result<(), Error> {
        let own = self.parts.launcher.name_and_host();
        if let Some((_, host)) = &own {
            self.parts.nodes.options.note_advertised(host.clone()).await;
        }
        let (Some((server, _)), Some(api), Some(token)) = (own, &self.server, self.join_token())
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
            address: address.current.subscribe(),
            proxy: self.parts.proxy,
            running: Arc::default(),
            tasks: Arc::default(),
        };
        // The copy that a task has must not keep that task alive.
        let (tasks, copy) =
            (Arc::clone(&clients.tasks), Clients { tasks: Arc::default(), ..clients.clone() });
        let following = copy.follow(
            address,
            nodes.clone(),
            Arc::downgrade(&self.nodes),
            self.objects().clone(),
        );
        self.parts.nodes.clients = Some(clients);
        for number in 0..self.parts.agents {
            #[cfg(feature = "raft")]
            self.reclaim_node(&self.parts.nodes.name(number)).await?;
            let agent = self.start_node(number).await?;
            self.nodes.lock().await.insert(number, agent);
            tasks.spawn(role::label(
                self.parts.nodes.name(number),
                self.objects().clone(),
                self.cache().clone(),
            ));
        }
        tasks.spawn(following);
        Ok(())
    }
}

impl Clients {
    /// Restarts the agents if their address turns out to be another one. Their pods keep running.
    async fn follow(
        self,
        address: NodeAddress,
        launcher: NodeLauncher,
        nodes: WeakNodes,
        objects: Objects,
    ) {
        let Some((address, nodes)) = address.corrected().await.zip(nodes.upgrade()) else { return };
        tracing::info!(%address, "the nodes move to the address by which the other servers are reached");
        let mut nodes = nodes.lock().await;
        for (number, agent) in std::mem::take(&mut *nodes) {
            let name = agent.node_name().to_owned();
            if let Err(error) = agent.stop(StopMode::LeaveTasks).await {
                tracing::warn!(name, %error, "node did not stop cleanly");
            }
            drop(agent);
            // If this fails, the next agent first waits to see that nobody renews the lease.
            let lease = ObjectKey::namespaced("kube-node-lease", name.as_str());
            let _ = objects.delete(&Lease::group_kind(), &lease, DeleteOptions::default()).await;
            match Box::pin(self.start(&launcher, name, number, objects.clone())).await {
                Ok(agent) => drop(nodes.insert(number, agent)),
                Err(error) => {
                    tracing::error!(%error, %address, "a node cannot move: restart this server");
                }
            }
        }
    }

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
        (join.address, join.proxy, join.seams) =
            (*self.address.borrow(), self.proxy, seams.clone());
        join.ports = nodes.options.ports.for_node(number);
        join.taints.clone_from(&nodes.options.taints);
        join.needs_node_addresses = nodes.options.needs_node_addresses();
        let heartbeat = nodes.options.timing.heartbeat;
        let registration = Registration::new(join, &self.urls, &self.token, heartbeat).await?;
        let (address, store) = (registration.pod_addresses().host(), Some(objects.store().clone()));
        let context =
            NodeContext { name, dir: dir.join("run"), address, store, seams: seams.clone() };
        let mut options = nodes.options.agent(context, &dir, &nodes.executors).await?;
        nodes.options.configure(&mut options, &seams, number)?;
        let node = registration.start(options).await?;
        let agent = Arc::clone(node.agent());
        self.running.lock().insert(number, node);
        Ok(agent)
    }
}
