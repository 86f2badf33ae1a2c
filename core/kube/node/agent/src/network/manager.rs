//! Connects pods to the node's network, and maintains it. Routes to pods on other machines follow
//! from the Node objects; see [`backends`](super::backends).

use super::backends::{Backends, backend_data_of, changes_routes};
use super::exposed_ports::{self, ExposedPorts};
use super::exposure;
use super::firewall;
use super::machine_addresses::{MachineAddresses, is_reachable};
use super::mode::NetworkMode;
use super::policies::PolicyEnforcer;
use crate::PodAddresses;
use crate::backend::{NetworkBackend, PeerNode};
use crate::base::address::AddressPool;
use crate::base::error::BoxError;
use crate::context::NodeContext;
use crate::context::lease::NodeLease;
use crate::context::pod_manager::{PodManager, Runs};
use quorate_executor::SharedExecutor;
use quorate_network::DeclaredCidrs;
use quorate_network::node_addresses::{NODE_PORT_ADDRESSES, PUBLIC_ADDRESS, TUNNELS_HOST_NETWORK};
use quorate_network::policy::is_complete;
use quorate_pod_network::PodNetwork;
use quorate_reconcile::{CacheChange, Snapshot, Subscription, SyncingCache};
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, spawn_blocking};
use quorate_types::{ContextError, GroupKind, Uid};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::sync::{Notify, watch};

/// Interval for repairing what other programs have changed.
const REPAIR_INTERVAL: Duration = Duration::from_secs(30);

/// A repair costs time for each node. While many nodes join, this pause after a change keeps that
/// to a small share of a core, however large the cluster is.
const PAUSE_PER_NODE: Duration = Duration::from_millis(1);

/// The condition that says whether pods can reach the pods of all other machines.
pub(crate) const REACHABILITY_CONDITION: &str = "PodsReachOtherNodes";

/// What a [`NetworkManager`] starts with.
pub(crate) struct NetworkConfig {
    pub(crate) mode: NetworkMode,
    pub(crate) cidrs: DeclaredCidrs,
    /// Pods get networks of their own whenever that is possible, also after a change of their
    /// addresses.
    pub(crate) own_networks: bool,
    /// In order of preference.
    pub(crate) backends: Vec<Arc<dyn NetworkBackend>>,
    /// All policies and the objects that they select; `None` if this node does not receive them.
    pub(crate) policies: Option<SyncingCache>,
    /// The pods that an earlier agent has connected.
    pub(crate) connected: Vec<Uid>,
    pub(crate) machine: MachineAddresses,
}

/// The addresses of pods, and their connections with each other and with other machines.
#[derive(Debug)]
pub(crate) struct NetworkManager {
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    pub(crate) addresses: Mutex<AddressPool>,
    pub(crate) backends: Backends,
    pub(crate) policies: Arc<PolicyEnforcer>,
    mode: watch::Sender<NetworkMode>,
    /// The ranges of the cluster, as they were last known.
    cidrs: Mutex<DeclaredCidrs>,
    own_networks: bool,
    /// Networks to be closed. Their ranges may belong to other nodes now, which need routes.
    former: Mutex<Vec<Arc<PodNetwork>>>,
    range_changed: watch::Sender<()>,
    /// Locked during a repair, whose thread outlives its task and would create the network again.
    is_closed: Arc<Mutex<bool>>,
    pub(crate) machine: MachineAddresses,
    /// `None` until they are known.
    exposed: Mutex<Option<ExposedPorts>>,
    /// Notified when a repair is due for another reason than a Node object.
    changed: Notify,
}

impl NetworkManager {
    pub(crate) fn new(
        node: Arc<NodeContext>,
        pods: Arc<PodManager>,
        config: NetworkConfig,
    ) -> Self {
        let NetworkConfig { mode, cidrs, own_networks, backends, policies, connected, machine } =
            config;
        let (mode, current) = watch::channel(mode);
        let policies = PolicyEnforcer::new(node.clone(), current, policies, connected);
        Self {
            addresses: Mutex::new(AddressPool::new(node.options.pod_addresses)),
            backends: Backends::new(backends, node.guard.clone()).with_dir(&node.options.dir),
            policies: Arc::new(policies),
            cidrs: Mutex::new(cidrs),
            former: Mutex::default(),
            range_changed: watch::Sender::default(),
            is_closed: Arc::default(),
            machine,
            exposed: Mutex::default(),
            changed: Notify::new(),
            node,
            pods,
            mode,
            own_networks,
        }
    }

