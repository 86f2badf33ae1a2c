//! The running API server, and the files by which clients and nodes find it.

use super::join::JoinToken;
use super::{Cause, JOIN_TOKEN};
use crate::control_plane::PodApi;
use crate::{Cluster, Error};
use quorate_seams::Task;
use quorate_server::pki::write_private;
use quorate_server::{Kubeconfig, Server};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// A running API server.
#[derive(Debug)]
pub(crate) struct Served {
    server: Server,
    url: String,
    kubeconfig: Option<PathBuf>,
    #[cfg_attr(not(feature = "worker"), allow(dead_code, reason = "no node can use it"))]
    join_token: Option<JoinToken>,
    /// Pods have a listener of their own.
    pods: Option<PodApi>,
    /// The tasks that renew certificates.
    _renewals: Vec<Task<()>>,
}

impl Served {
    pub(super) fn new(server: Server, url: String) -> Self {
        Self { server, url, kubeconfig: None, join_token: None, pods: None, _renewals: Vec::new() }
    }

    pub(super) fn for_pods(self, pods: PodApi) -> Self {
        Self { pods: Some(pods), ..self }
    }

    pub(super) fn renewed_by(self, renewals: Vec<Task<()>>) -> Self {
        Self { _renewals: renewals, ..self }
    }

    /// Writes the kubeconfig.
    pub(super) fn announced(
        mut self,
        kubeconfig: &Kubeconfig,
        path: Option<PathBuf>,
    ) -> Result<Self, Cause> {
        if let Some(path) = &path {
            kubeconfig.write(path).map_err(|source| Error::Io { path: path.clone(), source })?;
        }
        self.kubeconfig = path;
        Ok(self)
    }

    /// Writes the join token, if nodes can join.
    pub(super) fn joined_by(
        mut self,
        token: Option<JoinToken>,
        dir: Option<&Path>,
    ) -> Result<Self, Cause> {
        if let (Some(token), Some(dir)) = (&token, dir) {
            let path = dir.join(JOIN_TOKEN);
            let written = write_private(&path, token.to_string().as_bytes());
            written.map_err(|source| Error::Io { path, source })?;
        }
        self.join_token = token;
        Ok(self)
    }

    /// Stops the server once pending requests are answered.
    pub(crate) async fn stop(self) {
        let pods = async {
            if let Some(pods) = self.pods {
                pods.stop().await;
            }
        };
        tokio::join!(pods, self.server.stop());
    }
}

impl Cluster {
    /// The address at which the API is served; `None` if it is not.
    #[must_use]
    pub fn api_address(&self) -> Option<SocketAddr> {
        self.served.as_ref().map(|served| served.server.address())
    }

    /// The URL of the API, as in the kubeconfig at the start.
    #[must_use]
    pub fn api_url(&self) -> Option<&str> {
        self.served.as_ref().map(|served| served.url.as_str())
    }

    /// The path of the administrator's kubeconfig, if one was written.
    #[must_use]
    pub fn kubeconfig(&self) -> Option<&Path> {
        self.served.as_ref()?.kubeconfig.as_deref()
    }

    /// The token with which a [`Worker`](crate::Worker) joins this cluster, if its API is served with TLS. It is also
    /// in the file `join-token` of the data directory, and does not change when the cluster restarts.
    #[cfg(feature = "worker")]
    #[must_use]
    pub fn join_token(&self) -> Option<&JoinToken> {
        self.served.as_ref()?.join_token.as_ref()
    }
}
