//! The running API server, and the files by which clients and nodes find it.

use crate::serving::keys::JOIN_TOKEN;
use crate::serving::{ApiService, Cause, Error, PodApi};
use quorate_api_client::JoinToken;
use quorate_seams::Task;
use quorate_server::pki::write_private;
use quorate_server::{Kubeconfig, Server};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

/// A running API server.
#[derive(Debug)]
pub struct RunningServer {
    server: Server,
    url: String,
    kubeconfig: Option<PathBuf>,
    join_token: Option<JoinToken>,
    /// Pods have a listener of their own.
    pods: PodApi,
    service: ApiService,
    /// The tasks that renew certificates.
    _renewals: Vec<Task<()>>,
}

impl RunningServer {
    pub(crate) fn new(
        server: Server,
        url: String,
        pods: PodApi,
        service: ApiService,
        renewals: Vec<Task<()>>,
    ) -> Self {
        Self { server, url, kubeconfig: None, join_token: None, pods, service, _renewals: renewals }
    }

    /// Writes the kubeconfig.
    pub(crate) fn with_kubeconfig(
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
    pub(crate) fn with_join_token(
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

    /// The address on which it listens.
    pub fn address(&self) -> SocketAddr {
        self.server.address()
    }

    /// The URLs at which a node of this process reaches it. A certificate from elsewhere may only fit the second.
    pub fn local_urls(&self) -> [String; 2] {
        let mut address = self.address();
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        [format!("https://{address}"), self.url.clone()]
    }

    /// The same API for an application's own server.
    pub fn service(&self) -> ApiService {
        self.service.clone()
    }

    /// Its URL at the start.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The path of the administrator's kubeconfig, if one was written.
    pub fn kubeconfig(&self) -> Option<&Path> {
        self.kubeconfig.as_deref()
    }

    /// The token with which nodes join, if they can.
    pub fn join_token(&self) -> Option<&JoinToken> {
        self.join_token.as_ref()
    }

    /// Stops the server once pending requests are answered.
    pub async fn stop(self) {
        tokio::join!(self.pods.stop(), self.server.stop());
    }
}
