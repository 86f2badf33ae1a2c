//! Joins a node to its cluster, and starts everything that runs on it.

use crate::error::{Error, failed};
use crate::identity::Identity;
use crate::joined::Joined;
use crate::kubelet_api::{Authenticator, NodeServer};
use crate::remote::Remote;
use crate::review::Reviewer;
use crate::{
    cidrs, duplicate, follow, network, nodes, pod_cidr, predecessor, range, server_release, servers,
};
use quorate_agent::{Agent, AgentOptions, PodAddresses, Ports};
use quorate_api_client::{Client, ClientOptions, JoinToken, Trust};
use quorate_ingress::IngressOptions;
use quorate_kinds::k8s_openapi::api::core::v1::Taint;
use quorate_network::own_address::{SavedAddress, named, of_node};
use quorate_network::{DeclaredCidrs, Proxy, ProxyOptions, is_local};
use quorate_reconcile::{Cache, SyncingCache};
use quorate_resources::{Object, Registry};
use quorate_seams::{Seams, Task, TaskSet, spawn_blocking};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The settings of a node, apart from those of its agent.
#[derive(Debug)]
#[non_exhaustive]
pub struct JoinOptions {
    /// The name of the node.
    pub name: String,
    /// Its directory.
    pub dir: PathBuf,
    /// The address at which servers reach it; `None` for the first of its pod addresses.
    pub address: Option<IpAddr>,
    /// Whether the address by which it reaches servers on other machines comes before [`Self::address`].
    pub finds_address: bool,
    /// The addresses of its pods; `None` if the cluster assigns them.
    pub pod_addresses: Option<PodAddresses>,
    /// Options of the service proxy; `None` disables it.
    pub proxy: Option<ProxyOptions>,
    /// The port of its kubelet API.
    pub ports: Ports,
    /// The taints with which it registers.
    pub taints: Vec<Taint>,
    /// Whether its executors need the addresses of all nodes, even if its pod network does not.
    pub needs_node_addresses: bool,
    /// Clock, randomness and disk.
    pub seams: Seams,
}

impl JoinOptions {
    /// A node with a service proxy, and addresses that the cluster assigns.
    pub fn new(name: String, dir: PathBuf) -> Self {
        let (proxy, seams) = (Some(ProxyOptions::default()), Seams::system());
        Self {
            name,
            dir,
            address: None,
            finds_address: false,
            pod_addresses: None,
            proxy,
            ports: Ports::default(),
            taints: Vec::new(),
            needs_node_addresses: false,
            seams,
        }
    }
}

/// A node that has credentials and addresses, but no agent yet.
#[derive(Debug)]
pub struct Registration {
    options: JoinOptions,
    registry: Arc<Registry>,
    client: Client,
    identity: Identity,
    pods: PodAddresses,
    cidrs: DeclaredCidrs,
    address: IpAddr,
    /// The address that the node was given, if it is that of a NAT.
    public: Option<IpAddr>,
    server: NodeServer,
    authenticator: Authenticator,
    tasks: TaskSet,
}

/// An agent, and the tasks that connect it to its cluster. Dropping it stops them as a crash would.
#[derive(Debug)]
pub struct RunningNode {
    agent: Arc<Agent>,
    _server: Task<()>,
    _reflectors: TaskSet,
    _tasks: TaskSet,
}

impl RunningNode {
    /// The node's agent.
    pub fn agent(&self) -> &Arc<Agent> {
        &self.agent
    }
}

impl Registration {
    /// Joins the cluster behind these URLs, or rejoins it. `heartbeat` is the interval at which the node renews its lease.
    pub async fn new<S: AsRef<str>>(
        options: JoinOptions,
        urls: impl IntoIterator<Item = S>,
        token: &JoinToken,
        heartbeat: Duration,
    ) -> Result<Self, Error> {
        Self::open(options, urls, Some(token), heartbeat).await
    }

