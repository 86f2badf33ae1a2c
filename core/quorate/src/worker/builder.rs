//! Configures a node with a process of its own, and joins it to its cluster.

use super::Worker;
use crate::component::Components;
use crate::node::detected_address::DetectedAddress;
use crate::node::last_address::LastAddress;
use crate::node::{NodeOptions, node_settings};
use crate::paths::absolute;
use crate::{Component, Error, NodeConfig, NodeContext};
use quorate_agent::PodAddresses;
use quorate_api_client::JoinToken;
use quorate_embedded::DirLock;
use quorate_network::ProxyOptions;
use quorate_types::name::check_dns_subdomain;
use quorate_worker::{JoinOptions, Registration};
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// Configures a [`Worker`].
pub struct WorkerBuilder {
    options: JoinOptions,
    node: NodeOptions,
    components: Components,
    proxy: ProxyOptions,
    manifests: Option<PathBuf>,
    host: Option<String>,
}

node_settings!(WorkerBuilder);

impl fmt::Debug for WorkerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerBuilder")
            .field("name", &self.options.name)
            .field("dir", &self.options.dir)
            .finish_non_exhaustive()
    }
}

impl Worker {
    /// Returns a builder for a node. The name must be unique in the cluster, and no other node may use the directory.
    pub fn builder(name: impl Into<String>, dir: impl Into<PathBuf>) -> WorkerBuilder {
        let options = JoinOptions::new(name.into(), absolute(dir));
        WorkerBuilder {
            options,
            node: NodeOptions::default(),
            components: Components::default(),
            proxy: ProxyOptions::default(),
            manifests: None,
            host: None,
        }
    }

    /// The name under which the node in this directory has joined, if that is recorded.
    #[must_use]
    #[doc(hidden)]
    pub fn name_in(dir: impl AsRef<Path>) -> Option<String> {
        quorate_worker::joined_name(dir.as_ref())
    }
}

impl WorkerBuilder {
    /// Changes settings of the node: labels, resources, volumes, plugins and ports. Several calls add up.
    #[must_use]
    pub fn node(mut self, configure: impl FnOnce(NodeConfig) -> NodeConfig) -> Self {
        self.node = configure(NodeConfig(self.node)).0;
        self
    }

    /// A directory with manifests of static pods, which the node runs whether or not it can reach a server.
    #[must_use]
    pub fn manifests(mut self, dir: impl Into<PathBuf>) -> Self {
        self.manifests = Some(absolute(dir));
        self
    }

    /// The address of the machine at which servers reach this node. By default it is the one by which the node first
    /// reaches them; if that is a loopback address, one that only this machine reaches. The address of a NAT
    /// becomes the node's `ExternalIP`.
    #[must_use]
    pub fn address(mut self, address: IpAddr) -> Self {
        self.options.address = Some(address);
        self
    }

    /// Like [`Self::address`], with a DNS name or an IP address. If that is none of this machine's addresses, the node
    /// has the one towards the servers. Needs the feature `server`.
    #[cfg(feature = "server")]
    #[must_use]
    pub fn advertise(self, host: impl Into<String>) -> Self {
        Self { host: Some(host.into()), ..self }
    }

    /// Sets the pod addresses of this node. The machine must own them, and other nodes must be able to reach them; pods
    /// then share the machine's network.
    ///
    /// By default the cluster assigns a range. It consists of private addresses if the cluster has
    /// [`pod_networks`](crate::NetworkConfig::pod_networks): nodes then reach each other's pods via
    /// [`Self::address`]. Otherwise these are loopback addresses, which only nodes on the same machine can reach.
    #[must_use]
    pub fn pod_addresses(mut self, range: PodAddresses) -> Self {
        self.options.pod_addresses = Some(range);
        self
    }

    /// Options of the service proxy. If several nodes share a machine, one of their proxies is active.
    #[must_use]
    pub fn proxy_options(mut self, options: ProxyOptions) -> Self {
        self.proxy = options;
        self
    }

    /// Switches a component on again: see [`Self::disable`].
    #[must_use]
    pub fn enable(mut self, component: Component) -> Self {
        self.components.set(component, true);
        self
    }

    /// Switches a component off. Of all components, a worker runs only [`Component::ServiceProxy`] by its own choice; the
    /// servers decide on the others.
    #[must_use]
    pub fn disable(mut self, component: Component) -> Self {
        self.components.set(component, false);
        self
    }

