//! Serving the Kubernetes API over HTTP.

use super::ClusterBuilder;
use crate::{Cluster, Error, ServeOptions};
use quorate_seams::Seams;
use quorate_server::{PodReach, Webhooks};
use quorate_serving::BoundServer;
use std::sync::Arc;

/// An API server that waits for its cluster.
pub(super) struct PendingServer {
    /// `None` if the API is not served.
    bound: Option<BoundServer>,
    reach: PodReach,
    ingresses: bool,
}

impl PendingServer {
    pub(super) async fn serve(self, cluster: Cluster) -> Result<Cluster, Error> {
        match self.bound {
            Some(server) => cluster.serve(server, self.reach, self.ingresses).await,
            None => Ok(cluster),
        }
    }
}

impl ClusterBuilder {
    /// Binds the address, and adds admission by webhooks and policies. That applies even if the API is not served.
    pub(super) async fn bind_server(&mut self, seams: &Seams) -> Result<PendingServer, Error> {
        let (dir, shared) = (self.data_dir.clone(), self.peer_launcher.is_some());
        let bound = match self.serve.take() {
            Some(options) => Some(BoundServer::bind(options, dir, shared, seams).await?),
            None => None,
        };
        let reach = PodReach::default();
        self.admission.push(Arc::new(Webhooks::new(reach.clone())));
        Ok(PendingServer { bound, reach, ingresses: self.ingress.is_some() })
    }

    /// Serves the Kubernetes API over HTTP, for `kubectl` and every other client: `get`, `apply`, `logs`, `exec`,
    /// `attach`, `cp`, `port-forward`, `top`. With only an address, it is plain HTTP and reachable only from this
    /// machine; [`ServeOptions`] configures TLS, users and roles. Needs the feature `server`.
    ///
    /// ```no_run
    /// use quorate::{Cluster, ServeOptions};
    ///
    /// # async fn example() -> Result<(), quorate::Error> {
    /// let cluster = Cluster::builder()
    ///     .data_dir("data")
    ///     .agents(3)
    ///     .serve(ServeOptions::new("0.0.0.0:6443").tls())
    ///     .start()
    ///     .await?;
    /// if let Some(file) = cluster.kubeconfig() {
    ///     println!("export KUBECONFIG={}", file.display());
    /// }
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn serve(mut self, options: impl Into<ServeOptions>) -> Self {
        self.serve = Some(options.into());
        self
    }
}