    /// Like [`Self::new`]. A node that has a certificate needs no token.
    pub async fn open<S: AsRef<str>>(
        options: JoinOptions,
        urls: impl IntoIterator<Item = S>,
        token: Option<&JoinToken>,
        heartbeat: Duration,
    ) -> Result<Self, Error> {
        let JoinOptions { name, dir, seams, .. } = &options;
        let urls: Vec<String> = urls.into_iter().map(|url| url.as_ref().to_owned()).collect();
        let client = ClientOptions::new(&urls).map_err(|error| failed(name, error))?;
        // Also without a token: a node runs whatever its servers say.
        client.check_secure().map_err(|error| failed(name, error))?;
        let secret = token.map(JoinToken::secret);
        if secret.is_some_and(|secret| secret.starts_with("server-")) {
            let reason = "this token is for servers: a node needs the one in the file join-token of a server";
            return Err(failed(name, reason));
        }
        let registry = Arc::new(quorate_kinds::registry());
        // Without a provider, the saved credentials would seem to be damaged.
        quorate_tls::provider().map_err(|error| failed(name, error))?;
        let identity = Identity::open(name, dir, seams)?;
        let saved = || Joined::read(&*seams.disk, dir)?.authority.parse().ok();
        let known = || identity.authority().map(|signer| saved().unwrap_or(signer));
        let authority = token.map(JoinToken::authority).or_else(known);
        let authority =
            authority.ok_or_else(|| failed(name, "has not joined yet, and needs a join token"))?;
        let has_joined = identity.authority().is_some();
        if has_joined {
            let checked = Joined::new(name, authority).check_name(&*seams.disk, dir);
            checked.map_err(|reason| failed(name, reason))?;
        }
        predecessor::check(&seams.disk, dir, name, authority).await?;
        let client = secret
            .into_iter()
            .try_fold(client, ClientOptions::token)
            .map(|client| client.trust(Trust::Certificate(authority)))
            .map(|client| client.name("quorate-agent").identity(identity.shown()))
            .and_then(|client| Client::new(client, Arc::clone(&registry), seams.clock.clone()))
            .map_err(|error| failed(name, error))?;
        let tasks = TaskSet::new();
        client.channel().incarnation().persist(seams.disk.clone(), dir, &authority.to_string());
        servers::load(&client, dir, seams).await;
        identity.join(&client).await?;
        let ranges = match options.pod_addresses {
            Some(range) => Some((range, DeclaredCidrs::default())),
            // The directory has the ranges of another cluster.
            None if saved().is_some_and(|former| former != authority) => None,
            None => pod_cidr::remembered(&*seams.disk, dir)?,
        };
        let (pods, cidrs) = match ranges {
            Some(ranges) => ranges,
            None => match pod_cidr::assigned(&client, &options).await {
                Ok(assigned) => assigned,
                // Its certificate may have ended since an earlier start.
                Err(_) => {
                    identity.ensure_accepted(&client).await.map_err(|error| failed(name, error))?;
                    pod_cidr::assigned(&client, &options).await?
                }
            },
        };
        Joined::save(&*seams.disk, dir, name, authority);
        let public = public_address(&options, has_joined);
        let mut found = None;
        if options.finds_address || public.is_some() {
            let saved = SavedAddress::of_nodes(dir);
            // Beside its server, a new node shares that address, or other machines would have no route to its pods.
            // So does one whose saved address is gone.
            let is_unsettled = !has_joined || saved.exists();
            let may_share = options.finds_address && is_unsettled && !pods.is_loopback();
            let find = move || match of_node(None, &saved, &urls) {
                None if may_share => {
                    urls.iter().find_map(|url| named(url)).inspect(|it| saved.save(*it))
                }
                chosen => chosen,
            };
            found = spawn_blocking(find).await.flatten();
        }
        if let Some((public, own)) = public.zip(found) {
            tracing::warn!(%public, %own, "this machine does not have the node's address: taking it for that of a NAT, and for the node's ExternalIP");
        }
        let address = match found.or(options.address) {
            Some(address) => address,
            None => IpAddr::V4(own_address(pods, &cidrs, options.pod_addresses.is_some()).await),
        };
        // Side by side, because each check may wait in vain for a server.
        let (is_release_known, ()) = tokio::try_join!(
            server_release::check(&client, name, &seams.clock),
            duplicate::check(&client, name, address, heartbeat, &seams.clock),
        )?;
        if !is_release_known {
            let clock = seams.clock.clone();
            tasks.spawn(server_release::report_when_known(client.clone(), name.clone(), clock));
        }
        let listener = options.ports.listen_as_kubelet(address, &seams.clock).await;
        let server = listener.and_then(NodeServer::new).map_err(|error| {
            let reason = match error.kind() {
                ErrorKind::AddrNotAvailable => format!(
                    "this machine does not have the address {address}: if it is that of a NAT, \
                     give it as --node-external-ip instead"
                ),
                _ => format!("cannot serve the logs of its pods at {address}: {error}"),
            };
            failed(name, reason)
        })?;
        tasks.spawn(identity.clone().keep(client.clone()));
        tasks.spawn(servers::follow(client.clone(), dir.clone(), seams.clone()));
        let authenticator =
            Authenticator::new(identity.clone()).with_tokens(Reviewer(client.clone()));
        Ok(Self {
            options,
            registry,
            client,
            identity,
            pods,
            cidrs,
            address,
            public,
            server,
            authenticator,
            tasks,
        })
    }

    /// A client of the API with the node's credentials.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The address at which servers reach the node.
    pub fn address(&self) -> IpAddr {
        self.address
    }

    /// The addresses of the node's pods.
    pub fn pod_addresses(&self) -> PodAddresses {
        self.pods
    }

    /// The address ranges that the node's cluster has declared.
    pub fn cidrs(&self) -> &DeclaredCidrs {
        &self.cidrs
    }

