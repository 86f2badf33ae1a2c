//! Checks that a pod on this node would have a working network: DNS, the API through its Service,
//! and pods on other machines. The result is the condition `NetworkUnavailable`, for which the node
//! controller taints the node.
//!
//! ```text
//! CheckPod (a namespace on the bridge) ── probes ── Round ── History (pure) ── Report ── Node object
//! ```
//!
//! Invariants:
//! - Only nodes whose pods have networks of their own are checked. No pod waits for a check.
//! - A server or a node that is down never makes this node unavailable.
//! - A round probes a fixed number of nodes, and the Node object changes only with the result.

mod fallback;
mod history;
mod peers;
mod pod;
mod probes;
mod report;

pub(crate) use report::{CONDITION, Report};

use super::{NetworkManager, NetworkMode, dns, machine_addresses};
use crate::LeaseState;
use crate::context::NodeContext;
use fallback::Fallback;
use futures::future::join_all;
use history::{History, Round};
use peers::Peer;
use pod::CheckPod;
use quorate_network::policy::CHECK_ADDRESS;
use quorate_reconcile::{Snapshot, SyncingCache};
use quorate_resources::Object;
use quorate_seams::SeededRandom;
use quorate_seams::sync::Mutex;
use report::{Fault, Reason};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

/// The annotation of a Node object that turns the check off, with the value `off`.
const SWITCH: &str = "quorate.dev/network-check";
/// Time until the first round, and until a round that has failed is repeated.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Heartbeats between two rounds while all is well.
const HEARTBEATS_PER_ROUND: u32 = 6;
/// A probe that takes longer may have opened a relayed connection.
const SLOW_PROBE: Duration = Duration::from_millis(250);
/// The same nodes are then probed for so many rounds, because each new one would need another connection.
const ROUNDS_PER_SLOW_SAMPLE: u32 = 60;

/// The check of one node.
#[derive(Debug)]
pub(crate) struct NetworkCheck {
    node: Arc<NodeContext>,
    network: Arc<NetworkManager>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    is_off: bool,
    report: Option<Report>,
    slowest_probe: Duration,
    /// What the last sample was drawn with, and in how many rounds it was used again.
    sample: (u64, u32),
}

impl NetworkCheck {
    pub(crate) fn new(node: Arc<NodeContext>, network: Arc<NetworkManager>) -> Self {
        Self { node, network, state: Mutex::default() }
    }

    /// Whether this node is checked.
    fn is_on(&self) -> bool {
        matches!(self.network.mode(), NetworkMode::Own(_)) && !self.state.lock().is_off
    }

    /// Whether there is a result, or will be one. If not, the node must not keep that of an earlier check.
    pub(crate) fn owns_condition(&self) -> bool {
        self.is_on() || self.report().is_some()
    }

    /// The address from which the node checks, and at which other nodes probe it.
    pub(crate) fn address(&self) -> Option<Ipv4Addr> {
        self.is_on().then(|| self.network.addresses.lock().spare()).flatten()
    }

    /// The latest result; `None` until there is one.
    pub(crate) fn report(&self) -> Option<Report> {
        let mode = self.network.mode();
        let state = self.state.lock();
        match mode {
            _ if state.is_off => None,
            NetworkMode::Own(_) => state.report.clone(),
            NetworkMode::RangeInUse(cause) => {
                let message = format!(
                    "pods reach neither Services nor other nodes, because {cause}: narrow that route and restart the node, or give the cluster other ranges"
                );
                Some(Report { fault: Some(Reason::RangeInUse.because(message)), unreachable: None })
            }
            NetworkMode::Shared | NetworkMode::Refused(_) => None,
        }
    }

    /// Checks until the future is dropped. `nodes` holds the Node objects of all nodes. Without
    /// `has_services`, nothing on this node is meant to serve the addresses of Services.
    pub(crate) async fn run(self: Arc<Self>, nodes: SyncingCache, has_services: bool) {
        let (own, options) = (self.node.cache.wait_for_sync().await, &self.node.options);
        let (clock, mut range) = (&self.node.seams.clock, self.network.range_changes());
        let mut history = History::new(options.lease_duration.saturating_mul(2));
        let mut fallback = Fallback::default();
        let (mut pod, mut pause) = (None, Duration::ZERO);
        loop {
            tokio::select! {
                () = clock.sleep(pause.saturating_sub(RETRY_INTERVAL)) => {}
                _ = range.changed() => pod = None,
                () = self.network.backends.first_neighbour.notified() => {}
            }
            // At first the node's servers start, and its first pods, which this must not delay.
            clock.sleep(RETRY_INTERVAL).await;
            pause = options.heartbeat.saturating_mul(HEARTBEATS_PER_ROUND);
            let (kind, key) = self.node.identity();
            let Some(object) = own.snapshot().object(&kind, &key) else {
                pause = RETRY_INTERVAL;
                continue;
            };
            let switch = object.metadata.annotations.get(SWITCH);
            self.state.lock().is_off = switch.is_some_and(|value| value == "off");
            let this = peers::NodeRank::of(&object);
            let round = match self.connect(&mut pod).await {
                Ok(Some(pod)) => {
                    let peers = self.sample(&nodes, &history);
                    // The service proxy starts only once it has this cache.
                    let has_services = has_services && nodes.get().is_some();
                    self.probe(pod, &own.snapshot(), peers, has_services).await
                }
                Ok(None) => continue,
                Err(fault) => Round { local: Some(fault), ..Round::default() },
            };
            let paths = round.peers.clone();
            let is_leased = self.node.status.borrow().lease == LeaseState::Held;
            if let Some(report) = history.evaluate(round, &this, clock.now(), is_leased) {
                self.publish(report);
            }
            fallback.evaluate(paths, &history, &self.network, &**clock).await;
            if history.is_retrying() || fallback.is_retrying() {
                // A new pod would get a new interface, which may be all that is needed.
                pod = pod.filter(|_| !history.has_just_failed());
                pause = RETRY_INTERVAL;
            } else if history.has_failures() {
                pause = options.heartbeat;
            }
        }
    }

