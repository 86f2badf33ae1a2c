//! Checks the addresses and ports that a Service chooses for itself: its `externalIPs`, and its ports on the nodes if it
//! is a load balancer. Only what a write adds is judged, so a stored Service can always be changed otherwise.

use super::{invalid, read_ranges};
use crate::ClusterRange;
use crate::ipam::cidrs::{add_ranges, namespace_kind};
use crate::objects::internal_ip;
use quorate_kinds::gate::{Gate, Tenant};
use quorate_kinds::{Node, Service};
use quorate_resources::{Error, Kind, Object, ObjectKey, Objects, Selector};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Each of the ports at each of the addresses.
#[derive(Default, PartialEq)]
struct Chosen<'s> {
    addresses: BTreeSet<IpAddr>,
    /// Whether the addresses of all nodes belong to them.
    balances: bool,
    ports: BTreeSet<(&'s str, u64)>,
}

fn items<'o>(object: &'o Object, path: &str) -> impl Iterator<Item = &'o Value> + use<'o> {
    object.pointer(path).and_then(Value::as_array).into_iter().flatten()
}

impl<'s> Chosen<'s> {
    fn of(service: &'s Object) -> Self {
        let kind = service.pointer("/spec/type").and_then(Value::as_str);
        if kind == Some("ExternalName") {
            return Self::default();
        }
        let port = |port: &'s Value| {
            Some((port["protocol"].as_str().unwrap_or("TCP"), port["port"].as_u64()?))
        };
        let addresses = items(service, "/spec/externalIPs");
        Self {
            addresses: addresses.filter_map(|it| Gate::parse(it.as_str()?)).collect(),
            balances: kind == Some("LoadBalancer")
                && service.pointer("/spec/loadBalancerClass").is_none(),
            ports: items(service, "/spec/ports").filter_map(port).collect(),
        }
    }

    /// An address and a port that both want.
    fn shared(&self, other: &Self, nodes: &BTreeSet<IpAddr>) -> Option<(IpAddr, u64)> {
        let (_, port) = other.ports.iter().find(|port| self.ports.contains(*port))?;
        let has =
            |it: &&IpAddr| self.addresses.contains(*it) || (self.balances && nodes.contains(*it));
        let theirs = nodes.iter().filter(|_| other.balances);
        other.addresses.iter().chain(theirs).find(has).map(|address| (*address, *port))
    }
}

/// Refuses an address of the cluster, and in a confined namespace also a port that a Service of another one has.
pub(super) async fn admit(
    objects: &Objects,
    range: ClusterRange,
    service: &Object,
    old: Option<&Object>,
) -> Result<(), Error> {
    let (now, before) = (Chosen::of(service), old.map(Chosen::of).unwrap_or_default());
    // A new load balancer displaces nobody: it waits until its port is free.
    let may_displace = now.balances && old.is_some();
    if now == before || (now.addresses.is_empty() && !may_displace) {
        return Ok(());
    }
    let all = Selector::everything();
    let nodes = objects.list(&Node::group_kind(), None, &all).await?.items;
    let ((agreed, declared), mut gate) = (read_ranges(objects).await?, Gate::default());
    add_ranges(&mut gate, &declared.extend(declared.first(agreed.get().unwrap_or(range))));
    nodes.iter().for_each(|node| gate.add_node(node));
    for (at, text) in items(service, "/spec/externalIPs").enumerate() {
        let Some(address) = text.as_str().and_then(Gate::parse) else { continue };
        // Validation refuses the others, in the words of Kubernetes.
        let is_valid = Gate::default().claim(address).is_ok();
        if let Err(refusal) = gate.claim(address)
            && is_valid
            && !before.addresses.contains(&address)
        {
            let message = format!("{address} {refusal}: choose an address outside them");
            return Err(invalid(service, &format!("spec.externalIPs[{at}]"), message));
        }
    }
    let namespace = ObjectKey::cluster(service.metadata.namespace.clone().unwrap_or_default());
    if !Tenant::of(&objects.get(&namespace_kind(), &namespace).await?).is_confined() {
        return Ok(());
    }
    let nodes: BTreeSet<IpAddr> = nodes.iter().filter_map(internal_ip).collect();
    let services = objects.list(&Service::group_kind(), None, &all).await?.items;
    for other in services.iter().filter(|it| it.metadata.namespace != service.metadata.namespace) {
        let theirs = Chosen::of(other);
        let is_older = old
            .is_some_and(|it| it.metadata.creation_timestamp <= other.metadata.creation_timestamp);
        if let Some((address, port)) = now.shared(&theirs, &nodes)
            && (is_older || now.addresses.contains(&address))
            && before.shared(&theirs, &nodes).is_none()
        {
            let message =
                format!("a Service of another namespace has the port {port} of {address}");
            return Err(invalid(service, "spec.ports", message));
        }
    }
    Ok(())
}
