//! Node ports (`nodePort` and `healthCheckNodePort`): each belongs to one Service of the cluster.

use super::inherit::{HEALTH_CHECK, needs_health_check, needs_node_ports};
use super::invalid;
use quorate_resources::{Claims, Error, GroupKind, Object, Objects, PageRequest};
use quorate_store::{Compare, Op, RangeRequest};
use quorate_types::fnv;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

const CLAIMS: &str = "/quorate/network/node-ports/";

/// The default range of node ports, as in Kubernetes.
pub const NODE_PORTS: RangeInclusive<u16> = 30_000..=32_767;

/// Assigns missing node ports to a Service, claims new ones and frees those that it no longer has.
pub(super) async fn assign(
    objects: &Objects,
    service: &mut Object,
    old: Option<&Object>,
    range: RangeInclusive<u16>,
) -> Result<Claims, Error> {
    let held = old.map(numbers).unwrap_or_default();
    if needs_node_ports(service) {
        // As in Kubernetes, a dry run does not know the range.
        if !objects.request().is_some_and(|request| request.dry_run) {
            check(service, &held, &range)?;
        }
        if old.is_none() {
            refuse_shared(service)?;
        }
        let is_incomplete = !incomplete(service).is_empty() || lacks_health_check(service);
        if is_incomplete || !numbers(service).is_subset(&held) {
            let taken = taken(objects, service).await?;
            refuse_taken(service, &held, &taken)?;
            fill(service, taken, &range)?;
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

fn number(value: &Value) -> Option<u16> {
    value.as_u64().and_then(|number| number.try_into().ok()).filter(|port| *port > 0)
}

fn health_check(service: &Object) -> Option<u16> {
    service.body.get("spec").and_then(|spec| number(&spec[HEALTH_CHECK]))
}

/// The node ports of a Service, with the paths of their fields.
fn given(service: &Object) -> impl Iterator<Item = (String, u16)> {
    let own = ports(service).enumerate();
    let own = own.filter_map(|(index, port)| Some((path(index), number(&port["nodePort"])?)));
    own.chain(health_check(service).map(|port| (format!("spec.{HEALTH_CHECK}"), port)))
}

fn numbers(service: &Object) -> BTreeSet<u16> {
    given(service).map(|(_, port)| port).collect()
}

/// Whether a node port is zero or missing.
fn is_unset(value: &Value) -> bool {
    value.is_null() || *value == 0
}

/// The indexes of the ports that need a node port. Load balancers may opt out of them.
fn incomplete(service: &Object) -> Vec<usize> {
    let without = service.pointer("/spec/allocateLoadBalancerNodePorts") == Some(&json!(false));
    let lacking =
        ports(service).enumerate().filter(|(_, port)| !without && is_unset(&port["nodePort"]));
    lacking.map(|(index, _)| index).collect()
}

fn lacks_health_check(service: &Object) -> bool {
    needs_health_check(service) && is_unset(&service.body["spec"][HEALTH_CHECK])
}

/// Checks that requested node ports are in the range, unless the Service already has them.
fn check(service: &Object, held: &BTreeSet<u16>, range: &RangeInclusive<u16>) -> Result<(), Error> {
    let own = ports(service).enumerate().map(|(index, port)| (path(index), &port["nodePort"]));
    let health = (format!("spec.{HEALTH_CHECK}"), &service.body["spec"][HEALTH_CHECK]);
    let fits = |port: &Value| {
        is_unset(port) || number(port).is_some_and(|it| range.contains(&it) || held.contains(&it))
    };
    let Some((path, port)) = own.chain([health]).find(|(_, port)| !fits(port)) else {
        return Ok(());
    };
    let (first, last) = (*range.start(), *range.end());
    let message = format!(
        "{port}: provided port is not in the valid range. The range of valid ports is {first}-{last}"
    );
    Err(invalid(service, &path, message))
}

/// Only ports that differ in nothing but their protocol may share a node port.
fn refuse_shared(service: &Object) -> Result<(), Error> {
    let mut users = BTreeMap::new();
    for (index, port) in ports(service).enumerate() {
        let Some(number) = number(&port["nodePort"]) else { continue };
        if *users.entry(number).or_insert(&port["port"]) != &port["port"] {
            let message = format!("{number}: provided port is already allocated");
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
    let shared =
        health_check(service).filter(|own| ports(service).any(|it| it["nodePort"] == *own));
    let is_taken =
        |port: &u16| (taken.contains(port) || shared == Some(*port)) && !held.contains(port);
    match given(service).find(|(_, port)| is_taken(port)) {
        Some((path, port)) => {
            Err(invalid(service, &path, format!("{port}: provided port is already allocated")))
        }
        None => Ok(()),
    }
}

/// Assigns a free node port wherever one is missing; the same field gets the same one if possible.
/// Ports that differ only in their protocol share one.
fn fill(
    service: &mut Object,
    mut taken: BTreeSet<u16>,
    range: &RangeInclusive<u16>,
) -> Result<(), Error> {
    taken.extend(numbers(service));
    let key = service.key().to_string();
    let mut draw = |service: &Object, name: &str, path: &str| {
        let seed = fnv::hash64(format!("{key}{name}").bytes());
        let port = free(seed, &taken, range).ok_or_else(|| {
            invalid(service, path, "every node port of the cluster is in use".to_owned())
        })?;
        taken.insert(port);
        Ok::<_, Error>(port)
    };
    let assigned =
        ports(service).filter_map(|it| Some((it["port"].as_i64(), number(&it["nodePort"])?)));
    let mut assigned: BTreeMap<Option<i64>, u16> = assigned.collect();
    for index in incomplete(service) {
        let own = service.body["spec"]["ports"][index]["port"].as_i64();
        let port = match assigned.get(&own) {
            Some(port) => *port,
            None => draw(service, &index.to_string(), &path(index))?,
        };
        assigned.insert(own, port);
        if let Some(Value::Object(fields)) = service.body["spec"]["ports"].get_mut(index) {
            fields.insert("nodePort".to_owned(), json!(port));
        }
    }
    if lacks_health_check(service) {
        let port = draw(service, HEALTH_CHECK, &format!("spec.{HEALTH_CHECK}"))?;
        service.body["spec"][HEALTH_CHECK] = json!(port);
    }
    Ok(())
}

/// The first free node port, starting from a position determined by the seed.
fn free(seed: u64, taken: &BTreeSet<u16>, range: &RangeInclusive<u16>) -> Option<u16> {
    let skipped = usize::try_from(seed.checked_rem(range.len() as u64)?).unwrap_or_default();
    let mut from_there = range.clone().skip(skipped).chain(range.clone());
    from_there.find(|port| !taken.contains(port))
}