    /// The current range of pod addresses.
    pub(crate) fn pod_addresses(&self) -> PodAddresses {
        self.addresses.lock().range()
    }

    /// The ranges of the cluster's pods and Services.
    pub(crate) fn workload_ranges(&self) -> Vec<quorate_network::Subnet> {
        let host = self.pod_addresses().host();
        self.cidrs.lock().workloads(host)
    }

    /// The ranges of the cluster's Services.
    pub(crate) fn service_ranges(&self) -> Vec<quorate_network::Subnet> {
        let own = self.pod_addresses().subnet();
        self.cidrs.lock().around(own).services().to_vec()
    }

    /// Changes the range of pod addresses.
    pub(crate) fn set_pod_addresses(&self, range: PodAddresses) {
        let range = self.reconnect(range);
        self.addresses.lock().move_to(range);
        self.range_changed.send_replace(());
        self.pods.notify_all();
    }

    pub(crate) fn mode(&self) -> NetworkMode {
        self.mode.borrow().clone()
    }

    /// Connects pods with another address range. Returns the range that they get.
    fn reconnect(&self, range: PodAddresses) -> PodAddresses {
        if !self.own_networks {
            return range;
        }
        let declared = self.cidrs.lock().clone();
        let (range, mode) = NetworkMode::open(range, &declared);
        let former = self.mode.send_replace(mode);
        let (old, new) = (self.pod_addresses().subnet(), range.subnet());
        if let NetworkMode::Own(former) = former
            && old != new
            && declared.around(new).id() == former.cidrs().id()
        {
            self.former.lock().push(former);
        }
        range
    }

    /// Opens the backends if pods have networks of their own.
    ///
    /// # Errors
    /// None of them works on this machine; the text says why.
    pub(crate) async fn open_backends(&self) -> Result<(), ContextError> {
        if !matches!(self.mode(), NetworkMode::Own(_)) {
            return Ok(());
        }
        let pods = self.pod_addresses();
        let address = self.ipv4_address();
        let name = self.node.options.node_name.clone();
        self.backends.open(&PeerNode { name, address, pods, backend_data: String::new() }).await
    }

    /// Connects a pod before its tasks are created. Returns whether they run in a sandbox.
    pub(crate) async fn connect(
        &self,
        pod: &Uid,
        executor: &SharedExecutor,
        address: IpAddr,
        host_name: Option<&str>,
    ) -> Result<bool, BoxError> {
        let (NetworkMode::Own(network), IpAddr::V4(address)) = (self.mode(), address) else {
            return Ok(false);
        };
        let namespace = match executor.capabilities().sandboxes {
            true => Some(executor.open_sandbox(pod, host_name).await?),
            // The pod's tasks listen at its address in the node's network.
            false => None,
        };
        let connected = spawn_blocking(move || match &namespace {
            Some(held) => network.connect(held, address).map(|()| namespace),
            None => network.hold(address).map(|()| None),
        });
        let connected = connected
            .await
            .ok_or("connecting the pod to its network failed, see the agent's log")?;
        match connected? {
            Some(namespace) => self.policies.restrict_new(pod, namespace).await.map(|()| true),
            None => Ok(false),
        }
    }

    /// A socket in the pod's own network namespace, which can reach ports at `127.0.0.1` there;
    /// `None` if the pod has none.
    pub(crate) async fn socket_in(&self, pod: &Uid, runs: &Runs) -> Option<TcpSocket> {
        let has_own = matches!(self.mode(), NetworkMode::Own(_)) && runs.address.is_some();
        let executor =
            self.node.executor(&runs.executor).filter(|it| it.capabilities().sandboxes)?;
        if !has_own || runs.over {
            return None;
        }
        let namespace = executor.open_sandbox(pod, None).await.ok()?;
        let socket = spawn_blocking(move || PodNetwork::socket_in(namespace)).await?;
        socket.ok().map(|socket| TcpSocket::from_std_stream(socket.into()))
    }

