//! Nodes in this process: each is an agent with its executors.

#[cfg(feature = "server")]
mod agent_objects;

use crate::Error;
use crate::builder::NodeOptions;
use crate::range::OwnNetworks;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use quorate_agent::{Agent, PodAddresses};
use quorate_executor::SharedExecutor;
use quorate_network::LoopbackRange;
use quorate_reconcile::Cache;
use quorate_resources::Objects;
use quorate_seams::Seams;
use quorate_store::SharedStore;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The node that an executor is created for.
#[derive(Clone, Debug)]
pub struct NodeContext {
    /// Name of the node.
    pub name: String,
    /// Directory for the executor's files, separate for each node.
    pub dir: PathBuf,
    /// Address of the node. The cluster's pods and Services have other addresses in the same /16.
    pub address: Ipv4Addr,
    /// The store, if the node shares a process with it.
    pub store: Option<SharedStore>,
    /// Clock, randomness and disk of the cluster.
    pub seams: Seams,
}

/// Creates one executor for each node.
pub(crate) type ExecutorFactory =
    Arc<dyn Fn(NodeContext) -> BoxFuture<'static, Result<SharedExecutor, Error>> + Send + Sync>;

/// A factory of executors that need no async code to be created.
pub(crate) fn executor_factory(
    make: impl Fn(&NodeContext) -> Result<SharedExecutor, Error> + Send + Sync + 'static,
) -> ExecutorFactory {
    Arc::new(move |context| ready(make(&context)).boxed())
}

/// What all nodes of this process have in common.
pub(crate) struct NodeRecipe {
    pub(crate) options: NodeOptions,
    pub(crate) executors: Vec<ExecutorFactory>,
    pub(crate) dir: PathBuf,
}

/// The nodes that run in this process, by number.
pub(crate) type Nodes = Arc<Mutex<BTreeMap<u8, Arc<Agent>>>>;

impl NodeRecipe {
    /// The name of the node with this number.
    pub(crate) fn name(number: u8) -> String {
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
        let name = Self::name(number);
        let dir = self.dir.join(&name);
        let seams = objects.seams().clone();
        let networks = self.options.networks(range);
        let pods = PodAddresses::new(networks.range.node_subnet(number), 24);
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
        agent = match (networks.refused, self.options.pod_networks) {
            (_, OwnNetworks::Never) => agent,
            // Events tell pods about it only if network namespaces were requested explicitly.
            (Some(reason), OwnNetworks::Always) => agent.shared_network(reason),
            _ => agent.pod_networks(),
        };
        let agent = self.options.configure(&seams)?(agent).start().await;
        agent.map(Arc::new).map_err(|error| Error::node(&name, &error))
    }
}

/// The view of the control plane for an agent in this process.
pub(crate) fn control_plane(objects: Objects) -> impl quorate_agent::ControlPlane {
    #[cfg(feature = "server")]
    let objects = agent_objects::AgentObjects(objects);
    objects
}
