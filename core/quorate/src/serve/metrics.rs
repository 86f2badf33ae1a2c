//! What `/metrics` reports about the cluster: its controllers, the status of its store members, and the traffic of its
//! service proxy.
//!
//! Metrics of the store have the same names as in `Maintenance::metrics`, which has more of them. Nothing here waits
//! for a disk.

use crate::Cluster;
use crate::endpoints::Endpoints;
use crate::node::{Node, Nodes};
use quorate_metrics::{Page, Type};
use quorate_network::{Connections, ServiceTraffic};
use quorate_reconcile::RuntimeMetrics;
use quorate_store::Status;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// Reads one value.
type Read<T> = fn(&T) -> u64;

/// Metrics of each member in this process.
const MEMBERS: [(&str, Read<Status>); 4] = [
    ("quorate_has_leader", |status| u64::from(status.leader.is_some())),
    ("quorate_is_leader", |status| u64::from(status.leading().is_some())),
    ("quorate_term", |status| status.term.0),
    ("quorate_revision", |status| status.revision.0.unsigned_abs()),
];

/// Metrics of each address of a Service.
const SERVICES: [(&str, Type, Read<Connections>); 3] = [
    ("quorate_service_connections_total", Type::Counter, |seen| seen.forwarded),
    ("quorate_service_refused_total", Type::Counter, |seen| seen.refused),
    ("quorate_service_open_connections", Type::Gauge, |seen| seen.open),
];

/// Reads all values anew for each request.
pub(super) struct ClusterMetrics {
    controllers: RuntimeMetrics,
    endpoints: Arc<Endpoints>,
    traffic: Option<ServiceTraffic>,
    nodes: Nodes,
    peers: Peers,
}

impl ClusterMetrics {
    pub(super) fn of(cluster: &Cluster) -> Self {
        Self {
            controllers: cluster.controller_metrics(),
            endpoints: cluster.endpoints(),
            traffic: cluster.traffic(),
            nodes: cluster.nodes.clone(),
            peers: Peers::of(cluster),
        }
    }

    /// Panics in executors, volume drivers and network backends, which applications may implement.
    fn panics(&self, page: &mut Page) {
        let name = "quorate_agent_panics_total";
        page.head(
            name,
            Type::Counter,
            "Calls of executors, volume drivers and network backends that panicked.",
        );
        // The lock is held while a node starts. Its metrics are left out until then.
        let Ok(nodes) = self.nodes.try_lock() else { return };
        for agent in nodes.values().map(Node::agent) {
            for ((of, call), count) in agent.panics() {
                page.value(
                    name,
                    &[("node", agent.node_name()), ("of", &of), ("call", call)],
                    count,
                );
            }
        }
    }
}

impl fmt::Display for ClusterMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut page = Page::default();
        let statuses = self.endpoints.statuses();
        for (name, read) in MEMBERS {
            page.head(name, Type::Gauge, "");
            for status in &statuses {
                page.value(name, &[("member", &status.member.to_string())], read(status));
            }
        }
        let name = "quorate_leader";
        page.head(name, Type::Gauge, "The leader, as known to the members in this process.");
        for leader in statuses.iter().filter_map(|status| status.leader).collect::<BTreeSet<_>>() {
            page.value(name, &[("member", &leader.to_string())], 1);
        }
        self.peers.write(&mut page);
        let traffic = self.traffic.as_ref().map(ServiceTraffic::read).unwrap_or_default();
        for (name, kind, read) in SERVICES {
            page.head(name, kind, "");
            for (address, seen) in &traffic {
                page.value(name, &[("address", &address.to_string())], read(seen));
            }
        }
        if let Some(traffic) = &self.traffic {
            let name = "quorate_service_turned_away_total";
            page.head(name, Type::Counter, "Connections closed because there were too many.");
            page.value(name, &[], traffic.turned_away());
        }
        self.panics(&mut page);
        write!(f, "{}{}", self.controllers, page.into_text())
    }
}

/// The store's other members, as seen by the only member in this process.
#[cfg(not(feature = "raft"))]
struct Peers;

#[cfg(not(feature = "raft"))]
impl Peers {
    fn of(_: &Cluster) -> Self {
        Self
    }

    fn write(&self, _: &mut Page) {}
}

/// The store's other members, as seen by the only member in this process.
#[cfg(feature = "raft")]
struct Peers(Option<Arc<dyn crate::formation::RunningMember>>);

#[cfg(feature = "raft")]
impl Peers {
    fn of(cluster: &Cluster) -> Self {
        // Nothing else holds the lock: members are only started and stopped once the API is served.
        let running = futures::FutureExt::now_or_never(cluster.running_members());
        let mut running = running.unwrap_or_default();
        let alone = running.len() == 1;
        Self(running.pop().filter(|_| alone))
    }

    fn write(&self, page: &mut Page) {
        let Some(running) = &self.0 else { return };
        let Some(member) = running.durable() else { return };
        let name = "quorate_full";
        page.head(name, Type::Gauge, "Whether the store has reached its quota.");
        let full = u8::from(running.is_full());
        page.value(name, &[("member", &member.id().to_string())], full);
        let name = "quorate_member_info";
        page.head(name, Type::Gauge, "All members of the store.");
        for one in member.members() {
            let (id, role) = (one.id.to_string(), format!("{:?}", one.role).to_lowercase());
            page.value(name, &[("member", &id), ("name", &one.name), ("role", &role)], 1);
        }
        let name = "quorate_cluster_version";
        page.head(name, Type::Gauge, "Highest format version that all members support.");
        let version = u64::from(member.core().cluster_version());
        page.value(name, &[("member", &member.id().to_string())], version);
        let name = "quorate_log_last_index";
        page.head(name, Type::Gauge, "");
        page.value(name, &[("member", &member.id().to_string())], member.log_position().0.0);
        let followers = member.core().consensus().followers();
        let name = "quorate_follower_matched_index";
        page.head(name, Type::Gauge, "");
        for one in &followers {
            page.value(name, &[("member", &one.id.to_string())], one.matched.unwrap_or_default());
        }
        let name = "quorate_follower_silent_seconds";
        page.head(name, Type::Gauge, "");
        for one in &followers {
            let Some(silent) = one.silent else { continue };
            page.value(name, &[("member", &one.id.to_string())], silent.as_secs_f64());
        }
    }
}