    /// Like [`Self::join`] with `QUORATE_URL` and `QUORATE_TOKEN` or `QUORATE_TOKEN_FILE`. Once the node has joined,
    /// the token or its file may be gone.
    ///
    /// # Errors
    /// They are not set, or as for [`Self::join`].
    pub async fn join_from_env(self) -> Result<Worker, Error> {
        let found = match (quorate_api_client::join_from_env(), std::env::var("QUORATE_URL")) {
            (Err(error), Ok(urls)) if self.options.dir.join("node.pem").exists() => {
                tracing::info!(%error, "starting without a token");
                return self.rejoin(urls.split(',')).await;
            }
            (found, _) => found?,
        };
        let (servers, token) =
            found.ok_or("QUORATE_URL and QUORATE_TOKEN must be set to join a cluster")?;
        self.join(servers, &token).await
    }

    /// Joins the cluster behind these URLs, or rejoins it. The first time, this waits until a server answers; later the
    /// node starts even if no server can be reached, but waits for its machine to have an address if it had one before.
    ///
    /// # Errors
    /// An invalid setting, a token that the cluster rejects, a directory that cannot be used, or an agent on another
    /// machine that is running under the same name.
    pub async fn join<S: AsRef<str>>(
        self,
        servers: impl IntoIterator<Item = S>,
        token: &JoinToken,
    ) -> Result<Worker, Error> {
        self.start(owned(servers), Some(token)).await
    }

    /// Like [`Self::join`] without a token, for a node that has joined before.
    ///
    /// # Errors
    /// The directory has no certificate, or as for [`Self::join`].
    pub async fn rejoin<S: AsRef<str>>(
        self,
        servers: impl IntoIterator<Item = S>,
    ) -> Result<Worker, Error> {
        self.start(owned(servers), None).await
    }

    #[quorate_macros::boxed]
    async fn start(
        mut self,
        servers: Vec<String>,
        token: Option<&JoinToken>,
    ) -> Result<Worker, Error> {
        check_dns_subdomain(&self.options.name)
            .map_err(|error| Error::Builder { field: "name", reason: error.to_string() })?;
        crate::tls::require_provider()?;
        self.node.check().await?;
        self.options.taints.clone_from(&self.node.taints);
        self.options.ports = self.node.ports;
        self.options.proxy = self.components.service_proxy.then_some(self.proxy);
        self.options.needs_node_addresses = self.node.needs_node_addresses();
        self.options.finds_address =
            self.options.address.is_none() && self.options.pod_addresses.is_none();
        let last = LastAddress::of(&self.options.dir);
        if self.options.finds_address || self.host.is_some() {
            last.wait(self.host.as_deref(), &servers, &self.options.seams.clock).await;
        }
        #[cfg(feature = "server")]
        if let Some(host) = self.host.take() {
            self.node.note_advertised(host.clone()).await;
            self.options.address = quorate_control_plane::serving::node_address(&host).await;
            let named =
                quorate_seams::spawn_blocking(move || quorate_network::own_address::named(&host));
            self.options.finds_address =
                self.options.address.is_some() && named.await.flatten().is_none();
        }
        let (name, dir, seams) =
            (self.options.name.clone(), self.options.dir.clone(), self.options.seams.clone());
        let lock = DirLock::take(&dir)?;
        let finds_address = self.options.finds_address;
        let registration =
            Registration::open(self.options, servers, token, self.node.timing.heartbeat).await?;
        last.save(registration.address());
        let detected = if finds_address {
            DetectedAddress::new(registration.address(), &dir, &seams.clock)
        } else {
            None
        };
        #[cfg(any(feature = "process", feature = "wasm"))]
        {
            let client = crate::BlobClient::new(registration.client().clone());
            self.node.blobs.remote = Some(std::sync::Arc::new(client));
        }
        self.node.declared.get_or_init(|| registration.cidrs().clone());
        let address = registration.pod_addresses().host();
        let context =
            NodeContext { name, dir: dir.join("run"), address, store: None, seams: seams.clone() };
        let mut options =
            self.node.agent(context, &dir, &self.node.factories(1, Some(&dir))).await?;
        self.node.configure(&mut options, &seams, 0)?;
        options.manifests = self.manifests;
        Ok(Worker { node: registration.start(options).await?, detected, _lock: lock })
    }
}

fn owned(urls: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<String> {
    urls.into_iter().map(|url| url.as_ref().to_owned()).collect()
}