    /// Starts the agent with these options and the node's addresses.
    pub async fn start(self, mut agent: AgentOptions) -> Result<RunningNode, Error> {
        let Self {
            options,
            registry,
            client,
            identity,
            pods,
            cidrs,
            address,
            public,
            server,
            authenticator,
            tasks,
        } = self;
        let JoinOptions { name, dir, seams, proxy, .. } = options;
        let (is_assigned, clock) = (options.pod_addresses.is_none(), seams.clock.clone());
        let (cache, feeder) = Cache::builder().syncing(Arc::clone(&registry), follow::kinds());
        // Objects that concern all nodes.
        let kinds = [network::kind()].into_iter().chain(is_assigned.then(nodes::kind));
        let (common, common_feeder) = Cache::builder().syncing(Arc::clone(&registry), kinds);
        let common_feeder = Arc::new(common_feeder);
        let reflectors = follow::start(&client, feeder, &name, &dir, identity.deleted(), &clock);
        let journal = dir.join("journal");
        tasks.spawn(range::enter(
            client.clone(),
            cache.clone(),
            pods.host(),
            cidrs.clone(),
            journal,
            clock.clone(),
        ));

        agent.annotations = [server.annotation()].into();
        (agent.pod_addresses, agent.host_ip, agent.port) =
            (pods, Some(address), Some(server.port()));
        let remote = Remote { client: client.clone(), identity, seams: seams.clone() };
        agent.external_ips.extend(public);
        agent.has_service_proxy = proxy.is_some();
        (agent.nodes, agent.policies) = (Some(common.clone()), Some(common.clone()));
        if is_assigned {
            (agent.pod_networks, agent.has_assigned_pod_addresses) = (true, true);
            agent.cidrs = Some(cidrs);
        }
        if options.needs_node_addresses {
            // In `common`, these nodes would also change what policies and the proxy do.
            let (all, feeder) = Cache::builder().syncing(registry, [nodes::kind()]);
            let assigned = is_assigned.then(|| (cache.clone(), name.clone()));
            tasks.spawn(nodes::follow_addresses(
                client.clone(),
                Arc::new(feeder),
                assigned,
                clock.clone(),
            ));
            agent.node_addresses = Some(all);
        }
        let agent = Agent::start_syncing(remote, cache.clone(), agent).await;
        let agent = Arc::new(agent.map_err(|error| failed(&name, error))?);

        tasks.spawn(network::follow(
            client.clone(),
            Arc::clone(&common_feeder),
            common.clone(),
            is_assigned.then(|| name.clone()),
            clock.clone(),
        ));
        let mut ingress = IngressOptions::default().address(address);
        ingress.data_dir = Some(dir.clone());
        tasks.spawn(network::serve(
            Arc::clone(&agent),
            client.clone(),
            common.clone(),
            seams.clone(),
            ingress,
        ));
        if is_assigned {
            tasks.spawn(nodes::follow(
                client.clone(),
                common_feeder,
                cache.clone(),
                name,
                clock.clone(),
            ));
            tasks.spawn(cidrs::follow(common.clone(), dir.clone(), seams.clone()));
            tasks.spawn(pod_cidr::follow(
                Arc::clone(&agent),
                cache.clone(),
                dir.clone(),
                seams.clone(),
            ));
        }
        let server = server.serve_with_tunnels(
            Arc::clone(&agent),
            authenticator,
            client.channel().clone(),
            seams.clone(),
        );
        if let Some(options) = proxy {
            tasks.spawn(run_proxy(Arc::clone(&agent), client, dir, cache, common, seams, options));
        }
        Ok(RunningNode { agent, _server: server, _reflectors: reflectors, _tasks: tasks })
    }
}

/// The address in the options, if it is that of a NAT. A node that has always run at its given address must not move
/// because a card or a VPN is late.
fn public_address(options: &JoinOptions, has_joined: bool) -> Option<IpAddr> {
    if has_joined && !SavedAddress::of_nodes(&options.dir).exists() {
        return None;
    }
    options.address.filter(|address| !is_local(*address))
}

/// Runs the service proxy once both caches have synced. Until then, the kernel's rules of an earlier agent stay in force.
async fn run_proxy(
    agent: Arc<Agent>,
    client: Client,
    dir: PathBuf,
    cache: SyncingCache,
    policies: SyncingCache,
    seams: Seams,
    options: ProxyOptions,
) {
    let (cache, policies) = (cache.wait_for_sync().await, policies.wait_for_sync().await);
    let proxy = Proxy::start_with_dir(Some(&dir), Arc::clone(&cache), policies, seams, options)
        .with_api_servers(client.channel().servers());
    let report = move |service: Arc<Object>, reason, message| agent.warn(&service, reason, message);
    network::activate(proxy.with_event_sink(cache, report).activator(), &client).await;
}

/// The address of a node for which none was configured: the first one of its pod range if this machine has it or may
/// add it, and otherwise the corresponding loopback address.
pub async fn own_address(pods: PodAddresses, cidrs: &DeclaredCidrs, chosen: bool) -> Ipv4Addr {
    if pods.is_loopback() || chosen {
        return pods.host();
    }
    // This adds the address if it can. If not, the agent finds out again and reports the reason.
    let cidrs = cidrs.clone();
    let _ = spawn_blocking(move || pods.try_networks(&cidrs)).await;
    match is_local(pods.host().into()) {
        true => pods.host(),
        false => pods.on_loopback().host(),
    }
}
