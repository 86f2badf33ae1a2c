//! A machine with pods, and a proxy that serves what the test configures.

use super::machine::{self, on_machine};
use super::pod::{Call, DROPPED, PORT, Pod};
use quorate_network::{Proxy, ProxyMode};
use quorate_pod_network::{PodNetwork, Subnet};
use quorate_reconcile::{Cache, Feeder};
use quorate_resources::Object;
use quorate_seams::Seams;
use quorate_test_support::{Need, require, until};
use quorate_types::GroupKind;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;
use std::sync::Arc;
use tokio::runtime::Runtime;

/// The address of the Service `web`.
pub(crate) const WEB: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 77, 130, 1), 80);

/// The address at which a [`neighbour`] reaches this machine, and the Service's node port there.
pub(crate) const MACHINE: Ipv4Addr = Ipv4Addr::new(192, 168, 77, 1);
pub(crate) const NODE_PORT: SocketAddrV4 = SocketAddrV4::new(MACHINE, 30080);

/// The mode of the proxy, and whether IP rules also apply to bridged packets, which they do not on
/// most machines.
pub(crate) type Setup = (ProxyMode, bool);

pub(crate) const SETUPS: [Setup; 3] =
    [(ProxyMode::Nftables, false), (ProxyMode::Nftables, true), (ProxyMode::Userspace, false)];

/// Runs a test in each way, on a machine of its own.
pub(crate) fn in_all_setups(test: fn(Setup)) {
    for setup in SETUPS {
        println!("{setup:?}");
        on_machine(move || test(setup));
    }
}

/// A machine behind the interface `far` of the current one.
pub(crate) fn neighbour() -> File {
    machine::neighbour("far", "192.168.77")
}

/// The pod network of the first or the second node.
pub(crate) fn network(node: u8) -> PodNetwork {
    PodNetwork::open(Subnet::new([10, 77, node, 0].into(), 24)).unwrap()
}

pub(crate) struct World {
    mode: ProxyMode,
    pub(crate) proxy: Proxy,
    feeder: Feeder,
    /// By name, which is one letter.
    pub(crate) pods: BTreeMap<char, Pod>,
    _network: PodNetwork,
    /// Dropped last.
    runtime: Runtime,
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap()
}

/// A proxy with an empty cache, and the feeder of that cache.
fn start(mode: ProxyMode, runtime: &Runtime) -> (Proxy, Feeder) {
    let _inside = runtime.enter();
    // This cache awaits no kind, so the proxy itself has to wait for the listings.
    let (cache, feeder) = Cache::builder().syncing(Arc::new(quorate_kinds::registry()), []);
    let cache = runtime.block_on(cache.wait_for_sync());
    let policies = Arc::clone(&cache);
    (Proxy::start_with_policies(mode, cache, policies, Seams::system(), Default::default()), feeder)
}

