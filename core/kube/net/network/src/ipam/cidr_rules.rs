//! Admission of changes to a cluster's ranges: the annotations of the namespace `default`, and
//! ServiceCIDRs.
//!
//! Invariants: a new range overlaps no other range and no address of a node, and a range in which a
//! node or a Service has addresses is never removed.

use crate::ipam::admission;
use crate::ipam::cidrs::{self, FIRST_SERVICE_CIDR, FURTHER, MASK_SIZE, PODS, SERVICES};
use crate::{AgreedRange, ClusterRange, DeclaredCidrs};
use quorate_pod_network::{ClusterCidrs, Subnet};
use quorate_resources::{Error, GroupKind, Object, Objects, Operation, Selector};
use serde_json::Value;
use std::net::Ipv4Addr;

/// Why a cluster with loopback addresses cannot have other ranges.
pub(crate) const NEEDS_POD_NETWORKS: &str = "ranges can be chosen and extended only if pods have networks of their \
                                             own: start the servers as root, with --pod-networks";

/// Ranges that hosts cannot have, or that mean something else on each machine.
const RESERVED: [([u8; 4], u8); 4] =
    [([0, 0, 0, 0], 8), ([127, 0, 0, 0], 8), ([169, 254, 0, 0], 16), ([224, 0, 0, 0], 3)];

/// Fails if pods or Services cannot have the addresses of a range on any machine.
pub(crate) fn check_usable(range: Subnet) -> Result<(), String> {
    let mut reserved = RESERVED.iter().map(|(first, prefix)| Subnet::new((*first).into(), *prefix));
    match reserved.find(|reserved| reserved.overlaps(range)) {
        Some(reserved) => Err(format!(
            "{range} overlaps the reserved addresses {reserved}: choose private addresses, such as those in 10.0.0.0/8"
        )),
        None => Ok(()),
    }
}

/// Fails if a range cannot be divided among nodes.
pub(crate) fn check_pod_range(range: Subnet, mask_size: u8) -> Result<(), String> {
    check_usable(range)?;
    match (8..=mask_size).contains(&range.prefix()) {
        true => Ok(()),
        false => Err(format!(
            "the prefix length of {range} must be between 8 and {mask_size}, because each node gets a /{mask_size}"
        )),
    }
}

/// Checks a change of the annotations of the namespace `default`, and completes them.
pub(crate) async fn admit_namespace(
    objects: &Objects,
    default: ClusterRange,
    namespace: &mut Object,
    old: Option<&Object>,
) -> Result<(), Error> {
    let former = DeclaredCidrs::of(old, None::<Object>);
    let annotations = &mut namespace.metadata.annotations;
    annotations.remove(FURTHER);
    // A manifest of the namespace that does not mention the ranges leaves them as they are.
    for (name, value) in former.annotations() {
        annotations.entry(name).or_insert(value);
    }
    let names = [PODS, SERVICES, MASK_SIZE];
    let value = |of: &Object, name: &str| of.metadata.annotations.get(name).cloned();
    if names.iter().all(|name| value(namespace, name) == old.and_then(|old| value(old, name))) {
        return Ok(());
    }
    let declared = DeclaredCidrs::of(old, cidrs::service_cidrs(objects).await?);
    let first = declared.first(AgreedRange::read(objects.store()).await?.get().unwrap_or(default));
    let checked = changed_pod_ranges(namespace, &declared, &first, &nodes(objects).await?);
    let pods = checked.map_err(|reason| Error::denied(namespace, reason))?;
    let annotations = &mut namespace.metadata.annotations;
    annotations.insert(PODS.to_owned(), cidrs::text(&pods));
    annotations.insert(SERVICES.to_owned(), cidrs::text(first.services()));
    Ok(())
}

