//! Connects pods to the node's network, and maintains it. Routes to pods on other machines follow
//! from the Node objects; see [`backends`](super::backends).

use super::backends::Backends;
use super::mode::NetworkMode;
use super::policies::PolicyEnforcer;
use crate::PodAddresses;
use crate::address::AddressPool;
use crate::backend::{NetworkBackend, PeerNode};
use crate::context::NodeContext;
use crate::error::BoxError;
use crate::pod_manager::{PodManager, Runs};
use quorate_executor::SharedExecutor;
use quorate_pod_network::{PodNetwork, Subnet};
use quorate_reconcile::{Changes, Snapshot, SyncingCache};
use quorate_seams::spawn_blocking;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, Uid};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::sync::watch;

/// Interval for repairing what other programs have changed.
const REPAIR_INTERVAL: Duration = Duration::from_secs(30);

/// The condition that says whether pods can reach the pods of all other machines.
const REACHABILITY_CONDITION: &str = "PodsReachOtherNodes";

/// What a [`NetworkManager`] starts with.
pub(crate) struct NetworkConfig {
    pub(crate) mode: NetworkMode,
    /// Pods get networks of their own whenever that is possible, also after a change of their
    /// addresses.
    pub(crate) own_networks: bool,
    /// In order of preference.
    pub(crate) backends: Vec<Arc<dyn NetworkBackend>>,
    /// All policies and the objects that they select; `None` if this node does not receive them.
    pub(crate) policies: Option<SyncingCache>,
    /// The pods that an earlier agent has connected.
    pub(crate) connected: Vec<Uid>,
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
    own_networks: bool,
    /// Networks to be closed. Their ranges may belong to other nodes now, which need routes.
    former: Mutex<Vec<Arc<PodNetwork>>>,
    range_changed: watch::Sender<()>,
}

impl NetworkManager {
    pub(crate) fn new(
        node: Arc<NodeContext>,
        pods: Arc<PodManager>,
        config: NetworkConfig,
    ) -> Self {
        let NetworkConfig { mode, own_networks, backends, policies, connected } = config;
        let (mode, current) = watch::channel(mode);
        let policies = PolicyEnforcer::new(node.clone(), current, policies, connected);
        Self {
            addresses: Mutex::new(AddressPool::new(node.options.pod_addresses)),
            backends: Backends::new(backends, node.panics.clone()),
            policies: Arc::new(policies),
            former: Mutex::default(),
            range_changed: watch::Sender::default(),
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
        let (range, mode) = NetworkMode::open(range);
        let former = self.mode.send_replace(mode);
        let (old, new) = (self.pod_addresses().subnet(), range.subnet());
        if let NetworkMode::Own(former) = former
            && old != new
            && Subnet::new(new.first(), 16).overlaps(old)
        {
            self.former.lock().push(former);
        }
        range
    }

    /// Opens the backends if pods have networks of their own.
    ///
    /// # Errors
    /// None of them works on this machine; the text says why.
    pub(crate) async fn open_backends(&self) -> Result<(), String> {
        if !matches!(self.mode(), NetworkMode::Own(_)) {
            return Ok(());
        }
        let pods = self.pod_addresses();
        let address = match self.node.options.host_ip() {
            IpAddr::V4(address) => address,
            IpAddr::V6(_) => pods.host(),
        };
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
    pub(super) fn range_changes(&self) -> watch::Receiver<()> {
        self.range_changed.subscribe()
    }

    /// Maintains the network, and the routes to other machines according to the Node objects in
    /// this cache, until the future is dropped.
    pub(crate) async fn run(self: Arc<Self>, nodes: SyncingCache) {
        let (mut range, mut reported) = (self.range_changes(), None);
        loop {
            let changes = nodes.get().map(|cache| cache.changes());
            let outcome = self.repair(changes.as_ref().map(Changes::seen)).await;
            let outcome = outcome.err().map(|error| error.to_string());
            if outcome != reported {
                if let Some(error) = &outcome {
                    tracing::warn!(error, "pods on other machines may be unreachable");
                }
                self.node.set_condition(REACHABILITY_CONDITION, outcome.clone());
            }
            reported = outcome;
            let changed = async {
                match changes {
                    Some(changes) => node_changed(changes).await,
                    None => drop(nodes.wait_for_sync().await),
                }
            };
            tokio::select! {
                biased;
                () = changed => {}
                _ = range.changed() => {}
                () = self.node.seams.clock.sleep(REPAIR_INTERVAL) => {}
            }
        }
    }

    /// Repairs the network and sets the routes. While the nodes are not known, the routes of an
    /// earlier agent stay, and so do the peers of the backends.
    async fn repair(&self, nodes: Option<&Snapshot>) -> Result<(), BoxError> {
        let former = std::mem::take(&mut *self.former.lock());
        let NetworkMode::Own(network) = self.mode() else { return Ok(()) };
        let opened = self.open_backends().await;
        let is_synced = nodes.is_some();
        let (mut ways, reached) = match nodes {
            Some(nodes) => self.backends.routes(self.pod_addresses(), nodes).await,
            None => (self.backends.default_routes(self.pod_addresses()), Ok(())),
        };
        let kept = spawn_blocking(move || {
            let closed = former.iter().try_for_each(|former| former.close());
            network.keep()?;
            if !is_synced {
                ways.extend(network.routes()?);
            }
            network.set_routes(&ways).and(closed)
        });
        let kept = kept.await.unwrap_or(Ok(()));
        opened?;
        kept?;
        Ok(reached?)
    }

    /// Removes the node's network unless pods still need it. Pods of an earlier agent have an
    /// address, but no worker until the cache has synced.
    pub(crate) async fn close(&self) {
        self.backends.close();
        let NetworkMode::Own(network) = self.mode() else { return };
        if self.pods.count() > 0 || !self.addresses.lock().is_unused() {
            return;
        }
        if let Some(Err(error)) = spawn_blocking(move || network.close()).await {
            tracing::warn!(%error, "cannot remove the interface of the pod network");
        }
    }
}

/// Waits until a Node object changes; for ever if the cache has ended.
async fn node_changed(mut changes: Changes) {
    let kind = GroupKind::new("", "Node");
    while let Some(update) = changes.next().await {
        if update.changes.iter().any(|change| change.kind == kind) {
            return;
        }
    }
    std::future::pending::<()>().await;
}
