//! The network of this node's pods: a network namespace per pod if the machine allows it, otherwise
//! the node's network.
//!
//! Routes to pods on other machines follow from the Node objects; see
//! [`backends`](super::backends).

use super::Node;
use super::backends::Backends;
use super::pods::Runs;
use super::policies::PodRules;
use crate::PodAddresses;
use quorate_executor::SharedExecutor;
use quorate_network::{ClusterRange, RangeRegistry};
use quorate_pod_network::{Error, PodNetwork, Subnet};
use quorate_reconcile::{Changes, Snapshot, SyncingCache};
use quorate_seams::spawn_blocking;
use quorate_seams::sync::Mutex;
use quorate_types::{GroupKind, Uid};
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::sync::watch;

/// Interval for repairing what other programs have changed.
const REPAIR: Duration = Duration::from_secs(30);

/// The condition that says whether pods can reach the pods of all other machines.
const REACH: &str = "PodsReachOtherNodes";

/// How pods are connected.
#[derive(Clone, Debug, Default)]
pub(crate) enum Networks {
    /// Pods share the node's network and have addresses of the node.
    #[default]
    Shared,
    /// Like `Shared`, although pods were meant to have their own networks; with the reason.
    Refused(Arc<str>),
    /// Each pod has its own network.
    Own(Arc<PodNetwork>),
}

impl Networks {
    /// Opens the best network that this machine allows for pods with these addresses. Returns it
    /// with the addresses that the pods get. Blocks briefly.
    pub(crate) fn open(range: PodAddresses) -> (PodAddresses, Self) {
        if range.is_loopback() {
            return (range, Self::Shared);
        }
        clear_away(range);
        match PodNetwork::open(range.subnet()) {
            Ok(network) => {
                if let Some(reason) = network.shortcoming() {
                    tracing::warn!(reason, "pods cannot reach addresses outside the cluster");
                }
                (range, Self::Own(Arc::new(network)))
            }
            // The address range was assigned to this machine deliberately, so pods can use it in
            // the node's network.
            Err(Error::Routed { .. }) if is_here(range.host()) => (range, Self::Shared),
            Err(error) => {
                tracing::warn!(%error, "cannot create pod networks, pods share the node's network");
                (range.on_loopback(), Self::Refused(error.to_string().into()))
            }
        }
    }
}

/// The connections of pods with each other and with pods on other machines.
#[derive(Debug, Default)]
pub(super) struct Connections {
    /// How pods are connected at present, and whether they should have their own networks.
    networks: Mutex<Networks>,
    own_networks: bool,
    /// Networks to be closed. Their ranges may belong to other nodes now, which need routes.
    former: Mutex<Vec<Arc<PodNetwork>>>,
    /// The network backends, which lead to pods on other machines.
    pub(super) backends: Backends,
    /// All policies and the objects that they select; `None` if this node does not receive them.
    pub(super) policies: Option<SyncingCache>,
    pub(super) rules: PodRules,
    pub(super) range_changed: watch::Sender<()>,
}

impl Node {
    /// Sets the network of the pods. With `own`, they get networks of their own whenever that is
    /// possible, also after a change of their addresses.
    pub(crate) fn with_networks(mut self, own: bool, networks: Networks) -> Self {
        self.connections.own_networks = own;
        self.connections.networks = Mutex::new(networks);
        self
    }

    pub(crate) fn networks(&self) -> Networks {
        self.connections.networks.lock().clone()
    }

    /// Connects pods with another address range. Returns the range that they get.
    pub(super) fn reconnect(&self, range: PodAddresses) -> PodAddresses {
        if !self.connections.own_networks {
            return range;
        }
        let (range, networks) = Networks::open(range);
        let former = std::mem::replace(&mut *self.connections.networks.lock(), networks);
        let (old, new) = (self.pod_addresses().subnet(), range.subnet());
        if let Networks::Own(former) = former
            && old != new
            && Subnet::new(new.first(), 16).overlaps(old)
        {
            self.connections.former.lock().push(former);
        }
        range
    }

