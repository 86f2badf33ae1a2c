//! Selects the network backend for each of the other nodes, and publishes the backends of this
//! node.
//!
//! Invariants: two nodes choose the same backend for each other. If a node only has encrypted
//! backends, no packet for a pod leaves it unencrypted, even while the pod's node is still unknown.

use crate::PodAddresses;
use crate::backend::ports;
use crate::backend::{HostGateway, NetworkBackend, PeerNode, Tls};
use crate::base::object::endpoint_of;
use crate::network::plain_routes::{Link, PlainRoutes};
use quorate_metrics::guard::Call;
use quorate_network::node_addresses::PUBLIC_ADDRESS;
use quorate_pod_network::firewall::Port;
use quorate_pod_network::{ClusterCidrs, NextHop, PodNetwork, Subnet};
use quorate_reconcile::{CacheChange, Snapshot};
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_seams::{SharedClock, spawn_blocking};
use quorate_supervisor::guard::Guard;
use quorate_types::{ContextError, ErrorContext, GroupKind};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// Prefix of the Node annotations that publish a node's backends. A node without such annotations
/// uses plain routes.
pub(super) const BACKEND_DATA: &str = "quorate.dev/network-backend-";

/// How often backends are asked which of their peers do not answer.
const SILENCE_POLL_INTERVAL: Duration = Duration::from_secs(3);

const EXTENSION: &str = "network backend";
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The backends that this node may use, in order of preference.
#[derive(Debug)]
pub(crate) struct Backends {
    all: Vec<Arc<dyn NetworkBackend>>,
    open: Mutex<Option<Open>>,
    /// Whether there are nodes on other machines.
    has_peers: AtomicBool,
    /// The names of a backend and of a node that does not answer by it.
    silent: Mutex<BTreeSet<(&'static str, String)>>,
    guard: Guard,
    /// Set if plain routes come first, and the others are opened only when they are needed.
    pub(super) plain: Option<PlainRoutes>,
    /// The nodes that are reached by plain routes, and that could use a tunnel instead.
    neighbours: Mutex<BTreeSet<String>>,
    /// Notified when the first of these appears.
    pub(super) first_neighbour: Notify,
}

/// The backends that work on this machine.
#[derive(Clone, Debug)]
struct Open {
    pods: PodAddresses,
    /// How many backends have been tried.
    tried: usize,
    /// What other nodes have to know, by backend name.
    backend_data: BTreeMap<&'static str, String>,
}

impl Backends {
    /// Uses plain routes if there are no backends.
    pub(super) fn new(mut all: Vec<Arc<dyn NetworkBackend>>, guard: Guard) -> Self {
        if all.is_empty() {
            all.push(Arc::new(HostGateway));
        }
        Self {
            all,
            open: Mutex::default(),
            has_peers: AtomicBool::new(false),
            silent: Mutex::default(),
            guard,
            plain: None,
            neighbours: Mutex::default(),
            first_neighbour: Notify::new(),
        }
    }

    /// Remembers in this directory whether plain routes work, if there are backends to fall back on.
    pub(super) fn with_dir(mut self, dir: &Path) -> Self {
        if self.all.len() > 1 && self.all[0].name() == HostGateway::NAME {
            self.plain = Some(PlainRoutes::new(dir));
        }
        self
    }

    fn link(&self) -> Option<Link> {
        self.plain.as_ref()?.link()
    }

    pub(super) fn is_neighbour(&self, node: &str) -> bool {
        self.neighbours.lock().contains(node)
    }

    /// Whether another backend than plain routes is open.
    pub(super) fn has_tunnels(&self) -> bool {
        self.data().keys().any(|name| *name != HostGateway::NAME)
    }

    async fn ask<T>(
        &self,
        name: &str,
        method: &'static str,
        answer: impl Future<Output = Result<T, String>>,
    ) -> Result<T, ContextError> {
        let answer =
            self.guard.within(CALL_TIMEOUT, Call::new(EXTENSION, name, method), answer).await;
        answer.unwrap_or_else(|why| Err(why.to_string())).map_err(ContextError::new)
    }

