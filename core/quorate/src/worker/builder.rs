//! Configures a node with a process of its own, and joins it to its cluster.

use super::endpoint::{Callers, Endpoint};
use super::remote::{Identity, Remote};
use super::{CERTIFICATE, Worker, address, duplicate, failed, follow, network, nodes, range};
use crate::builder::{NodeOptions, absolute, node_settings};
use crate::{Error, NodeContext, NodeTiming};
use quorate_agent::{Agent, AgentOptions, Capacity, NodeResources, PodAddresses};
use quorate_api_client::{Client, ClientOptions, JoinToken};
use quorate_embedded::DirLock;
use quorate_network::{Proxy, ProxyOptions};
use quorate_reconcile::{Cache, SyncingCache};
use quorate_resources::{Object, Registry};
use quorate_seams::{Seams, TaskSet, spawn_blocking};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::sync::Arc;

/// Configures a [`Worker`].
pub struct WorkerBuilder {
    name: String,
    dir: PathBuf,
    pub(crate) node: NodeOptions,
    manifests: Option<PathBuf>,
    address: Option<IpAddr>,
    pod_addresses: Option<PodAddresses>,
    proxy: Option<ProxyOptions>,
    seams: Seams,
}

node_settings!(WorkerBuilder);

impl fmt::Debug for WorkerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerBuilder")
            .field("name", &self.name)
            .field("dir", &self.dir)
            .finish_non_exhaustive()
    }
}

impl WorkerBuilder {
    pub(super) fn new(name: String, dir: PathBuf) -> Self {
        Self {
            name,
            dir,
            node: NodeOptions::default(),
            manifests: None,
            address: None,
            pod_addresses: None,
            proxy: Some(ProxyOptions::default()),
            seams: Seams::system(),
        }
    }

    /// Adds a label to the node.
    #[must_use]
    pub fn label(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.node.label(key, value);
        self
    }

    /// The capacity of the node; by default the cores and the memory of its machine, and 110 pods.
    #[must_use]
    pub fn capacity(mut self, capacity: Capacity) -> Self {
        self.node.capacity = capacity;
        self
    }

    /// Further resources of the node, such as GPUs, and what is reserved and not available to pods; none by default.
    #[must_use]
    pub fn resources(mut self, resources: NodeResources) -> Self {
        self.node.resources = resources;
        self
    }

    /// A directory with manifests of static pods, which the node runs whether or not it can reach a server.
    #[must_use]
    pub fn manifests(mut self, dir: impl Into<PathBuf>) -> Self {
        self.manifests = Some(absolute(dir));
        self
    }

    /// How often the node renews its lease, and how long the lease lasts. When the pods of a lost node are replaced is
    /// a setting of the servers.
    #[must_use]
    pub fn timing(mut self, timing: NodeTiming) -> Self {
        self.node.timing = timing;
        self
    }

    /// The address of the machine at which servers reach this node; a loopback address by default.
    #[must_use]
    pub fn address(mut self, address: IpAddr) -> Self {
        self.address = Some(address);
        self
    }

    /// Sets the pod addresses of this node. The machine must own them, and other nodes must be able to reach them; pods
    /// then share the machine's network.
    ///
    /// By default the cluster assigns a range. It consists of private addresses if the cluster has
    /// [`ClusterBuilder::pod_networks`](crate::ClusterBuilder::pod_networks): nodes then reach each other's pods via
    /// [`Self::address`]. Otherwise these are loopback addresses, which only nodes on the same machine can reach.
    #[must_use]
    pub fn pod_addresses(mut self, range: PodAddresses) -> Self {
        self.pod_addresses = Some(range);
        self
    }

    /// Options of the service proxy; `None` disables it. If several nodes share a machine, one of their proxies is
    /// active.
    #[must_use]
    pub fn proxy(mut self, options: Option<ProxyOptions>) -> Self {
        self.proxy = options;
        self
    }

