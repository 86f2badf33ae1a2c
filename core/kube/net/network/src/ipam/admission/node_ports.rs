//! Node ports (`nodePort` and `healthCheckNodePort`): each belongs to one Service of the cluster.

use super::inherit::{HEALTH_CHECK, needs_health_check, needs_node_ports};
use super::invalid;
use quorate_resources::{Claims, Error, GroupKind, Object, Objects};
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
            allocate(objects, service, &held, &range).await?;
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

/// Checks the requested node ports against those of other Services, and adds the missing ones.
async fn allocate(
    objects: &Objects,
    service: &mut Object,
    held: &BTreeSet<u16>,
    range: &RangeInclusive<u16>,
) -> Result<(), Error> {
    let own = service.key();
    let owner = own.to_string();
    // Services that were stored before claims existed have none.
    let users = objects.index("node ports", &GroupKind::new("", "Service"), terms).await?;
    // A claim outlasts its Service if that was damaged.
    let mut claimed = BTreeSet::new();
    loop {
        let taken = |port: u16| {
            claimed.contains(&port) || users.get(&port.to_string()).any(|(key, ())| *key != own)
        };
        let mut filled = service.clone();
        refuse_taken(service, held, &taken)?;
        fill(&mut filled, &taken, range)?;
        let known = claimed.len();
        for port in &numbers(&filled) - held {
            let found = objects.store().range(RangeRequest::key(claim_key(port))).await?;
            if found.kvs.iter().any(|kv| kv.value != owner) {
                claimed.insert(port);
            }
        }
        if claimed.len() == known {
            *service = filled;
            return Ok(());
        }
    }
}

fn terms(service: &Object) -> Vec<(String, ())> {
    numbers(service).iter().map(|port| (port.to_string(), ())).collect()
}

fn refuse_taken(
    service: &Object,
    held: &BTreeSet<u16>,
    taken: &impl Fn(u16) -> bool,
) -> Result<(), Error> {
    let shared =
        health_check(service).filter(|own| ports(service).any(|it| it["nodePort"] == *own));
    let is_taken = |port: &u16| (taken(*port) || shared == Some(*port)) && !held.contains(port);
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
    taken: &impl Fn(u16) -> bool,
    range: &RangeInclusive<u16>,
) -> Result<(), Error> {
    let mut used = numbers(service);
    let key = service.key().to_string();
    let mut draw = |service: &Object, name: &str, path: &str| {
        let seed = fnv::hash64(format!("{key}{name}").bytes());
        let port =
            free(seed, |port| used.contains(&port) || taken(port), range).ok_or_else(|| {
                invalid(service, path, "every node port of the cluster is in use".to_owned())
            })?;
        used.insert(port);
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
fn free(seed: u64, taken: impl Fn(u16) -> bool, range: &RangeInclusive<u16>) -> Option<u16> {
    let skipped = usize::try_from(seed.checked_rem(range.len() as u64)?).unwrap_or_default();
    let mut from_there = range.clone().skip(skipped).chain(range.clone());
    from_there.find(|port| !taken(*port))
}
