//! Node ports (`nodePort`): each belongs to one Service of the cluster.

use super::inherit::needs_node_ports;
use super::{invalid, seed};
use quorate_resources::{Claims, Error, GroupKind, Object, Objects, PageRequest};
use quorate_store::{Compare, Op, RangeRequest};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

const CLAIMS: &str = "/quorate/network/node-ports/";

/// The default range of Kubernetes.
const RANGE: RangeInclusive<u16> = 30_000..=32_767;

/// Assigns missing node ports to a Service, claims new ones and frees those that it no longer has.
pub(super) async fn assign(
    objects: &Objects,
    service: &mut Object,
    old: Option<&Object>,
) -> Result<Claims, Error> {
    let held = old.map(numbers).unwrap_or_default();
    if needs_node_ports(service) {
        check(service, &held)?;
        if is_incomplete(service) || !numbers(service).is_subset(&held) {
            let taken = taken(objects, service).await?;
            refuse_taken(service, &held, &taken)?;
            fill(service, taken)?;
        }
    }
    let now = numbers(service);
    let fresh: Vec<String> = now.difference(&held).map(|port| claim_key(*port)).collect();
    let puts = fresh.iter().map(|key| Op::put(key.clone(), service.key().to_string()));
    let deletes = held.difference(&now).map(|port| Op::delete(claim_key(*port)));
    let ops = puts.chain(deletes).collect();
    Ok(Claims { compares: fresh.into_iter().map(Compare::absent).collect(), ops })
}

/// Frees the node ports of a deleted Service.
pub(super) fn release(service: &Object) -> impl Iterator<Item = Op> {
    numbers(service).into_iter().map(|port| Op::delete(claim_key(port)))
}

fn claim_key(port: u16) -> String {
    format!("{CLAIMS}{port}")
}

fn ports(service: &Object) -> impl Iterator<Item = &Value> {
    service.pointer("/spec/ports").and_then(Value::as_array).into_iter().flatten()
}

fn number(port: &Value) -> Option<u16> {
    port["nodePort"].as_u64().and_then(|number| number.try_into().ok()).filter(|port| *port > 0)
}

fn numbers(service: &Object) -> BTreeSet<u16> {
    ports(service).filter_map(number).collect()
}

/// Whether a node port is missing. Load balancers may opt out of them.
fn is_incomplete(service: &Object) -> bool {
    let without = service.pointer("/spec/allocateLoadBalancerNodePorts") == Some(&json!(false));
    !without && ports(service).any(|port| number(port).is_none())
}

/// Checks that requested node ports are in the range, unless the Service already has them.
fn check(service: &Object, held: &BTreeSet<u16>) -> Result<(), Error> {
    for (index, port) in ports(service).enumerate() {
        if let Some(port) =
            number(port).filter(|port| !RANGE.contains(port) && !held.contains(port))
        {
            let (first, last) = (*RANGE.start(), *RANGE.end());
            let message = format!(
                "{port}: provided port is not in the valid range. The range of valid ports is {first}-{last}"
            );
            return Err(invalid(service, &path(index), message));
        }
    }
    Ok(())
}

fn path(index: usize) -> String {
    format!("spec.ports[{index}].nodePort")
}

/// The node ports of all other Services: those with a claim, and those of Services that were stored
/// before claims existed.
async fn taken(objects: &Objects, service: &Object) -> Result<BTreeSet<u16>, Error> {
    let (own, owner) = (service.key(), service.key().to_string());
    let found = objects.store().range(RangeRequest::prefix(CLAIMS)).await?;
    let port = |key: &[u8]| std::str::from_utf8(key.get(CLAIMS.len()..)?).ok()?.parse().ok();
    let foreign = found.kvs.iter().filter(|kv| kv.value != owner);
    let mut taken: BTreeSet<u16> = foreign.filter_map(|kv| port(&kv.key)).collect();
    let services = objects.page(PageRequest::new(GroupKind::new("", "Service"), None)).await?;
    let others = services.items.iter().filter(|other| other.key() != own);
    taken.extend(others.flat_map(numbers));
    Ok(taken)
}

fn refuse_taken(
    service: &Object,
    held: &BTreeSet<u16>,
    taken: &BTreeSet<u16>,
) -> Result<(), Error> {
    for (index, port) in ports(service).enumerate() {
        if let Some(port) = number(port).filter(|port| taken.contains(port) && !held.contains(port))
        {
            let message = format!("{port}: provided port is already allocated");
            return Err(invalid(service, &path(index), message));
        }
    }
    Ok(())
}

/// Assigns a free node port to every port of the Service; a port of the same name gets the same one
/// if possible.
fn fill(service: &mut Object, mut taken: BTreeSet<u16>) -> Result<(), Error> {
    if !is_incomplete(service) {
        return Ok(());
    }
    taken.extend(numbers(service));
    let (key, count) = (service.key().to_string(), ports(service).count());
    for index in 0..count {
        let pointer = format!("/spec/ports/{index}");
        if service.pointer(&pointer).is_none_or(|port| number(port).is_some()) {
            continue;
        }
        let port = free(seed(&format!("{key}{index}")), &taken).ok_or_else(|| {
            invalid(service, &path(index), "every node port of the cluster is in use".to_owned())
        })?;
        taken.insert(port);
        if let Some(Value::Object(fields)) = service.body["spec"]["ports"].get_mut(index) {
            fields.insert("nodePort".to_owned(), json!(port));
        }
    }
    Ok(())
}

/// The first free node port, starting from a position determined by the seed.
fn free(seed: u64, taken: &BTreeSet<u16>) -> Option<u16> {
    let skipped = usize::try_from(seed % RANGE.len() as u64).unwrap_or_default();
    let mut from_there = RANGE.skip(skipped).chain(RANGE);
    from_there.find(|port| !taken.contains(port))
}