    /// Joins the cluster behind these URLs, or rejoins it. The first time, this waits until a server answers; later the
    /// node starts even if no server can be reached.
    ///
    /// # Errors
    /// An invalid setting, a token that the cluster rejects, a directory that cannot be used, or an agent on another
    /// machine that is running under the same name.
    pub async fn join<S: AsRef<str>>(
        mut self,
        servers: impl IntoIterator<Item = S>,
        token: &JoinToken,
    ) -> Result<Worker, Error> {
        self.node.check().await?;
        let lock = DirLock::take(&self.dir)?;
        let registry = Arc::new(quorate_kinds::registry());
        let identity = Identity::open(&self.name, &self.dir, &self.seams)?;
        let client = self.client(servers, token, &identity, &registry)?;
        identity.join(&client).await?;
        let own_addresses = self.pod_addresses.is_some();
        let pods = match self.pod_addresses {
            Some(range) => range,
            None => address::of_node(&client, &self.name, &self.dir, &self.seams).await?,
        };
        let address = match self.address {
            Some(address) => address,
            None => IpAddr::V4(own_address(pods, own_addresses).await),
        };
        let clock = self.seams.clock.clone();
        duplicate::check(&client, &self.name, address, self.node.timing.heartbeat, &clock).await?;
        let endpoint = Endpoint::open(address).await.map_err(|error| {
            failed(&self.name, format!("cannot serve the logs of its pods at {address}: {error}"))
        })?;
        let (cache, feeder) = Cache::builder().syncing(Arc::clone(&registry), follow::kinds());
        // Objects that concern all nodes.
        let kinds = [network::kind()].into_iter().chain((!own_addresses).then(nodes::kind));
        let (common, common_feeder) = Cache::builder().syncing(registry, kinds);
        let common_feeder = Arc::new(common_feeder);
        let following = follow::start(&client, feeder, &self.name, &self.dir, &clock);
        let options = self.agent_options(pods, address, &endpoint).await?;
        let (journal, addresses) = (self.dir.join("journal"), TaskSet::new());
        addresses.spawn(identity.clone().keep(client.clone()));
        addresses.spawn(range::enter(
            client.clone(),
            cache.clone(),
            pods.host(),
            journal,
            clock.clone(),
        ));
        let remote = Remote { client: client.clone(), seams: self.seams.clone() };
        let agent = Agent::builder_syncing(remote, cache.clone(), options);
        let agent = agent.resources(self.node.resources.clone());
        let mut agent = self.node.equip(agent, &self.seams)?;
        if !own_addresses {
            agent =
                agent.pod_networks().assigned_pod_addresses().nodes_and_policies(common.clone());
        }
        let agent = agent.start().await;
        let agent = Arc::new(agent.map_err(|error| failed(&self.name, error))?);
        let (told, told_clock) = (Arc::clone(&common_feeder), clock.clone());
        addresses.spawn(network::follow(client.clone(), told, told_clock));
        let (serving, seams) = (Arc::clone(&agent), self.seams.clone());
        addresses.spawn(network::serve(serving, common.clone(), seams, address));
        if !own_addresses {
            let (name, own) = (self.name.clone(), cache.clone());
            addresses.spawn(nodes::follow(client, common_feeder, own, name));
            let disk = self.seams.disk.clone();
            let (agent, cache) = (Arc::clone(&agent), cache.clone());
            addresses.spawn(address::follow(agent, cache, self.dir.clone(), disk));
        }
        let callers = Callers::new(&identity, token.secret());
        if let Some(options) = self.proxy {
            addresses.spawn(run_proxy(
                Arc::clone(&agent),
                cache,
                common,
                self.seams.clone(),
                options,
            ));
        }
        Ok(Worker {
            _answering: endpoint.serve(Arc::clone(&agent), callers, clock),
            _following: following,
            _addresses: addresses,
            agent,
            _lock: lock,
        })
    }

    fn client<S: AsRef<str>>(
        &self,
        servers: impl IntoIterator<Item = S>,
        token: &JoinToken,
        identity: &Identity,
        registry: &Arc<Registry>,
    ) -> Result<Client, Error> {
        let options = ClientOptions::new(servers)
            .and_then(|options| options.trust(token.trust()).token(token.secret()))
            .map_err(|error| failed(&self.name, error))?
            .name("quorate-agent")
            .identity(identity.shown());
        let client = Client::new(options, Arc::clone(registry), self.seams.clock.clone());
        client.map_err(|error| failed(&self.name, error))
    }

    async fn agent_options(
        &self,
        pods: PodAddresses,
        address: IpAddr,
        endpoint: &Endpoint,
    ) -> Result<AgentOptions, Error> {
        let (name, seams) = (self.name.clone(), self.seams.clone());
        let dir = self.dir.join("run");
        let context = NodeContext { name, dir, address: pods.host(), store: None, seams };
        let executors = self.node.factories(1, Some(&self.dir));
        let mut options = self.node.agent(context, &self.dir, &executors).await?;
        options.annotations =
            BTreeMap::from([(CERTIFICATE.to_owned(), endpoint.certificate().to_string())]);
        options.manifests.clone_from(&self.manifests);
        options.pod_addresses = pods;
        (options.host_ip, options.port) = (Some(address), Some(endpoint.port()));
        Ok(options)
    }
}

/// Runs the service proxy once both caches have synced. Until then, the kernel's rules of an earlier agent stay in force.
async fn run_proxy(
    agent: Arc<Agent>,
    cache: SyncingCache,
    policies: SyncingCache,
    seams: Seams,
    options: ProxyOptions,
) {
    let (cache, policies) = (cache.wait_for_sync().await, policies.wait_for_sync().await);
    let proxy = Proxy::start_apart(Arc::clone(&cache), policies, seams, options);
    let tell = move |service: Arc<Object>, reason, message| agent.warn(&service, reason, message);
    let _proxy = proxy.tell_refusals(cache, tell);
    std::future::pending::<()>().await;
}

/// The address of a node for which none was configured: the first one of its pod range if this machine has it or may
/// add it, and otherwise the corresponding loopback address.
async fn own_address(pods: PodAddresses, chosen: bool) -> Ipv4Addr {
    if pods.is_loopback() || chosen {
        return pods.host();
    }
    // This adds the address if it can. If not, the agent finds out again and reports the reason.
    let _ = spawn_blocking(move || pods.try_networks()).await;
    match UdpSocket::bind((pods.host(), 0)) {
        Ok(_) => pods.host(),
        Err(_) => pods.on_loopback().host(),
    }
}
