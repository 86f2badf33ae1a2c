//! Connects `quorate-serving` to the parts of a cluster: its nodes, scheduler, metrics and maintenance.

#[cfg(feature = "raft")]
mod maintenance;
mod metrics;

use crate::members::StoreHandle;
use crate::{Cluster, Error};
use async_trait::async_trait;
use metrics::ClusterMetrics;
use quorate_kubelet_api::{NodeClient, Pods, RemoteNodes};
use quorate_server::access::JoinTokens;
use quorate_server::{Api, PodReach};
use quorate_serving::{
    BoundServer, Cause, ExplainPaths, NetworkPaths, NodeKeys, PodApi, Reserve, RunningServer,
    Storage,
};
use quorate_store::SharedStore;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

impl Cluster {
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
    #[cfg(feature = "worker")]
    #[must_use]
    pub fn join_token(&self) -> Option<&quorate_api_client::JoinToken> {
        self.server.as_ref()?.join_token()
    }

    /// Lets pods reach the API as in Kubernetes: at the Service `kubernetes`, with the token of their service account.
    /// It ends when the returned value is dropped. [`ClusterBuilder::serve`](crate::ClusterBuilder::serve) includes
    /// this; call it if the application serves no API otherwise. It listens on this machine only.
    ///
    /// # Errors
    /// No port is free, or the store does not answer.
    pub async fn serve_pods(&self) -> Result<PodApi, Error> {
        Ok(quorate_serving::serve_pods(&self.storage()).await?)
    }

    /// Starts to serve. If that fails, the cluster is stopped, because the caller gets no handle to it. `reach` is the
    /// route to webhooks that run in pods.
    pub(crate) async fn serve(
        mut self,
        server: BoundServer,
        reach: PodReach,
        ingresses: bool,
    ) -> Result<Self, Error> {
        let storage = self.storage();
        let api = |keys: Option<&NodeKeys>| {
            let network = NetworkPaths::new(&storage, ingresses);
            Ok(self.api(keys, &reach)?.with_paths(Arc::new(network)))
        };
        match server.serve(&storage, cfg!(feature = "worker"), api).await {
            Ok(running) => {
                self.server = Some(running);
                Ok(self)
            }
            Err(error) => {
                if let Err(error) = self.shutdown().await {
                    tracing::warn!(%error, "cluster did not shut down cleanly");
                }
                Err(error.into())
            }
        }
    }

    fn storage(&self) -> Storage {
        Storage::new(self.objects().clone(), self.cache().clone(), Arc::new(self.handle.clone()))
    }

    fn api(&self, keys: Option<&NodeKeys>, reach: &PodReach) -> Result<Api, Cause> {
        let remote = keys.map(|keys| self.remote_nodes(keys)).transpose()?;
        let pods = Arc::new(Pods::new(self.cache().clone(), self.nodes.clone(), remote));
        reach.set(pods.clone());
        let api = Api::new(self.objects().clone())
            .with_metrics(Arc::new(ClusterMetrics::of(self)))
            .with_paths(Arc::new(ExplainPaths::new(self.explainer())));
        #[cfg(feature = "raft")]
        let api =
            api.with_paths(Arc::new(quorate_admin::MaintenancePaths::new(self.handle.clone())));
        Ok(api.with_logs(pods.clone()).with_streams(pods))
    }

    fn remote_nodes(&self, keys: &NodeKeys) -> Result<RemoteNodes, Cause> {
        let clock = &self.objects().seams().clock;
        let (identity, renewal) = keys.client_identity(clock.clone())?;
        let client = NodeClient::new(self.cache().clone(), clock.clone(), keys.secret());
        let tokens = JoinTokens::new(self.objects().clone());
        Ok(RemoteNodes::new(client.with_certificate(identity), tokens, renewal))
    }
}

#[async_trait]
impl Reserve for StoreHandle {
    async fn store(&self) -> Option<SharedStore> {
        self.running().await.first().map(|member| member.reserve())
    }
}

impl From<quorate_serving::Error> for Error {
    fn from(error: quorate_serving::Error) -> Self {
        match error {
            quorate_serving::Error::Setting { field, reason } => Self::Builder { field, reason },
            quorate_serving::Error::Io { path, source } => Self::Io { path, source },
            quorate_serving::Error::Serve { address, source } => Self::Serve { address, source },
            other => Self::other(other),
        }
    }
}