/// The ranges of pods in the annotations of a namespace, if the cluster can change to them.
fn changed_pod_ranges(
    namespace: &Object,
    declared: &DeclaredCidrs,
    first: &ClusterCidrs,
    nodes: &[Object],
) -> Result<Vec<Subnet>, String> {
    if first.is_loopback() {
        return Err(NEEDS_POD_NETWORKS.to_owned());
    }
    let annotations = &namespace.metadata.annotations;
    for (name, value, remedy) in [
        (SERVICES, cidrs::text(first.services()), "create a ServiceCIDR to add a range"),
        (MASK_SIZE, declared.mask_size().to_string(), "it is chosen when the cluster first starts"),
    ] {
        if annotations.get(name).is_some_and(|wanted| *wanted != value) {
            return Err(format!("{name} is {value} and cannot be changed: {remedy}"));
        }
    }
    let wanted = annotations.get(PODS).map_or(Ok(first.pods().to_vec()), |it| cidrs::parse(it));
    let wanted = wanted.map_err(|reason| format!("{PODS}: {reason}"))?;
    if wanted.first() != first.pods().first() {
        let present = cidrs::text(first.pods());
        return Err(format!("{PODS} must begin with the first range: append to {present}"));
    }
    for removed in first.pods().iter().filter(|range| !wanted.contains(range)) {
        if let Some(node) = nodes.iter().find(|node| has_pods_in(node, *removed)) {
            let name = &node.metadata.name;
            return Err(format!("node {name} has a subnet of {removed}: delete the node first"));
        }
    }
    let services = declared.extend(first.clone());
    for (at, range) in wanted.iter().copied().enumerate() {
        check_apart(range, wanted[..at].iter().chain(services.services()))?;
        if !first.pods().contains(&range) {
            check_pod_range(range, declared.mask_size())?;
            check_nodes(range, nodes)?;
        }
    }
    Ok(wanted)
}

/// Checks the creation or deletion of a ServiceCIDR.
pub(crate) async fn admit_service_cidr(
    objects: &Objects,
    default: ClusterRange,
    operation: Operation,
    object: &Object,
    old: Option<&Object>,
) -> Result<(), Error> {
    let range = cidrs::range_of(object).filter(|_| object.metadata.name != FIRST_SERVICE_CIDR);
    let Some(range) = range else { return Ok(()) };
    let mut others = cidrs::service_cidrs(objects).await?;
    others.retain(|other| other.metadata.name != object.metadata.name);
    let others = DeclaredCidrs::of(cidrs::namespace(objects).await?.as_ref(), others);
    let agreed = AgreedRange::read(objects.store()).await?.get();
    let others = others.extend(others.first(agreed.unwrap_or(default)));
    let checked = match operation {
        // A cluster with loopback addresses ignores ServiceCIDRs.
        _ if others.is_loopback() => Ok(()),
        Operation::Delete => {
            let mut taken = admission::taken(objects).await?.into_iter();
            let orphan = taken.find(|(it, _)| range.contains(*it) && !others.is_service(*it));
            orphan.map_or(Ok(()), |(address, service)| {
                Err(format!("the Service {service} has the address {address}: delete it first"))
            })
        }
        _ if old.and_then(cidrs::range_of).is_some() => Ok(()),
        _ => {
            let nodes = nodes(objects).await?;
            check_usable(range)
                .and_then(|()| check_apart(range, others.pods()))
                .and_then(|()| check_nodes(range, &nodes))
        }
    };
    checked.map_err(|reason| Error::denied(object, reason))
}

/// Fails if a range overlaps one of the others.
pub(crate) fn check_apart<'r>(
    range: Subnet,
    others: impl IntoIterator<Item = &'r Subnet>,
) -> Result<(), String> {
    others.into_iter().find(|other| other.overlaps(range)).map_or(Ok(()), |other| {
        Err(format!("{range} overlaps the cluster's range {other}: choose other addresses"))
    })
}

/// Fails if a node has addresses in a new range.
fn check_nodes(range: Subnet, nodes: &[Object]) -> Result<(), String> {
    let is_in = |node: &&Object| {
        let addresses = node.pointer("/status/addresses").and_then(Value::as_array);
        let addresses = addresses.into_iter().flatten();
        let mut addresses = addresses.filter_map(|it| it["address"].as_str()?.parse().ok());
        addresses.any(|address: Ipv4Addr| range.contains(address)) || has_pods_in(node, range)
    };
    nodes.iter().find(is_in).map_or(Ok(()), |node| {
        let name = &node.metadata.name;
        Err(format!("node {name} already has addresses in {range}: choose other addresses"))
    })
}

fn has_pods_in(node: &Object, range: Subnet) -> bool {
    let subnet = node.pointer("/spec/podCIDR").and_then(|it| it.as_str()?.parse().ok());
    subnet.is_some_and(|subnet| range.overlaps(subnet))
}

async fn nodes(objects: &Objects) -> Result<Vec<Object>, Error> {
    Ok(objects.list(&GroupKind::new("", "Node"), None, &Selector::default()).await?.items)
}