    /// Releases the address of a pod that has terminated from the node's network.
    pub(crate) async fn disconnect(&self, address: Option<Ipv4Addr>) {
        let (NetworkMode::Own(network), Some(address)) = (self.mode(), address) else { return };
        let released = spawn_blocking(move || network.release(address)).await;
        if let Some(Err(error)) = released {
            tracing::warn!(%error, "cannot release the address of a terminated pod");
        }
    }

    /// Subscribes to changes of the range of pod addresses.
    pub(crate) fn range_changes(&self) -> watch::Receiver<()> {
        self.range_changed.subscribe()
    }

    /// Maintains the network, and the routes to other machines according to the Node objects in
    /// this cache, until the future is dropped.
    pub(crate) async fn run(self: Arc<Self>, nodes: SyncingCache, lease: Arc<NodeLease>) {
        let watch = firewall::watch(&self.node.seams.clock, &self.changed);
        let silence = self.backends.watch_silent_peers(&self.node.seams.clock, &self.changed);
        let ports = exposed_ports::follow(&self.node, |ports| {
            if self.exposed.lock().replace(ports.clone()) != Some(ports) {
                self.changed.notify_one();
            }
        });
        tokio::join!(watch, silence, ports, self.maintain(nodes, &lease));
    }

    /// Uses tunnels in place of plain routes from now on.
    pub(super) fn give_up_plain_routes(&self) {
        if let Some(plain) = &self.backends.plain {
            plain.give_up();
            self.changed.notify_one();
        }
    }

    /// What the Node object has to say about the network: see [`network_annotations_of`].
    pub(crate) fn annotations(&self) -> BTreeMap<String, String> {
        let mut all = self.backends.annotations();
        all.extend(self.machine.annotations());
        if self.backends.has_tunnels() && self.guarded_address().is_some() {
            all.insert(TUNNELS_HOST_NETWORK.to_owned(), "true".to_owned());
        }
        all
    }

    /// Where exposed ports lead; `None` if no other machine has a route to this node, or there is no nftables.
    fn guarded_address(&self) -> Option<Ipv4Addr> {
        let NetworkMode::Own(network) = self.mode() else { return None };
        if !is_reachable(&self.node.options) || network.egress_error().is_some() {
            return None;
        }
        Some(self.ipv4_address())
    }

    fn ipv4_address(&self) -> Ipv4Addr {
        match self.node.options.host_ip() {
            IpAddr::V4(address) => address,
            IpAddr::V6(_) => self.pod_addresses().host(),
        }
    }

    /// Repairs the network after each change of the nodes or the machine, and periodically.
    async fn maintain(&self, nodes: SyncingCache, lease: &NodeLease) {
        let mut published = self.annotations();
        let (mut range, mut reported) = (self.range_changes(), None);
        loop {
            let changes = nodes.get().map(|cache| cache.changes().only_if(concerns_routes));
            let outcome = self.repair(changes.as_ref().map(Subscription::seen).as_ref()).await;
            let outcome = outcome.err().map(|error| error.to_string());
            if outcome != reported {
                if let Some(error) = &outcome {
                    tracing::warn!(error, "pods on other machines may be unreachable");
                }
                self.node.set_condition(REACHABILITY_CONDITION, outcome.clone());
            }
            reported = outcome;
            let annotations = self.annotations();
            if annotations != published {
                published = annotations;
                lease.request_heartbeat();
            }
            firewall::report(&self.node, self).await;
            let changed = async {
                match changes {
                    Some(changes) => node_changed(changes, &self.node.seams.clock).await,
                    None => drop(nodes.wait_for_sync().await),
                }
            };
            tokio::select! {
                biased;
                () = changed => {}
                _ = range.changed() => {}
                () = self.changed.notified() => {}
                () = self.node.seams.clock.sleep(REPAIR_INTERVAL) => {}
            }
        }
    }