    /// Connects a pod before its tasks are created. Returns whether they run in a sandbox.
    pub(crate) async fn connect(
        &self,
        pod: &Uid,
        executor: &SharedExecutor,
        address: IpAddr,
        host_name: Option<&str>,
    ) -> Result<bool, String> {
        let (Networks::Own(network), IpAddr::V4(address)) = (self.networks(), address) else {
            return Ok(false);
        };
        let namespace = match executor.capabilities().sandboxes {
            true => Some(executor.open_sandbox(pod, host_name).await.map_err(|it| it.to_string())?),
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
        match connected.map_err(|error| error.to_string())? {
            Some(namespace) => self.restrict_new(pod, namespace).await.map(|()| true),
            None => Ok(false),
        }
    }

    /// A socket in the pod's own network namespace, which can reach ports at `127.0.0.1` there;
    /// `None` if the pod has none.
    pub(crate) async fn socket_in(&self, pod: &Uid, runs: &Runs) -> Option<TcpSocket> {
        let has_own = matches!(self.networks(), Networks::Own(_)) && runs.address.is_some();
        let executor = self.executor(&runs.executor).filter(|it| it.capabilities().sandboxes)?;
        if !has_own || runs.over {
            return None;
        }
        let namespace = executor.open_sandbox(pod, None).await.ok()?;
        let socket = spawn_blocking(move || PodNetwork::socket_in(namespace)).await?;
        socket.ok().map(|socket| TcpSocket::from_std_stream(socket.into()))
    }

    /// Releases the address of a pod that has terminated from the node's network.
    pub(crate) async fn disconnect(&self, address: Option<Ipv4Addr>) {
        let (Networks::Own(network), Some(address)) = (self.networks(), address) else { return };
        let released = spawn_blocking(move || network.release(address)).await;
        if let Some(Err(error)) = released {
            tracing::warn!(%error, "cannot release the address of a terminated pod");
        }
    }

    /// Subscribes to changes of the range of pod addresses.
    pub(crate) fn range_changes(&self) -> watch::Receiver<()> {
        self.connections.range_changed.subscribe()
    }

    /// Maintains the network, and the routes to other machines according to the Node objects in
    /// this cache, until the future is dropped.
    pub(crate) async fn watch_networks(self: Arc<Self>, nodes: SyncingCache) {
        let (mut range, mut told) = (self.range_changes(), None);
        loop {
            let changes = nodes.get().map(|cache| cache.changes());
            let outcome = self.keep_networks(changes.as_ref().map(Changes::seen)).await.err();
            if outcome != told {
                if let Some(error) = &outcome {
                    tracing::warn!(error, "pods on other machines may be unreachable");
                }
                self.set_condition(REACH, outcome.clone());
            }
            told = outcome;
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
                () = self.seams.clock.sleep(REPAIR) => {}
            }
        }
    }

    /// Repairs the network and sets the routes. While the nodes are not known, the routes of an
    /// earlier agent stay, and so do the peers of the backends.
    async fn keep_networks(&self, nodes: Option<&Snapshot>) -> Result<(), String> {
        let former = std::mem::take(&mut *self.connections.former.lock());
        let Networks::Own(network) = self.networks() else { return Ok(()) };
        let opened = self.open_backends().await;
        let is_synced = nodes.is_some();
        let (mut ways, reached) = match nodes {
            Some(nodes) => self.ways(nodes).await,
            None => (self.default_ways(), Ok(())),
        };
        let kept = spawn_blocking(move || {
            let closed = former.iter().try_for_each(|former| former.close());
            network.keep()?;
            if !is_synced {
                ways.extend(network.routes()?);
            }
            network.reach_by(&ways).and(closed)
        });
        let kept = kept.await.unwrap_or(Ok(())).map_err(|error| error.to_string());
        opened.and(kept).and(reached)
    }

    /// Removes the node's network unless pods still need it. Pods of an earlier agent have an
    /// address, but no worker until the cache has synced.
    pub(crate) async fn close_networks(&self) {
        self.close_backends();
        let Networks::Own(network) = self.networks() else { return };
        let has_workers = !self.pods.runs.lock().is_empty();
        if has_workers || !self.addresses.lock().is_unused() {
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

/// Removes the networks of clusters that no longer exist on this machine. Failures are harmless.
fn clear_away(own: PodAddresses) {
    let own = Subnet::new(own.subnet().first(), 16);
    let registry = RangeRegistry::shared();
    let is_owned = |first: Ipv4Addr| {
        own.contains(first)
            || ClusterRange::containing(first).is_none_or(|range| !registry.is_free(range))
    };
    if let Err(error) = PodNetwork::remove_abandoned(is_owned) {
        tracing::debug!(%error, "cannot remove abandoned pod networks");
    }
}

/// Whether an address belongs to this machine.
pub(super) fn is_here(address: Ipv4Addr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}
