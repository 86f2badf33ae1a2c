//! Serving the Kubernetes API over HTTP.

use super::ClusterBuilder;
use crate::serve::PendingServer;
use crate::{Error, ServeOptions};
use quorate_control_plane::serving::BoundServer;
use quorate_embedded::MemberLauncher;
use quorate_seams::Seams;
use quorate_server::{PodReach, Webhooks};
use std::sync::Arc;

impl ClusterBuilder {
    /// Whether a part of this crate will use TLS. Even a server with plain HTTP serves pods over TLS, and a server with
    /// peers reaches the nodes of other processes over TLS. The members of the store check their own need.
    pub(super) fn needs_tls(&self) -> bool {
        #[cfg(feature = "raft")]
        if self.join.is_enabled {
            return true;
        }
        self.serve.is_some()
            || self.components.ingress == Some(true)
            || self.peer_launcher.is_some()
    }

    /// Binds the address, and adds admission by webhooks and policies. That applies even if the API is not served.
    pub(super) async fn bind_server(
        &mut self,
        launcher: &dyn MemberLauncher,
        seams: &Seams,
    ) -> Result<PendingServer, Error> {
        let dir = self.store.data_dir.clone();
        let shared = self.peer_launcher.is_some();
        if launcher.name_and_host().is_some() && self.agents > 0 {
            // These nodes are clients of the API, with certificates.
            if !self.serve.get_or_insert_with(|| ServeOptions::new("127.0.0.1:0").tls()).has_tls() {
                let reason = "of a server with peers need an API with TLS: add ServeOptions::tls";
                return Err(Error::Builder { field: "agents", reason: reason.to_owned() });
            }
        }
        let bound = match self.serve.take() {
            Some(options) => {
                let options =
                    self.node.external_ips.iter().copied().fold(options, ServeOptions::external_ip);
                Some(BoundServer::bind(options, dir, shared, seams).await?)
            }
            None => None,
        };
        self.metrics =
            self.metrics.take().or_else(|| Some(Arc::new(bound.as_ref()?.metrics()) as _));
        let reach = PodReach::default();
        self.admission.push(Arc::new(Webhooks::new(reach.clone())));
        Ok(PendingServer {
            bound,
            reach,
            #[cfg(feature = "raft")]
            chosen: self.join.chosen,
            ingresses: self.ingress.is_some(),
            #[cfg(feature = "raft")]
            joined: self.join.target.take().map(|(_, token)| token),
            #[cfg(feature = "raft")]
            credentials: self.join.credentials.take(),
        })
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
