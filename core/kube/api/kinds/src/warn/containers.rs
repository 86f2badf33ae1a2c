//! Warnings about containers: duplicate variables and ports, and impossible amounts of memory.

use super::Warnings;
use super::small;
use crate::default::gated::drops_stop_signal;
use crate::json::At;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn containers(spec: &At<'_>, is_template: bool, found: &mut Warnings) {
    let lists = ["initContainers", "containers"].map(|list| spec.field(list));
    let all: Vec<At<'_>> = lists.iter().flat_map(At::items).collect();
    for container in &all {
        amounts(&container.field("resources"), is_template, found);
        variables(&container.field("env"), found);
        let signal = container.field("lifecycle").field("stopSignal");
        if drops_stop_signal(signal.value) {
            let path = signal.path;
            found.push(format!("{path}: accepted without effect: name a signal, such as SIGINT"));
        }
    }
    for name in ["memory", "ephemeral-storage"] {
        small::fraction(&spec.field("overhead").entry(name), found);
    }
    ports(&all, !is_template && spec.field("hostNetwork").is_true(), found);
    port_names(&all, found);
}

/// Warns of a variable that replaces one of the same name, unless its value refers to that one.
fn variables(env: &At<'_>, found: &mut Warnings) {
    let mut seen = BTreeSet::new();
    for variable in env.items() {
        let (name, value) = (variable.field("name").text(), variable.field("value").text());
        if seen.insert(name) {
            continue;
        }
        let reference = format!("$({name})");
        let builds_on = value.contains(&reference) && value != reference;
        if variable.field("valueFrom").is_set() || !builds_on {
            found.push(format!(
                "{}: hides previous definition of {name:?}, which may be dropped when using apply",
                variable.path
            ));
        }
    }
}

/// Address and number of a host port.
type HostPort<'v> = (&'v str, i64);

/// In a pod that is `on_host`, every port is a host port by default.
fn ports(containers: &[At<'_>], on_host: bool, found: &mut Warnings) {
    let mut seen: BTreeMap<(i64, &str), SameNumber<'_>> = BTreeMap::new();
    for port in containers.iter().flat_map(|container| container.field("ports").items()) {
        if found.room() == 0 {
            return;
        }
        let number = port.field("containerPort").integer().unwrap_or_default();
        let protocol = match port.field("protocol").text() {
            "" => "TCP",
            protocol => protocol,
        };
        let given = port.field("hostPort").integer().filter(|number| *number != 0);
        let place =
            (port.field("hostIP").text(), given.unwrap_or(if on_host { number } else { 0 }));
        if !place.0.is_empty() && place.1 == 0 {
            found.push(format!(
                "{}: hostIP set without hostPort: {{Name:{} HostPort:0 ContainerPort:{number} \
                 Protocol:{protocol} HostIP:{}}}",
                port.path,
                port.field("name").text(),
                place.0
            ));
        }
        let others = seen.entry((number, protocol)).or_default();
        for (path, other) in others.near(place) {
            if let Some(word) = clash(place, *other) {
                found.push(format!("{}: {word} port definition with {path}", port.path));
            }
        }
        others.places.insert((place.1, place.0, others.all.len()));
        others.all.push((port.path, place));
    }
}

/// The ports with one number and protocol.
#[derive(Default)]
struct SameNumber<'v> {
    /// With their paths.
    all: Vec<(String, HostPort<'v>)>,
    /// The number on the host, the address, and the position in `all`.
    places: BTreeSet<(i64, &'v str, usize)>,
}

impl<'v> SameNumber<'v> {
    /// Those that [`clash`] with another one, in order. No others are visited.
    fn near(&self, (address, number): HostPort<'v>) -> Vec<&(String, HostPort<'v>)> {
        if number == 0 {
            return self.all.iter().collect();
        }
        let on = |number: i64, address: Option<&'v str>| {
            let from = self.places.range((number, address.unwrap_or_default(), 0)..);
            let same =
                from.take_while(move |it| it.0 == number && address.is_none_or(|own| own == it.1));
            same.map(|it| it.2)
        };
        let mut near: BTreeSet<usize> = on(0, None).chain(on(number, Some(""))).collect();
        near.extend(on(number, Some(address).filter(|address| !address.is_empty())));
        near.into_iter().map(|at| &self.all[at]).collect()
    }
}

/// The conflict between two host ports for the same container port, if there is one.
fn clash(one: HostPort<'_>, other: HostPort<'_>) -> Option<&'static str> {
    if one == other {
        return Some("duplicate");
    }
    if one.1 == 0 || other.1 == 0 {
        return Some("overlapping");
    }
    let is_ambiguous = one.1 == other.1 && one.0.is_empty() != other.0.is_empty();
    is_ambiguous.then_some("dangerously ambiguous")
}

/// Warns of port names that occur in several containers: services and probes use the first one.
fn port_names(containers: &[At<'_>], found: &mut Warnings) {
    let mut seen: BTreeMap<&str, String> = BTreeMap::new();
    for port in containers.iter().flat_map(|container| container.field("ports").items()) {
        let name = port.field("name").text();
        if name.is_empty() {
            continue;
        }
        if let Some(first) = seen.get(name) {
            found.push(format!(
                "{}: duplicate port name {name:?} with {first}, services and probes that select ports \
                 by name will use {first}",
                port.path
            ));
        } else {
            seen.insert(name, port.path);
        }
    }
}

/// Warns of fractions of a byte.
fn amounts(resources: &At<'_>, is_template: bool, found: &mut Warnings) {
    for name in ["memory", "ephemeral-storage"] {
        let [limit, request] = ["limits", "requests"].map(|list| resources.field(list).entry(name));
        small::fraction(&limit, found);
        // In a pod, the limit is the default of the request.
        let wanted = if request.is_set() || is_template { request.value } else { limit.value };
        small::fraction(&request.holding(wanted), found);
    }
}
