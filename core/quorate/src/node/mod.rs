//! Nodes in this process: each is an agent with its executors.

mod abandoned;
#[cfg(feature = "server")]
pub(crate) mod address;
mod check;
#[cfg(feature = "server")]
pub(crate) mod clients;
mod config;
mod context;
#[cfg(feature = "worker")]
pub(crate) mod detected_address;
#[cfg(feature = "docker")]
mod docker;
#[cfg(feature = "worker")]
pub(crate) mod last_address;
#[cfg(feature = "server")]
mod monitoring;
#[cfg(feature = "oci")]
mod oci;
#[cfg(feature = "oci")]
mod oci_runtime;
mod options;
#[cfg(feature = "process")]
mod process;
#[cfg(all(feature = "raft", feature = "server"))]
mod restored;
#[cfg(feature = "server")]
pub(crate) mod role;
mod stop_pods;
#[cfg(feature = "wasm")]
mod wasm;
mod wasm_settings;

pub use config::NodeConfig;
pub use context::NodeContext;
pub(crate) use context::{ExecutorFactory, executor_factory};
pub(crate) use options::{NodeOptions, node_settings};
pub use quorate_control_plane::NodeTiming;
pub use wasm_settings::maybe_wasm_worker;

use crate::Error;
use futures::future::join_all;
use quorate_agent::pod_range::PodNetworks;
use quorate_agent::{Agent, PodAddresses, StopMode, init};
use quorate_network::ClusterRange;
use quorate_reconcile::Cache;
use quorate_resources::Objects;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use tokio::sync::Mutex;

/// What all nodes of this process have in common.
#[derive(Clone)]
pub(crate) struct NodeLauncher {
    pub(crate) options: NodeOptions,
    pub(crate) executors: Vec<ExecutorFactory>,
    pub(crate) dir: PathBuf,
    pub(crate) has_proxy: bool,
    /// Set if the nodes are clients of the API.
    #[cfg(feature = "server")]
    pub(crate) clients: Option<clients::Clients>,
    /// Set if the cluster serves its API.
    #[cfg(feature = "server")]
    pub(crate) kubelet_ports: Option<Arc<monitoring::KubeletPorts>>,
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
        range: ClusterRange,
        objects: Objects,
        cache: Arc<Cache>,
    ) -> Result<Arc<Agent>, Error> {
        let name = self.name(number);
        #[cfg(feature = "server")]
        if let Some(clients) = &self.clients {
            return Box::pin(clients.start(self, name, number, objects)).await;
        }
        #[cfg(feature = "server")]
        if let Some(ports) = &self.kubelet_ports {
            ports.close(number).await;
        }
        if let Some(source) = self.options.image_source() {
            quorate_controllers::expect_node(&objects, source).await?;
        }
        let dir = self.dir.join(&name);
        let seams = objects.seams().clone();
        let default = || PodAddresses::new(range.node_subnet(number), 24);
        let pods = self.options.networks.as_ref().map_or_else(default, |it| it.node(number));
        let pods = pods.map_err(|reason| Error::node_message(&name, reason))?;
        let context = NodeContext {
            name: name.clone(),
            dir: dir.join("run"),
            address: pods.host(),
            store: Some(objects.store().clone()),
            seams: seams.clone(),
        };
        let mut options = self.options.agent(context, &dir, &self.executors).await?;
        #[cfg(feature = "oci")]
        if self.options.image_source() == Some(quorate_kinds::runtime_class::ImageSource::None)
            && options.executors.iter().any(|it| it.kind() == quorate_kinds::runtime_class::OCI)
        {
            quorate_controllers::expect_oci_node(&objects).await?;
        }
        options.pod_addresses = pods;
        #[cfg(feature = "server")]
        let server = self
            .listen(number, &options, &seams.clock)
            .await
            .inspect(|it| options.port = Some(it.port()));
        options.has_service_proxy = self.has_proxy;
        match (self.options.refused_networks(), self.options.pod_networks) {
            (_, PodNetworks::Never) => {}
            // Events tell pods the reason only if network namespaces were requested explicitly.
            (Some(reason), PodNetworks::Always) => {
                options.shared_network_reason = Some(reason.to_owned());
            }
            _ => options.pod_networks = true,
        }
        self.options.configure(&mut options, &seams, number)?;
        let agent = Agent::start(control_plane(objects), cache, options).await;
        let agent = Arc::new(agent.map_err(|error| Error::node(&name, error))?);
        #[cfg(feature = "server")]
        if let Some((ports, server)) = self.kubelet_ports.as_ref().zip(server) {
            ports.serve(number, server, agent.clone(), seams.clock);
        }
        Ok(agent)
    }
}

/// Stops all nodes at once with their pods, if the mode or a shutdown of the machine asks for that. The API still
/// serves, because pods may need it to terminate.
pub(crate) async fn stop_with_pods(nodes: &Nodes, mode: StopMode) -> Result<(), Error> {
    let nodes: Vec<Arc<Agent>> = nodes.lock().await.values().cloned().collect();
    let mode = if nodes.is_empty() { StopMode::LeaveTasks } else { init::stop_mode(mode).await };
    let stop = |node: Arc<Agent>| async move {
        node.stop(mode).await.map_err(|error| Error::node(node.node_name(), error))
    };
    let stopping: Vec<_> =
        nodes.into_iter().filter(|_| mode != StopMode::LeaveTasks).map(stop).collect();
    join_all(stopping).await.into_iter().collect()
}

/// The view of the control plane for an agent in this process.
pub(crate) fn control_plane(objects: Objects) -> impl quorate_agent::ControlPlane {
    #[cfg(feature = "server")]
    let objects = quorate_agent::WithTokens::new(objects, |objects, account, request| {
        Box::pin(quorate_control_plane::serving::create_account_token(objects, account, request))
    });
    objects
}