impl World {
    /// The machine of a node with these pods.
    pub(crate) fn new((mode, filters_bridges): Setup, pods: &[&'static str]) -> Self {
        let filtered = Path::new("/proc/sys/net/bridge/bridge-nf-call-iptables");
        let is_set = filters_bridges || filtered.exists();
        if is_set && require(Need::Platform("br_netfilter"), filtered.exists()).is_some() {
            std::fs::write(filtered, u8::from(filters_bridges).to_string()).unwrap();
        }
        let network = network(1);
        let connected = pods.iter().map(|&name| {
            let (pod, name) = (Pod::start(name), name.chars().next().unwrap());
            network.connect(pod.namespace(), address(name)).unwrap();
            (name, pod)
        });
        let pods = connected.collect();
        let runtime = runtime();
        let (proxy, feeder) = start(mode, &runtime);
        Self { mode, proxy, feeder, pods, _network: network, runtime }
    }

    /// Ends the proxy as if its process had been killed, and starts another one after calling
    /// `between`.
    pub(crate) fn restart(&mut self, between: impl FnOnce()) {
        drop(std::mem::replace(&mut self.runtime, runtime()));
        between();
        (self.proxy, self.feeder) = start(self.mode, &self.runtime);
    }

    pub(crate) fn put(&self, object: Value) {
        self.feeder.put(Object::from_value(object).unwrap());
    }

    pub(crate) fn namespace(&self, name: &str) {
        self.put(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } }));
    }

    pub(crate) fn node(&self, name: &str, address: &str) {
        let subnet = if name == "here" { "10.77.1.0/24" } else { "10.77.2.0/24" };
        self.put(json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": name }, "spec": { "podCIDR": subnet },
            "status": { "addresses": [{ "type": "InternalIP", "address": address }] } }));
    }

    /// Publishes a pod, with its name as a label.
    pub(crate) fn pod(&self, name: char, namespace: &str) {
        self.put(json!({ "apiVersion": "v1", "kind": "Pod", "spec": { "containers": [] },
            "metadata": { "name": name, "namespace": namespace, "labels": { "name": name } },
            "status": { "phase": "Running", "podIP": address(name) } }));
    }

    /// Publishes the node, and its pods in the namespace `shop`.
    pub(crate) fn publish(&self) {
        self.node("here", &MACHINE.to_string());
        self.namespace("shop");
        self.pods.keys().for_each(|name| self.pod(*name, "shop"));
    }

    pub(crate) fn policy(&self, name: &str, spec: Value) {
        self.put(json!({ "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": { "name": name, "namespace": "shop" }, "spec": spec }));
    }

    /// Marks the listing of all objects as complete.
    pub(crate) fn listed(&self) {
        let kinds =
            [("", "Service"), ("discovery.k8s.io", "EndpointSlice"), ("", "Node"), ("", "Pod")];
        for kind in kinds.map(|(group, kind)| GroupKind::new(group, kind)) {
            let snapshot = self.feeder.snapshot();
            let all = snapshot.objects(&kind).map(|object| Object::clone(&object)).collect();
            self.feeder.replace(&kind, |_| true, all);
        }
    }

    /// Creates the Service `web`, with additional fields in its `spec`.
    pub(crate) fn serve(&self, more: Value) {
        let ports = json!([{ "name": "tcp", "port": WEB.port(), "nodePort": 30080 },
            { "name": "udp", "port": WEB.port(), "protocol": "UDP" }]);
        let mut spec = json!({ "clusterIP": WEB.ip().to_string(), "ports": ports });
        for (field, value) in more.as_object().unwrap() {
            spec[field] = value.clone();
        }
        self.put(json!({ "apiVersion": "v1", "kind": "Service", "spec": spec,
            "metadata": { "name": "web", "namespace": "shop" } }));
    }

    /// Sets the pods behind it; names in capitals are terminating pods.
    pub(crate) fn behind(&self, names: &str) {
        let endpoint = |name: char| {
            let (ready, node) = (name.is_ascii_lowercase(), node(name.to_ascii_lowercase()));
            json!({ "addresses": [address(name.to_ascii_lowercase()).to_string()], "nodeName": node,
                "conditions": { "ready": ready, "serving": true, "terminating": !ready } })
        };
        let endpoints: Value = names.chars().map(endpoint).collect();
        let ports = json!([{ "name": "tcp", "port": PORT, "protocol": "TCP" },
            { "name": "udp", "port": PORT, "protocol": "UDP" }]);
        self.put(json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "endpoints": endpoints,
            "addressType": "IPv4", "ports": ports, "metadata": { "name": "web-1", "namespace": "shop",
                "labels": { "kubernetes.io/service-name": "web" } } }));
    }

    /// Waits until the kernel serves this many ports, if it is used.
    pub(crate) fn settled(&self, in_kernel: usize) {
        let expected = if self.mode == ProxyMode::Nftables { in_kernel } else { 0 };
        until(&format!("{expected} in the kernel"), || self.proxy.in_kernel() == expected);
    }
}

/// The address of a pod. Pods from `m` on are on the second node.
pub(crate) fn address(name: char) -> Ipv4Addr {
    let (number, node) = (u8::try_from(name).unwrap() - b'a' + 2, if name < 'm' { 1 } else { 2 });
    [10, 77, node, number].into()
}

fn node(name: char) -> &'static str {
    if name < 'm' { "here" } else { "there" }
}

/// Waits until exactly these pods answer at an address, each more than once.
pub(crate) fn answer(address: SocketAddrV4, names: &str) {
    let expected: BTreeSet<char> = names.chars().collect();
    until(&format!("{names:?} at {address}"), || {
        let heard =
            (0..30).filter_map(|_| Call::within(address, DROPPED).ok()).map(|call| call.name);
        heard.collect::<BTreeSet<char>>() == expected
    });
}
