//! Decides from successive rounds whether the node's network is unavailable. Pure.
//!
//! A failure on this machine counts after a few rounds. One that a dead server or node would cause,
//! too, counts only once it has outlasted their leases while the control plane was up: by then the
//! dead are no longer probed.
//!
//! If nodes cannot reach each other and neither end is to blame, one side keeps getting pods: the
//! larger one, or else the older node. So a node that joins never takes a working cluster down.

use super::peers::{NodeRank, Path, Peer};
use super::report::{Fault, Reason, Report};
use quorate_seams::Monotonic;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The number of rounds in a row after which a failure on this machine counts.
const FAILURE_THRESHOLD: u32 = 3;

/// What the probes of one round have found.
#[derive(Debug, Default)]
pub(super) struct Round {
    /// A failure on this machine.
    pub(super) local: Option<Fault>,
    /// A server that does not answer.
    pub(super) servers: Option<Fault>,
    pub(super) peers: Vec<(Peer, Path)>,
}

/// The failures that last.
#[derive(Debug)]
pub(super) struct History {
    /// How long a failure of others has to last.
    grace: Duration,
    local_failures: u32,
    servers_fail_since: Option<Monotonic>,
    /// Since when each of the nodes that were probed last fails.
    suspects: BTreeMap<String, Monotonic>,
}

impl History {
    pub(super) fn new(grace: Duration) -> Self {
        Self { grace, local_failures: 0, servers_fail_since: None, suspects: BTreeMap::new() }
    }

    pub(super) fn suspects(&self, node: &str) -> bool {
        self.suspects.contains_key(node)
    }

    /// Whether a node has failed for so long that it would no longer be probed if it were dead.
    pub(super) fn is_confirmed(&self, node: &str, now: Monotonic) -> bool {
        self.suspects.get(node).is_some_and(|since| now - *since >= self.grace)
    }

    /// Whether the last round was the first with a failure on this machine.
    pub(super) fn has_just_failed(&self) -> bool {
        self.local_failures == 1
    }

    /// Whether a failure on this machine waits for its confirmation.
    pub(super) fn is_retrying(&self) -> bool {
        (1..FAILURE_THRESHOLD).contains(&self.local_failures)
    }

    pub(super) fn has_failures(&self) -> bool {
        self.local_failures > 0 || self.servers_fail_since.is_some() || !self.suspects.is_empty()
    }

    /// Adds a round. Returns `None` if the former result stays for now. `is_leased` says whether
    /// the control plane renews the lease of `this` node.
    pub(super) fn evaluate(
        &mut self,
        round: Round,
        this: &NodeRank,
        now: Monotonic,
        is_leased: bool,
    ) -> Option<Report> {
        let Round { local, servers, peers } = round;
        let since = |before: Option<Monotonic>| before.filter(|_| is_leased).unwrap_or(now);
        self.servers_fail_since = servers.as_ref().map(|_| since(self.servers_fail_since));
        let failing = peers.iter().filter(|(_, path)| *path != Path::Open);
        let failing = failing.map(|(peer, _)| &peer.rank.name);
        self.suspects =
            failing.map(|name| (name.clone(), since(self.suspects.get(name).copied()))).collect();
        let local = local.or_else(|| blocked_here(&peers));
        self.local_failures = local.as_ref().map_or(0, |_| self.local_failures.saturating_add(1));
        if self.is_retrying() {
            return None;
        }

        let has_lasted =
            |since: Option<&Monotonic>| since.is_some_and(|it| now - *it >= self.grace);
        let is_confirmed =
            |peer: &Peer| this.is_isolated || self.is_confirmed(&peer.rank.name, now);
        let failed = peers.iter().filter(|(peer, path)| *path != Path::Open && is_confirmed(peer));
        let unreachable = failed.clone().next().map(|(peer, path)| explain(peer, *path));
        let gets_out =
            peers.iter().any(|(_, path)| matches!(path, Path::Open | Path::BlockedThere));
        let cut_off = failed.filter(|(_, path)| *path == Path::BlockedBetween);
        let cut_off: Vec<&Peer> = cut_off.map(|(peer, _)| peer).collect();
        let isolated = cut_off.first().filter(|_| !gets_out && gives_way(this, &cut_off));
        let isolated = isolated
            .map(|peer| Reason::NodesUnreachable.because(explain(peer, Path::BlockedBetween)));
        let servers = servers.filter(|_| has_lasted(self.servers_fail_since.as_ref()));
        Some(Report { fault: local.or(servers).or(isolated), unreachable })
    }
}

fn blocked_here(peers: &[(Peer, Path)]) -> Option<Fault> {
    let any = |wanted| peers.iter().any(|(_, path)| *path == wanted);
    (any(Path::BlockedHere) && !any(Path::Open)).then(|| {
        Reason::ForwardingBlocked.because(
            "pods cannot reach other nodes, because this machine does not forward their packets: \
             let its firewall forward from and to the interfaces quorate-*"
                .to_owned(),
        )
    })
}

/// Whether this node, which reaches none of these, is the one that gets no more pods.
fn gives_way(this: &NodeRank, others: &[&Peer]) -> bool {
    let is_older = |peer: &&Peer| peer.rank.seniority() < this.seniority();
    let mut serving = others.iter().copied().filter(|peer| !peer.rank.is_isolated);
    let machines: BTreeSet<_> = serving.clone().map(|peer| peer.machine.ip()).collect();
    match this.is_isolated {
        // If all nodes are isolated, the oldest gets pods again.
        true => !machines.is_empty() || others.iter().any(is_older),
        false => machines.len() > 1 || serving.any(|peer| is_older(&peer)),
    }
}

/// Cause and remedy.
fn explain(peer: &Peer, path: Path) -> String {
    let why = match path {
        Path::Open | Path::BlockedHere => {
            "this machine does not forward their packets: check its firewall"
        }
        Path::BlockedThere => "its machine does not forward their packets: check its firewall",
        Path::BlockedBetween if peer.is_plain => {
            "the machines reach each other, but packets with addresses of pods are lost between \
             them, as in most clouds and behind routers: turn off the source and destination check \
             of the machines and allow the range of pods, or use the network backend adaptive, wireguard, \
             tls or auto on all nodes"
        }
        Path::BlockedBetween => {
            "the machines reach each other, but not through the network backend: use the same one \
             on both, and open its port in their firewalls and in the network's"
        }
        Path::Silent => {
            "its machine does not answer: check the network and the firewalls between the two"
        }
    };
    format!("pods cannot reach those of node {} at {}: {why}", peer.rank.name, peer.machine.ip())
}

#[cfg(test)]
mod tests;