    fn data(&self) -> BTreeMap<&'static str, String> {
        self.open.lock().as_ref().map(|open| open.backend_data.clone()).unwrap_or_default()
    }

    pub(super) fn has_peers(&self) -> bool {
        self.has_peers.load(Ordering::Relaxed)
    }

    pub(crate) fn tls(&self) -> Option<&Tls> {
        self.all.iter().find_map(|backend| backend.as_tls())
    }

    /// Notifies `changed` whenever a node needs another backend.
    pub(super) async fn watch_silent_peers(&self, clock: &SharedClock, changed: &Notify) {
        while self.all.len() > 1 {
            clock.tick(SILENCE_POLL_INTERVAL).await;
            if self.has_peers() && self.find_silent_peers().await {
                changed.notify_one();
            }
        }
    }

    /// Returns whether they have changed.
    async fn find_silent_peers(&self) -> bool {
        let (open, mut silent) = (self.data(), BTreeSet::new());
        for backend in &self.all {
            let name = backend.name();
            if open.contains_key(name) {
                let nodes = self
                    .ask(name, "silent_peers", async { Ok(backend.silent_peers().await) })
                    .await;
                silent.extend(nodes.unwrap_or_default().into_iter().map(|node| (name, node)));
            }
        }
        std::mem::replace(&mut *self.silent.lock(), silent.clone()) != silent
    }

    /// The ports on which the built-in backends listen.
    pub(super) fn ports(&self) -> Vec<Port> {
        let port = |(name, text): (&str, String)| {
            let port = serde_json::from_str::<Value>(&text).ok()?["Port"].as_u64()?;
            ports::of_backend(name, port.try_into().ok()?)
        };
        self.data().into_iter().filter_map(port).collect()
    }

    /// Opens the backends for a node, unless they are open already.
    pub(super) async fn open(&self, own: &PeerNode) -> Result<(), ContextError> {
        let mut tried = self.all.len();
        if let Some(plain) = &self.plain {
            plain.load(own).await;
            if !plain.needs_tunnels() {
                tried = 1;
            }
        }
        if self
            .open
            .lock()
            .as_ref()
            .is_some_and(|open| open.pods == own.pods && open.tried == tried)
        {
            return Ok(());
        }
        let (mut backend_data, mut missing) = (BTreeMap::new(), Vec::new());
        for backend in &self.all[..tried] {
            let opened = self.ask(backend.name(), "open", backend.open(own)).await;
            match opened {
                Ok(text) => drop(backend_data.insert(backend.name(), text)),
                Err(reason) => missing.push(format!("{}: {reason}", backend.name())),
            }
        }
        let missing = missing.join("; ");
        if backend_data.is_empty() {
            return Err(missing.into());
        }
        if !missing.is_empty() {
            tracing::info!(missing, "some network backends are not available, using the others");
        }
        *self.open.lock() = Some(Open { pods: own.pods, tried, backend_data });
        Ok(())
    }

    /// The routes that do not depend on other nodes. Without plain routes, packets for pods of
    /// unknown nodes must not follow the machine's default route.
    pub(super) fn default_routes(
        &self,
        pods: PodAddresses,
        cidrs: &ClusterCidrs,
    ) -> BTreeMap<Subnet, NextHop> {
        let plain = self.data().contains_key(HostGateway::NAME);
        // A node may have a whole range, which then leads to its bridge.
        let ranges = cidrs.pods().iter().filter(|range| !plain && **range != pods.subnet());
        ranges.map(|range| (*range, NextHop::Nowhere)).collect()
    }

