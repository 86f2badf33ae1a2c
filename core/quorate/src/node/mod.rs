//! Nodes in this process: each is an agent with its executors.

#[cfg(feature = "server")]
pub(crate) mod clients;
mod context;
#[cfg(feature = "docker")]
mod docker;
mod options;
#[cfg(feature = "process")]
mod process;
#[cfg(feature = "wasm")]
mod wasm;

pub use context::NodeContext;
pub(crate) use context::{ExecutorFactory, executor_factory};
pub(crate) use options::{NodeOptions, node_settings};
pub use quorate_control_plane::NodeTiming;

use crate::Error;
use quorate_agent::pod_range::PodNetworks;
use quorate_agent::{Agent, PodAddresses};
use quorate_network::LoopbackRange;
use quorate_reconcile::Cache;
use quorate_resources::Objects;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use tokio::sync::Mutex;

/// What all nodes of this process have in common.
pub(crate) struct NodeLauncher {
    pub(crate) options: NodeOptions,
    pub(crate) executors: Vec<ExecutorFactory>,
    pub(crate) dir: PathBuf,
    /// Set if the nodes are clients of the API.
    #[cfg(feature = "server")]
    pub(crate) clients: Option<clients::Clients>,
}

/// The nodes that run in this process, by number.
pub(crate) type Nodes = Arc<Mutex<BTreeMap<u8, Arc<Agent>>>>;
pub(crate) type WeakNodes = Weak<Mutex<BTreeMap<u8, Arc<Agent>>>>;

impl NodeLauncher {
    /// The name of the node with this number.
    pub(crate) fn name(&self, number: u8) -> String {
        #[cfg(feature = "server")]
        if let Some(clients) = &self.clients {
            return clients.names[usize::from(number)].clone();
        }
        format!("node-{}", u16::from(number) + 1)
    }

    /// Starts the node with this number, for the first time or again.
    pub(crate) async fn start(
        &self,
        number: u8,
        range: LoopbackRange,
        objects: Objects,
        cache: Arc<Cache>,
    ) -> Result<Arc<Agent>, Error> {
        let name = self.name(number);
        #[cfg(feature = "server")]
        if let Some(clients) = &self.clients {
            return Box::pin(clients.start(self, name, number, objects)).await;
        }
        if let Some(source) = self.options.image_source() {
            quorate_controllers::expect_node(&objects, source).await?;
        }
        let dir = self.dir.join(&name);
        let seams = objects.seams().clone();
        let pods = PodAddresses::new(self.options.pod_range(range).node_subnet(number), 24);
        let pods = pods.map_err(|reason| Error::Node { node: name.clone(), reason })?;
        let context = NodeContext {
            name: name.clone(),
            dir: dir.join("run"),
            address: pods.host(),
            store: Some(objects.store().clone()),
            seams: seams.clone(),
        };
        let mut options = self.options.agent(context, &dir, &self.executors).await?;
        options.pod_addresses = pods;
        let mut agent = Agent::builder(control_plane(objects), cache, options);
        agent =
            match (self.options.refused_networks().map(str::to_owned), self.options.pod_networks) {
                (_, PodNetworks::Never) => agent,
                // Events tell pods about it only if network namespaces were requested explicitly.
                (Some(reason), PodNetworks::Always) => agent.shared_network(reason),
                _ => agent.pod_networks(),
            };
        let agent = self.options.configure(&seams)?(agent).start().await;
        agent.map(Arc::new).map_err(|error| Error::node(&name, &error))
    }
}

/// The view of the control plane for an agent in this process.
pub(crate) fn control_plane(objects: Objects) -> impl quorate_agent::ControlPlane {
    #[cfg(feature = "server")]
    let objects = quorate_agent::WithTokens::new(objects, |objects, account, request| {
        Box::pin(quorate_serving::create_account_token(objects, account, request))
    });
    objects
}