    /// The pod from which to check, connected with the node's current network and spare address;
    /// `None` if there is nothing to check.
    async fn connect<'p>(
        &self,
        pod: &'p mut Option<CheckPod>,
    ) -> Result<Option<&'p CheckPod>, Fault> {
        let address = self.address();
        *pod = pod.take().filter(|pod| Some(pod.address()) == address);
        if let (None, Some(address)) = (&*pod, address) {
            *pod = CheckPod::connect(&self.network, address, &self.node.seams.clock).await?;
        }
        Ok(pod.as_ref())
    }

    fn sample(&self, nodes: &SyncingCache, history: &History) -> Vec<Peer> {
        let Some(nodes) = nodes.snapshot() else { return Vec::new() };
        let (kind, machine) = (self.node.identity().0, self.node.options.host_ip());
        let others = nodes.objects(&kind).filter_map(|node| Peer::of(&node));
        let others = others.filter(|peer| {
            peer.machine.ip() != machine && peer.rank.name != self.node.options.node_name
        });
        let mut state = self.state.lock();
        let (seed, repeats) = state.sample;
        let is_slow = repeats > 0 || state.slowest_probe > SLOW_PROBE;
        state.sample = match is_slow && repeats < ROUNDS_PER_SLOW_SAMPLE && !history.has_failures()
        {
            true => (seed, repeats + 1),
            false => (self.node.seams.random.next_u64(), 0),
        };
        peers::sample(
            others.collect(),
            |name| history.suspects(name),
            &SeededRandom::new(state.sample.0),
        )
    }

    async fn probe(
        &self,
        pod: &CheckPod,
        objects: &Snapshot,
        peers: Vec<Peer>,
        has_services: bool,
    ) -> Round {
        let (clock, gateway) = (&*self.node.seams.clock, self.network.pod_addresses().host());
        let slowest = (self.state.lock().slowest_probe, Mutex::default());
        let probes = probes::Probes { pod, clock, gateway, slowest };
        let paths = join_all(peers.iter().map(|peer| probes.peer(peer)));
        let api = async { if has_services { probes.api(objects).await } else { Ok(()) } };
        let (dns, api, paths) =
            tokio::join!(probes.dns(dns::nameserver(&self.node, &self.network)), api, paths);
        self.state.lock().slowest_probe = *probes.slowest.1.lock();
        let (servers, services) = match api {
            Err(fault) if fault.reason == Reason::ApiUnreachable => (Some(fault), None),
            other => (None, other.err()),
        };
        Round {
            local: dns.err().or(services),
            servers,
            peers: peers.into_iter().zip(paths).collect(),
        }
    }

    fn publish(&self, mut report: Report) {
        if let (Some(fault), NetworkMode::Own(network)) = (&mut report.fault, self.network.mode()) {
            for missing in network.missing_rules() {
                fault.message.push_str(&format!(". {missing}"));
            }
        }
        if let Some(fault) = &mut report.fault
            && machine_addresses::is_reachable(&self.node.options)
        {
            fault.blame_lost_address(self.node.options.host_ip());
        }
        let before = self.state.lock().report.replace(report.clone()).unwrap_or_default();
        match &report.fault {
            fault if *fault == before.fault => {}
            Some(fault) => tracing::warn!("new pods are kept off this node: {}", fault.message),
            None => tracing::info!("the network of pods works again"),
        }
    }

    /// Whether a Node object has the address of this check, and no result of a check that is off.
    pub(crate) fn is_shown(&self, node: &Object) -> bool {
        let shown = node.metadata.annotations.get(CHECK_ADDRESS).and_then(|it| it.parse().ok());
        let reason = peers::condition(node, CONDITION).and_then(|it| it["reason"].as_str());
        shown == self.address()
            && (self.owns_condition() || !reason.is_some_and(Report::has_reason))
    }
}