    /// Connects to these nodes. Returns the routes to their pods, and the first problem.
    async fn reach(
        &self,
        pods: PodAddresses,
        cidrs: &ClusterCidrs,
        others: Vec<RemoteNode>,
    ) -> (BTreeMap<Subnet, NextHop>, Result<(), ContextError>) {
        let (backend_data, mut outcome) = (self.data(), Ok(()));
        let usable = self.all.iter().filter(|backend| backend_data.contains_key(backend.name()));
        let mut usable: Vec<_> = usable.map(|backend| (backend, Vec::new())).collect();
        let mut ways = self.default_routes(pods, cidrs);
        for RemoteNode { node, ipv6, public, mut backend_data } in others {
            let common = usable.iter().find(|(it, _)| backend_data.contains_key(it.name()));
            if let (Some((backend, _)), Some(address)) = (&common, ipv6) {
                let is_plain = backend.name() == HostGateway::NAME;
                let way = if is_plain { NextHop::Ipv6Gateway(address) } else { NextHop::Nowhere };
                ways.insert(node.pods.subnet(), way);
                if !is_plain {
                    let (node, backend) = (node.name, backend.name());
                    outcome = outcome.and(Err(format!(
                        "node {node} has no IPv4 address, which {backend} needs: give it one, or use host-gw"
                    ).into()));
                }
                continue;
            }
            if common.is_some() {
                // A backend keeps a silent node, to notice its return. The route is that of the last one that has it.
                let mut is_fallback = false;
                for (backend, nodes) in &mut usable {
                    let data = backend_data.remove(backend.name());
                    let is_allowed = !is_fallback || backend.name() != HostGateway::NAME;
                    let Some(backend_data) = data.filter(|_| is_allowed) else { continue };
                    let address = match public {
                        Some(public) if backend.name() != HostGateway::NAME => public,
                        _ => node.address,
                    };
                    nodes.push(PeerNode { backend_data, address, ..node.clone() });
                    is_fallback = self.silent.lock().contains(&(backend.name(), node.name.clone()));
                    if !is_fallback {
                        break;
                    }
                }
                continue;
            }
            ways.insert(node.pods.subnet(), NextHop::Nowhere);
            let has: Vec<String> = backend_data.into_keys().collect();
            let own: Vec<&str> = self.all.iter().map(|backend| backend.name()).collect();
            outcome = outcome.and(Err(format!(
                "node {} uses the network backend {}, and this node {}: use the same one on both",
                node.name,
                has.join(" and "),
                own.join(" and ")
            )
            .into()));
        }
        for (backend, nodes) in usable {
            let reached = self.ask(backend.name(), "reach", backend.reach(&nodes)).await;
            for node in nodes {
                let way = match &reached {
                    Ok(Some(interface)) => NextHop::Interface(interface.clone()),
                    Ok(None) => NextHop::Gateway(node.address),
                    Err(_) => NextHop::Nowhere,
                };
                ways.insert(node.pods.subnet(), way);
            }
            let reached = reached.map(drop);
            outcome = outcome.and(reached.context(backend.name()));
        }
        (ways, outcome)
    }

    /// Closes the backends of this process.
    pub(crate) fn close(&self) {
        for backend in &self.all {
            // A panic is logged, and must not keep the others open.
            let _ =
                self.guard.run(Call::new(EXTENSION, backend.name(), "close"), || backend.close());
        }
    }

    /// The routes to the pods of these nodes, and the first problem.
    pub(super) async fn routes(
        &self,
        range: PodAddresses,
        cidrs: &ClusterCidrs,
        nodes: &Snapshot,
    ) -> (BTreeMap<Subnet, NextHop>, Result<(), ContextError>) {
        let nodes: Vec<Arc<Object>> = nodes.objects(&GroupKind::new("", "Node")).collect();
        let cluster = cidrs.clone();
        let others = spawn_blocking(move || {
            let here = PodNetwork::machine_addresses().unwrap_or_default();
            others(&nodes, range, &cluster, |address| here.contains(&address))
        });
        let mut others = others.await.unwrap_or_default();
        self.choose_tunnels(&mut others);
        self.has_peers.store(!others.is_empty(), Ordering::Relaxed);
        self.reach(range, cidrs, others).await
    }

