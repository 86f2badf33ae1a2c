//! Host ports of pods (`hostPort`).
//!
//! They are forwarded only for pods with their own network namespaces; all other pods listen on the
//! node's ports themselves.

use crate::table::Protocol;
use quorate_reconcile::{CacheChange, Snapshot, index};
use quorate_resources::Object;
use quorate_resources::pod::view;
use quorate_types::ObjectKey;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// A host port and the pod that it leads to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostPort {
    pub(crate) node: String,
    pub(crate) protocol: Protocol,
    /// The address of the node on which it is open; `None` for all.
    pub(crate) host: Option<IpAddr>,
    pub(crate) number: u16,
    pub(crate) pod: SocketAddr,
}

/// The host ports of all pods. Few pods have any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostPorts(BTreeMap<ObjectKey, Vec<HostPort>>);

impl HostPorts {
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let pods = snapshot.objects_by(index::HOST_PORT, "").into_iter();
        let ports = pods.map(|pod| (pod.key(), read(&pod)));
        Self(ports.filter(|(_, ports)| !ports.is_empty()).collect())
    }

    /// Applies a change of a pod. Returns whether its host ports have changed.
    pub(crate) fn note(&mut self, change: &CacheChange) -> bool {
        if change.kind.kind != "Pod" || !change.kind.group.is_empty() {
            return false;
        }
        let ports = change.new.as_ref().map(|pod| read(pod)).filter(|ports| !ports.is_empty());
        let before = match &ports {
            Some(ports) => self.0.insert(change.key.clone(), ports.clone()),
            None => self.0.remove(&change.key),
        };
        before != ports
    }

    /// The pods with host ports.
    pub(crate) fn pods(&self) -> impl Iterator<Item = &ObjectKey> {
        self.0.keys()
    }

    /// The host ports of a pod.
    pub(crate) fn of_pod(&self, pod: &ObjectKey) -> &[HostPort] {
        self.0.get(pod).map_or(&[][..], Vec::as_slice)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &HostPort> {
        self.0.values().flatten()
    }
}

fn read(pod: &Object) -> Vec<HostPort> {
    let text = |path: &str| pod.pointer(path).and_then(Value::as_str);
    let ended = view::status(pod).has_ended();
    let address = text("/status/podIP").and_then(|ip| ip.parse::<Ipv4Addr>().ok());
    let own = address.filter(|ip| !ip.is_loopback());
    let (Some(ip), Some(node), false) = (own, text("/spec/nodeName"), ended) else {
        return Vec::new();
    };
    if pod.pointer("/spec/hostNetwork") == Some(&Value::Bool(true)) {
        return Vec::new();
    }
    let all = |path: &str| pod.pointer(path).and_then(Value::as_array).into_iter().flatten();
    // A sidecar is an init container that keeps running.
    let sidecars = all("/spec/initContainers").filter(|it| it["restartPolicy"] == "Always");
    let containers = all("/spec/containers").chain(sidecars);
    let ports = containers.filter_map(|container| container["ports"].as_array());
    let read = |port: &Value| {
        let number = |field: &str| u16::try_from(port[field].as_u64()?).ok().filter(|it| *it > 0);
        let host = port["hostIP"].as_str().and_then(|ip| ip.parse::<IpAddr>().ok());
        Some(HostPort {
            node: node.to_owned(),
            protocol: Protocol::of(port["protocol"].as_str())?,
            host: host.filter(|ip| !ip.is_unspecified()),
            number: number("hostPort")?,
            pod: SocketAddr::new(ip.into(), number("containerPort")?),
        })
    };
    ports.flatten().filter_map(read).collect()
}