    /// Repairs the network and sets the routes. While the nodes are not known, the routes of an
    /// earlier agent stay, and so do the peers of the backends.
    async fn repair(&self, nodes: Option<&Snapshot>) -> Result<(), BoxError> {
        let former = std::mem::take(&mut *self.former.lock());
        let NetworkMode::Own(network) = self.mode() else { return Ok(()) };
        let extended = self.follow_cidrs(&network, nodes).await;
        if let Some((plain, nodes)) = self.backends.plain.as_ref().zip(nodes) {
            let all = nodes.objects(&GroupKind::new("", "Node"));
            all.filter(|it| it.metadata.name != self.node.options.node_name)
                .for_each(|it| plain.meet(&it));
        }
        let opened = self.open_backends().await;
        let (is_synced, pods, cidrs) = (nodes.is_some(), self.pod_addresses(), network.cidrs());
        let (mut ways, reached) = match nodes {
            Some(nodes) => self.backends.routes(pods, &cidrs, nodes).await,
            None => (self.backends.default_routes(pods, &cidrs), Ok(())),
        };
        let node = Arc::clone(&self.node);
        let is_closed = Arc::clone(&self.is_closed);
        let guarded = self.guarded_address();
        let exposed = self.exposed.lock().clone();
        let kept = spawn_blocking(move || {
            let is_closed = is_closed.lock();
            if *is_closed {
                return Ok(());
            }
            super::record::save(&node.options.dir, &network);
            let closed = former.iter().try_for_each(|former| former.close());
            let mut kept = network.keep();
            // Until the ports are known, those of an earlier agent stay open.
            if let Some(address) = guarded
                && (exposed.is_some() || !network.limits_exposure())
            {
                kept = kept.and(network.expose_only(address, &exposed.unwrap_or_default()));
            }
            if is_reachable(&node.options) {
                exposure::report(&node, &network);
            }
            if !is_synced {
                ways.extend(network.routes()?);
            }
            kept.and(network.set_routes(&ways)).and(closed)
        });
        let kept = kept.await.unwrap_or(Ok(()));
        opened?;
        extended?;
        kept?;
        Ok(reached?)
    }

    /// Gives the network the ranges that the cluster has now.
    async fn follow_cidrs(
        &self,
        network: &Arc<PodNetwork>,
        known: Option<&Snapshot>,
    ) -> Result<(), BoxError> {
        if let Some(known) = known.filter(|known| is_complete(known)) {
            *self.cidrs.lock() = DeclaredCidrs::read(known);
        }
        let (wanted, former) = (self.cidrs.lock().around(network.pods()), network.cidrs());
        if wanted == former {
            return Ok(());
        }
        let changed = Arc::clone(network);
        let set = spawn_blocking(move || changed.set_cidrs(&wanted)).await;
        if network.cidrs().services() != former.services() {
            // The rules of restricted pods name the ranges of Services.
            self.policies.renew();
        }
        Ok(set.unwrap_or(Ok(()))?)
    }

    /// Removes the node's network unless pods still need it. Pods of an earlier agent have an
    /// address, but no worker until the cache has synced. Pods that have ended do not need it.
    pub(crate) async fn close(&self) {
        self.backends.close();
        let NetworkMode::Own(network) = self.mode() else { return };
        if !self.pods.active().is_empty() || !self.addresses.lock().is_unused() {
            return;
        }
        let is_closed = Arc::clone(&self.is_closed);
        let closed = spawn_blocking(move || {
            *is_closed.lock() = true;
            network.close()
        });
        if let Some(Err(error)) = closed.await {
            tracing::warn!(%error, "cannot remove the interface of the pod network");
        }
    }
}

/// The annotations of a Node object that [`NetworkManager::annotations`] replaces.
pub(crate) fn network_annotations_of(node: &Object) -> BTreeMap<String, String> {
    let mut all = backend_data_of(node);
    for key in [NODE_PORT_ADDRESSES, PUBLIC_ADDRESS, TUNNELS_HOST_NETWORK] {
        all.extend(node.metadata.annotations.get(key).map(|text| (key.to_owned(), text.clone())));
    }
    all
}

fn concerns_routes(change: &CacheChange) -> bool {
    changes_routes(change) || DeclaredCidrs::concerns(change)
}

/// Waits until the cluster's ranges change, or a Node object in a way that concerns routes; for ever if the cache has
/// ended.
async fn node_changed(mut changes: Subscription, clock: &SharedClock) {
    while let Some(update) = changes.next().await {
        if update.changes.iter().any(concerns_routes) {
            let nodes = changes.seen().objects(&GroupKind::new("", "Node")).count();
            return clock.sleep(PAUSE_PER_NODE * u32::try_from(nodes).unwrap_or(u32::MAX)).await;
        }
    }
    std::future::pending::<()>().await;
}