    /// Rules out plain routes to the nodes that are no neighbours, and have a tunnel in common with this one.
    fn choose_tunnels(&self, others: &mut [RemoteNode]) {
        let Some(own) = self.link() else { return };
        let mut tunnels = self.data();
        tunnels.remove(HostGateway::NAME);
        let mut neighbours = BTreeSet::new();
        for RemoteNode { node, backend_data, .. } in others {
            let Some(link) = backend_data.get(HostGateway::NAME).and_then(|it| Link::parse(it))
            else {
                continue;
            };
            if own.is_neighbour(&link) {
                neighbours.insert(node.name.clone());
            } else if tunnels.keys().any(|name| backend_data.contains_key(*name)) {
                backend_data.remove(HostGateway::NAME);
            }
        }
        let mut known = self.neighbours.lock();
        if known.is_empty() && !neighbours.is_empty() {
            self.first_neighbour.notify_one();
        }
        *known = neighbours;
    }

    /// The annotations that tell other nodes how to reach this one.
    pub(crate) fn annotations(&self) -> BTreeMap<String, String> {
        let all = self.data().into_iter();
        let link = self.link().and_then(|link| serde_json::to_string(&link).ok());
        let published = all
            .filter(|(name, _)| *name != HostGateway::NAME)
            .chain(link.map(|text| (HostGateway::NAME, text)));
        published.map(|(name, text)| (format!("{BACKEND_DATA}{name}"), text)).collect()
    }
}

/// The annotations of a Node object that publish its backends.
pub(crate) fn backend_data_of(node: &Object) -> BTreeMap<String, String> {
    let all = node.metadata.annotations.iter().filter(|(key, _)| key.starts_with(BACKEND_DATA));
    all.map(|(key, text)| (key.clone(), text.clone())).collect()
}

/// Whether a change concerns the routes to a node. Most are heartbeats, which do not.
pub(super) fn changes_routes(change: &CacheChange) -> bool {
    let differ = |old: &Object, new: &Object| {
        let fields = ["/spec/podCIDR", "/status/addresses"];
        fields.iter().any(|field| old.pointer(field) != new.pointer(field))
            || backend_data_of(old) != backend_data_of(new)
            || public_address(old) != public_address(new)
    };
    change.kind == GroupKind::new("", "Node")
        && change.old.as_ref().zip(change.new.as_ref()).is_none_or(|(old, new)| differ(old, new))
}

fn public_address(node: &Object) -> Option<Ipv4Addr> {
    node.metadata.annotations.get(PUBLIC_ADDRESS)?.parse().ok()
}

/// The addresses that nodes of several machines list. Such an address floats, and leads to whichever of them holds it.
fn floating_addresses(nodes: &[Arc<Object>], cluster: &ClusterCidrs) -> BTreeSet<Ipv4Addr> {
    let mut machines = BTreeMap::new();
    let mut floating = BTreeSet::new();
    for node in nodes {
        let machine = endpoint_of(node).and_then(|it| it.0.parse::<Ipv4Addr>().ok());
        let Some(machine) = machine.filter(|it| !it.is_loopback() && !cluster.contains(*it)) else {
            continue;
        };
        let listed = node.pointer("/status/addresses").and_then(Value::as_array);
        let listed = listed.into_iter().flatten();
        let listed = listed.filter_map(|it| it["address"].as_str()?.parse::<Ipv4Addr>().ok());
        for address in listed.chain(public_address(node)) {
            if *machines.entry(address).or_insert(machine) != machine {
                floating.insert(address);
            }
        }
    }
    floating
}

/// A node on another machine, with what it publishes about each of its backends.
#[derive(Clone, Debug, PartialEq, Eq)]
struct RemoteNode {
    node: PeerNode,
    /// Its address, if that is not IPv4. No backend is told of such a node.
    ipv6: Option<Ipv6Addr>,
    /// The address of its NAT, at which tunnels reach it.
    public: Option<Ipv4Addr>,
    backend_data: BTreeMap<String, String>,
}

