//! Connects `quorate_control_plane::serving` to the parts of a cluster: its nodes, scheduler, metrics and maintenance.

#[cfg(feature = "raft")]
mod join;
#[cfg(feature = "raft")]
mod maintenance;
mod metrics;

use crate::maintenance::StoreHandle;
use crate::node::address::NodeAddress;
use crate::node::detected_address::DetectedAddress;
use crate::node::last_address::LastAddress;
use crate::node::role;
use crate::{Cluster, Error};
use metrics::ClusterMetrics;
use quorate_api_client::JoinToken;
use quorate_control_plane::serving::{
    ApiService, BoundServer, Cause, ExplainPaths, NetworkPaths, NodeKeys, PodApi, Reserve,
    RunningServer, Storage,
};
use quorate_macros::async_impl;
use quorate_server::{Api, PodReach};
use quorate_store::SharedStore;
use quorate_worker::kubelet_api::{NodeClient, Pods, RemoteNodes, Tunnels};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

/// An API server that waits for its cluster.
pub(crate) struct PendingServer {
    /// `None` if the API is not served.
    pub(crate) bound: Option<BoundServer>,
    /// The route to webhooks that run in pods.
    pub(crate) reach: PodReach,
    /// The advertised address, if this server has chosen it.
    #[cfg(feature = "raft")]
    pub(crate) chosen: Option<std::net::IpAddr>,
    pub(crate) ingresses: bool,
    /// The token that this server was given to join with.
    #[cfg(feature = "raft")]
    pub(crate) joined: Option<JoinToken>,
    /// What a new cluster is founded with.
    #[cfg(feature = "raft")]
    pub(crate) credentials: Option<crate::ClusterCredentials>,
}

impl PendingServer {
    /// Finishes the start. If that fails, the cluster is stopped, because the caller gets no handle to it.
    pub(crate) async fn serve(self, mut cluster: Cluster) -> Result<Cluster, Error> {
        let Err(error) = self.start(&mut cluster).await else { return Ok(cluster) };
        if let Err(error) = cluster.shutdown().await {
            tracing::warn!(%error, "cluster did not shut down cleanly");
        }
        Err(error)
    }

    async fn start(self, cluster: &mut Cluster) -> Result<(), Error> {
        let Some(bound) = self.bound else {
            if cluster.parts.launcher.peer_scheme().is_some() {
                let keys =
                    NodeKeys::of_cluster(cluster.objects(), cluster.parts.data_dir.as_deref())
                        .await;
                keys.and_then(|keys| cluster.reach_nodes(&keys)).map_err(Error::Other)?;
            }
            return Ok(());
        };
        #[cfg(feature = "raft")]
        let servers = cluster.register(&bound, self.credentials.as_ref()).await?;
        #[cfg(feature = "raft")]
        let bound = bound.with_servers(servers);
        #[cfg(feature = "raft")]
        if let Some((dir, chosen)) = cluster.parts.data_dir.as_ref().zip(self.chosen) {
            quorate_network::own_address::SavedAddress::of_server(dir).save(chosen);
        }
        let address = NodeAddress::choose(cluster).await;
        let current = *address.current.borrow();
        if let Some((dir, current)) = cluster.parts.data_dir.as_deref().zip(current) {
            LastAddress::of(dir).save(current);
            if cluster.parts.nodes.options.detects_address {
                let detected = DetectedAddress::new(current, dir, &cluster.parts.seams.clock);
                cluster.parts.nodes.options.detected = detected;
            }
        }
        let bound = bound.with_node_address(address.current.subscribe());
        let has_own_nodes = !cluster.nodes.lock().await.is_empty();
        let bound =
            bound.with_pod_gateway(cluster.parts.nodes.pod_gateway().filter(|_| has_own_nodes));
        let storage = cluster.storage();
        let api = |keys: Option<&NodeKeys>| {
            keys.map(|keys| cluster.reach_nodes(keys)).transpose()?;
            let network = NetworkPaths::new(&storage, self.ingresses);
            Ok(cluster.server_api(&self.reach).with_paths(Arc::new(network)))
        };
        cluster.server = Some(bound.serve(&storage, api).await?);
        if let Some(ports) = cluster.parts.nodes.kubelet_ports.as_ref().filter(|_| has_own_nodes) {
            ports.api.get_or_init(|| cluster.api_service());
            if let Some(tunnels) = cluster.tunnels() {
                ports.tunnels.get_or_init(|| tunnels.clone());
                cluster.nodes.lock().await.values().for_each(|agent| tunnels.add_local(agent));
            }
            let label = role::label(
                cluster.parts.nodes.name(0),
                cluster.objects().clone(),
                cluster.cache().clone(),
            );
            cluster.tasks.lock().push(quorate_seams::spawn(label));
        }
        #[cfg(feature = "raft")]
        cluster.check_same_cluster(self.joined.as_ref())?;
        #[cfg(feature = "raft")]
        cluster.use_tunnels_of_peers()?;
        cluster.start_client_nodes(address).await?;
        #[cfg(feature = "raft")]
        cluster.vote().await?;
        Ok(())
    }
}

