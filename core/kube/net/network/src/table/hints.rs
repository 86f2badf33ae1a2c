//! The hints of endpoints, by which a Service's `trafficDistribution` keeps connections on their node or in their zone.

use super::gate::ProxyGate;
use quorate_kinds::k8s_openapi::api::discovery::v1::EndpointHints;
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// Whether an endpoint is meant for this machine; `None` if it has no hint of that kind.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Hints {
    for_node: Option<bool>,
    for_zone: Option<bool>,
}

impl Hints {
    pub(super) fn of(hints: Option<&EndpointHints>, gate: &ProxyGate) -> Self {
        let Some(hints) = hints else { return Self::default() };
        let nodes = hints.for_nodes.as_ref().filter(|all| !all.is_empty());
        let zones = hints.for_zones.as_ref().filter(|all| !all.is_empty());
        Self {
            for_node: nodes.map(|all| all.iter().any(|node| gate.is_here(&node.name))),
            for_zone: zones.map(|all| all.iter().any(|zone| gate.zones.contains(&zone.name))),
        }
    }
}

/// The ready endpoints that are meant for this node, or else for its zone, or else all. As with kube-proxy, a kind of
/// hint counts only if every endpoint has it.
pub(super) fn preferred(ready: &[(SocketAddr, Hints)]) -> BTreeSet<SocketAddr> {
    let kinds: [fn(Hints) -> Option<bool>; 2] = [|it| it.for_node, |it| it.for_zone];
    for kind in kinds {
        let meant = ready.iter().filter(|(_, hints)| kind(*hints) == Some(true));
        let meant: BTreeSet<SocketAddr> = meant.map(|(address, _)| *address).collect();
        if !meant.is_empty() && ready.iter().all(|(_, hints)| kind(*hints).is_some()) {
            return meant;
        }
    }
    ready.iter().map(|(address, _)| *address).collect()
}