/// The nodes on other machines whose pod addresses belong to the cluster. This node has `range`.
fn others(
    nodes: &[Arc<Object>],
    range: PodAddresses,
    cluster: &ClusterCidrs,
    is_here: impl Fn(Ipv4Addr) -> bool,
) -> Vec<RemoteNode> {
    let floating = floating_addresses(nodes, cluster);
    let other = |node: &Arc<Object>| {
        let pods = node.pointer("/spec/podCIDR")?.as_str()?.parse::<PodAddresses>().ok()?;
        let address = endpoint_of(node)?.0.parse::<IpAddr>().ok()?;
        // Machines behind different NATs often have the same address. Only a relay leads from one to the other.
        let has_tls = node.metadata.annotations.contains_key(&format!("{BACKEND_DATA}tls"));
        // A node that has published no real address of its machine can only be reached locally.
        let (address, ipv6, elsewhere) = match address {
            IpAddr::V4(it) => {
                (it, None, !it.is_loopback() && !cluster.contains(it) && (has_tls || !is_here(it)))
            }
            IpAddr::V6(it) => (pods.host(), Some(it), !it.is_loopback()),
        };
        // An object may be out of date: it shows a former address of this machine or that of a
        // clone, or it has got this node's former range. A route would cut off the pods here.
        let is_local = pods.subnet().overlaps(range.subnet()) || is_here(pods.host());
        if !elsewhere || is_local || !cluster.is_pod(pods.subnet().first()) {
            return None;
        }
        let published = backend_data_of(node).into_iter();
        let mut backend_data: BTreeMap<String, String> =
            published.map(|(key, text)| (key[BACKEND_DATA.len()..].to_owned(), text)).collect();
        if backend_data.is_empty() {
            backend_data.insert(HostGateway::NAME.to_owned(), String::new());
        }
        let name = node.metadata.name.clone();
        Some(RemoteNode {
            node: PeerNode { name, address, pods, backend_data: String::new() },
            ipv6,
            public: public_address(node).filter(|it| !floating.contains(it)),
            backend_data,
        })
    };
    nodes.iter().filter_map(other).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_macros::async_impl;
    use serde_json::json;

    fn node(name: &str, range: Value, address: &str, ways: &[&str]) -> Arc<Object> {
        let addresses = json!([{ "type": "Hostname", "address": name },
            { "type": "InternalIP", "address": address }]);
        let annotations: BTreeMap<String, &str> =
            ways.iter().map(|way| (format!("{BACKEND_DATA}{way}"), "key")).collect();
        let metadata = json!({ "name": name, "annotations": annotations });
        let node = json!({ "apiVersion": "v1", "kind": "Node", "metadata": metadata,
            "spec": { "podCIDR": range }, "status": { "addresses": addresses } });
        Arc::new(Object::from_value(node).unwrap())
    }

    fn own() -> PodAddresses {
        "10.20.1.0/24".parse().unwrap()
    }

    fn cidrs() -> ClusterCidrs {
        ClusterCidrs::around(own().host())
    }

    fn found(nodes: &[Arc<Object>]) -> Vec<RemoteNode> {
        let here = [Ipv4Addr::new(192, 168, 7, 1), Ipv4Addr::new(10, 20, 6, 1)];
        others(nodes, own(), &cidrs(), |address| here.contains(&address))
    }

    #[test]
    fn only_nodes_of_other_machines_get_routes() {
        let nodes = [
            node("this", json!("10.20.1.0/24"), "192.168.7.1", &[]),
            node("same-machine", json!("10.20.2.0/24"), "192.168.7.1", &[]),
            node("without-address", json!("10.20.3.0/24"), "10.20.3.1", &[]),
            node("unprivileged", json!("10.20.4.0/24"), "127.20.4.1", &[]),
            node("this-before-a-move", json!("10.20.1.0/24"), "192.168.7.9", &[]),
            node("same-machine-before-a-move", json!("10.20.6.0/24"), "192.168.7.9", &[]),
            node("far", json!("10.20.5.0/24"), "192.168.7.2", &[]),
            node("behind-another-nat", json!("10.20.7.0/24"), "192.168.7.1", &["tls"]),
            node("same-machine-with-tls", json!("10.20.6.0/24"), "192.168.7.1", &["tls"]),
            node("simulated", json!("240.0.1.0/24"), "240.0.1.1", &[]),
            node("new", Value::Null, "192.168.7.3", &[]),
        ];
        let names: Vec<String> = found(&nodes).into_iter().map(|other| other.node.name).collect();
        assert_eq!(names, ["far", "behind-another-nat"]);
    }

    #[test]
    fn tunnels_avoid_an_external_address_that_several_machines_list() {
        const PUBLIC: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 1);
        let listing = |number: u8, address: &str, is_held: bool| {
            let addresses = json!([{ "type": "InternalIP", "address": address },
                { "type": "ExternalIP", "address": PUBLIC.to_string() }]);
            let mut node = json!({ "apiVersion": "v1", "kind": "Node",
                "metadata": { "name": format!("node-{number}") },
                "spec": { "podCIDR": format!("10.20.{number}.0/24") },
                "status": { "addresses": addresses } });
            if !is_held {
                node["metadata"]["annotations"][PUBLIC_ADDRESS] = PUBLIC.to_string().into();
            }
            Arc::new(Object::from_value(node).unwrap())
        };
        for (second, expected) in [
            // Another node of the same machine, behind the same NAT.
            (listing(3, "192.168.7.2", false), Some(PUBLIC)),
            (listing(3, "192.168.7.3", true), None),
            (listing(3, "192.168.7.3", false), None),
            // This node holds the address.
            (listing(1, "192.168.7.1", true), None),
        ] {
            let nodes = [listing(2, "192.168.7.2", false), second];
            assert_eq!(found(&nodes)[0].public, expected, "{nodes:?}");
        }
    }

    /// A fake backend. It does not open if its name begins with a dash, and cannot reach anything
    /// if the name begins with an exclamation mark.
    #[derive(Debug)]
    struct Fake(&'static str);

    #[async_impl]
    impl NetworkBackend for Fake {
        fn name(&self) -> &'static str {
            self.0
        }

        async fn open(&self, own: &PeerNode) -> Result<String, String> {
            match self.0.starts_with('-') {
                true => Err("not here".to_owned()),
                false => Ok(own.name.clone()),
            }
        }

        async fn reach(&self, peers: &[PeerNode]) -> Result<Option<String>, String> {
            assert!(!self.0.starts_with('!'), "it has a bug");
            if self.0 == "mute" {
                std::future::pending::<()>().await;
            }
            assert!(peers.iter().all(|peer| peer.backend_data == "key"), "{peers:?}");
            Ok(Some(self.0.to_owned()))
        }

        async fn silent_peers(&self) -> BTreeSet<String> {
            BTreeSet::from(["silent".to_owned()])
        }
    }

    /// The routes from a node with these backends to the others, by the third byte of their ranges.
    async fn ways(all: &[&'static str], nodes: &[Arc<Object>]) -> (Vec<(u8, NextHop)>, String) {
        let all = all.iter().map(|&name| Arc::new(Fake(name)) as Arc<dyn NetworkBackend>);
        let backends =
            Backends::new(all.collect(), Guard::new(quorate_seams::SystemClock::shared()));
        let (name, address) = ("this".to_owned(), [192, 168, 7, 1].into());
        let this = PeerNode { name, address, pods: own(), backend_data: String::new() };
        if let Err(reason) = backends.open(&this).await {
            return (Vec::new(), reason.to_string());
        }
        backends.find_silent_peers().await;
        let (ways, outcome) = backends.reach(own(), &cidrs(), found(nodes)).await;
        let ways = ways.into_iter().map(|(to, way)| (to.first().octets()[2], way));
        (ways.collect(), outcome.err().map(|error| error.to_string()).unwrap_or_default())
    }

    #[tokio::test(start_paused = true)]
    async fn a_backend_that_hangs_leaves_the_routes_of_the_others() {
        let nodes = [
            node("a", json!("10.20.2.0/24"), "192.168.7.2", &["mute"]),
            node("b", json!("10.20.3.0/24"), "192.168.7.3", &["fast"]),
        ];
        let (found, error) = ways(&["mute", "fast"], &nodes).await;
        assert_eq!(found[1..], [(2, NextHop::Nowhere), (3, NextHop::Interface("fast".to_owned()))]);
        assert!(error.contains("mute: reach: no answer within 30s"), "{error}");
    }

    #[tokio::test]
    async fn a_node_that_does_not_answer_gets_the_next_backend_that_encrypts() {
        for (both, chosen) in [(["fast", "slow"], "slow"), (["fast", "host-gw"], "fast")] {
            let nodes = [node("silent", json!("10.20.2.0/24"), "192.168.7.2", &both)];
            assert_eq!(
                ways(&both, &nodes).await.0.pop(),
                Some((2, NextHop::Interface(chosen.to_owned())))
            );
        }
    }

    #[tokio::test]
    async fn a_node_without_ipv4_is_reached_by_plain_routes_only() {
        let far = |backends: &[&str]| [node("far", json!("10.20.2.0/24"), "fd00:7::2", backends)];
        let gateway = NextHop::Ipv6Gateway("fd00:7::2".parse().unwrap());
        assert_eq!(ways(&[], &far(&[])).await, (vec![(2, gateway)], String::new()));
        let (found, error) = ways(&["fast"], &far(&["fast"])).await;
        assert_eq!(found, [(0, NextHop::Nowhere), (2, NextHop::Nowhere)]);
        assert!(error.contains("node far has no IPv4 address"), "{error}");
    }

    #[tokio::test]
    async fn nodes_use_the_best_common_backend_and_never_fall_back_to_plaintext() {
        let nodes = [
            node("old", json!("10.20.2.0/24"), "192.168.7.2", &[]),
            node("both", json!("10.20.3.0/24"), "192.168.7.3", &["slow", "fast"]),
            node("slow", json!("10.20.4.0/24"), "192.168.7.4", &["slow"]),
        ];
        let by = |name: &str| NextHop::Interface(name.to_owned());
        let (found, error) = ways(&["fast", "slow"], &nodes).await;
        let wanted =
            [(0, NextHop::Nowhere), (2, NextHop::Nowhere), (3, by("fast")), (4, by("slow"))];
        assert_eq!(found, wanted);
        assert!(
            error.contains("node old uses the network backend host-gw, and this node fast"),
            "{error}"
        );
        let (found, _) = ways(&["-fast", "slow"], &nodes[1..]).await;
        assert_eq!(found, [(0, NextHop::Nowhere), (3, by("slow")), (4, by("slow"))]);
        let (found, error) = ways(&[], &nodes).await;
        let gateway = NextHop::Gateway([192, 168, 7, 2].into());
        assert_eq!(found, [(2, gateway), (3, NextHop::Nowhere), (4, NextHop::Nowhere)]);
        assert!(error.contains("use the same one"), "{error}");
        assert_eq!(ways(&["-fast"], &nodes).await.1, "-fast: not here");
        let odd = [node("odd", json!("10.20.3.0/24"), "192.168.7.3", &["!odd"])];
        let (found, error) = ways(&["!odd"], &odd).await;
        assert_eq!(found, [(0, NextHop::Nowhere), (3, NextHop::Nowhere)]);
        assert_eq!(error, "!odd: network backend !odd panicked in reach: it has a bug");
    }
}