impl Cluster {
    /// The API as a `tower` service with authentication and roles, for the application's own HTTP server:
    /// `router.fallback_service(cluster.api_service())` in axum. It does not need
    /// [`ClusterBuilder::serve`](crate::ClusterBuilder::serve), but has its authenticators and its audit log.
    #[must_use]
    pub fn api_service(&self) -> ApiService {
        let unserved =
            || ApiService::new(self.server_api(&PodReach::default()), self.storage(), Vec::new());
        self.server.as_ref().map_or_else(unserved, RunningServer::service)
    }

    /// A client of kube-rs with the administrator's permissions. Its requests do not leave the process, so it needs neither
    /// [`ClusterBuilder::serve`](crate::ClusterBuilder::serve) nor credentials. Needs the feature `kube`.
    ///
    /// # Panics
    /// If called outside a tokio runtime.
    #[cfg(feature = "kube")]
    #[must_use]
    pub fn client(&self) -> quorate_server::kube::Client {
        self.api_service().unsecured().client()
    }

    /// The address at which the API is served; `None` if it is not.
    #[must_use]
    pub fn api_address(&self) -> Option<SocketAddr> {
        self.server.as_ref().map(RunningServer::address)
    }

    /// The URL of the API, as in the kubeconfig at the start.
    #[must_use]
    pub fn api_url(&self) -> Option<&str> {
        self.server.as_ref().map(RunningServer::url)
    }

    /// The path of the administrator's kubeconfig, if one was written.
    #[must_use]
    pub fn kubeconfig(&self) -> Option<&Path> {
        self.server.as_ref()?.kubeconfig()
    }

    /// The token with which a [`Worker`](crate::Worker) joins this cluster, if its API is served with TLS. It is also
    /// in the file `join-token` of the data directory, and does not change when the cluster restarts.
    #[must_use]
    pub fn join_token(&self) -> Option<&JoinToken> {
        self.server.as_ref()?.join_token()
    }

    /// Lets pods reach the API as in Kubernetes: at the Service `kubernetes`, with the token of their service account.
    /// It ends when the returned value is dropped. [`ClusterBuilder::serve`](crate::ClusterBuilder::serve) includes
    /// this; call it if the application serves no API otherwise. It listens on this machine only.
    ///
    /// # Errors
    /// No port is free, or the store does not answer.
    pub async fn serve_pods(&self) -> Result<PodApi, Error> {
        Ok(quorate_control_plane::serving::serve_pods(&self.storage()).await?)
    }

    fn storage(&self) -> Storage {
        Storage::new(
            self.objects().clone(),
            self.cache().clone(),
            Arc::new(self.handle.0.store.clone()),
        )
    }

    fn server_api(&self, reach: &PodReach) -> Api {
        let (nodes, remote) = (self.handle.0.nodes.clone(), self.handle.0.remote.get().cloned());
        let pods = Arc::new(Pods::new(self.cache().clone(), nodes, remote));
        reach.set_weak(Arc::<Pods>::downgrade(&pods));
        let api = Api::new(self.objects().clone())
            .with_cache(self.cache().clone())
            .with_metrics(Arc::new(ClusterMetrics::of(self)))
            .with_paths(Arc::new(ExplainPaths::new(self.explainer())));
        #[cfg(any(feature = "process", feature = "wasm"))]
        let api = api.with_paths(Arc::new(crate::blobs::paths::BlobPaths(self.blobs())));
        #[cfg(feature = "raft")]
        let api = api.with_paths(Arc::new(quorate_control_plane::admin::MaintenancePaths::new(
            self.handle.0.store.clone(),
        )));
        let api =
            self.tunnels().into_iter().fold(api, |api, it| api.with_tunnels(Arc::new(it.clone())));
        api.with_logs(pods.clone()).with_streams(pods)
    }

    fn tunnels(&self) -> Option<&Tunnels> {
        self.handle.0.remote.get()?.tunnels()
    }

    /// Lets the API and all handles reach pods on nodes in other processes.
    fn reach_nodes(&self, keys: &NodeKeys) -> Result<(), Cause> {
        let clock = &self.objects().seams().clock;
        let (identity, renewal) = keys.client_identity(clock.clone())?;
        let client = NodeClient::new(self.cache().clone(), clock.clone(), identity);
        let client = client.with_tunnels(Tunnels::new(self.objects().seams()));
        let remote = RemoteNodes::new(client, renewal);
        self.handle.0.remote.get_or_init(|| Arc::new(remote));
        Ok(())
    }
}

#[async_impl]
impl Reserve for StoreHandle {
    async fn store(&self) -> Option<SharedStore> {
        self.instance.maintenance().running().first().map(|member| member.reserve())
    }
}

impl From<quorate_control_plane::serving::Error> for Error {
    fn from(error: quorate_control_plane::serving::Error) -> Self {
        match error {
            quorate_control_plane::serving::Error::Setting { field, reason } => {
                Self::Builder { field, reason }
            }
            quorate_control_plane::serving::Error::Io { path, source } => Self::Io { path, source },
            quorate_control_plane::serving::Error::Serve { address, source } => {
                Self::Serve { address, source }
            }
            other => Self::other(other),
        }
    }
}
