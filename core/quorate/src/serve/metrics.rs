//! What `/metrics` reports about the cluster: its controllers and scheduler, the status of its store members, and the
//! traffic of its service proxy.
//!
//! Metrics of the store have the same names as in `Maintenance::metrics`, which has more of them. Nothing here waits
//! for a disk.

use crate::Cluster;
use crate::node::WeakNodes;
use quorate_control_plane::Scheduling;
use quorate_embedded::FailoverStore;
use quorate_metrics::{Page, Type};
use quorate_network::{Proxy, ServiceTraffic};
use quorate_reconcile::RuntimeMetrics;
use quorate_runtime::Instance;
use quorate_scheduler::SchedulerMetrics;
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

/// Reads all values anew for each request.
pub(super) struct ClusterMetrics {
    controllers: RuntimeMetrics,
    scheduler: Option<SchedulerMetrics>,
    endpoints: Arc<FailoverStore>,
    traffic: Option<ServiceTraffic>,
    nodes: WeakNodes,
    instance: Instance,
}

impl ClusterMetrics {
    pub(super) fn of(cluster: &Cluster) -> Self {
        Self {
            controllers: cluster.controller_metrics(),
            scheduler: cluster.parts.scheduler.as_ref().map(Scheduling::metrics),
            endpoints: cluster.endpoints.clone(),
            traffic: cluster.proxy.as_ref().map(Proxy::traffic),
            nodes: Arc::downgrade(&cluster.nodes),
            instance: cluster.instance().clone(),
        }
    }

    /// Size and quota of each member on disk, and the replication if there is just one in this process.
    #[cfg(feature = "raft")]
    fn durable(&self, page: &mut Page) {
        let running = self.instance.maintenance().running();
        let mut gauge = |name, help, read: fn(&quorate_member::Member) -> Option<u64>| {
            page.head(name, Type::Gauge, help);
            for member in running.iter().filter_map(|running| running.durable()) {
                if let Some(value) = read(member) {
                    page.value(name, &[("member", &member.id().to_string())], value);
                }
            }
        };
        gauge("quorate_state_bytes", "Size of the store.", |it| it.core().last_size());
        gauge("quorate_quota_bytes", "Size at which the store is full.", |it| {
            Some(it.quota_bytes())
        });
        if let [only] = &running[..] {
            quorate_embedded::write_metrics(&**only, page);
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
        let nodes = self.nodes.upgrade().unwrap_or_default();
        let Ok(nodes) = nodes.try_lock() else { return };
        for agent in nodes.values() {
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
        #[cfg(feature = "raft")]
        self.durable(&mut page);
        quorate_control_plane::serving::write_traffic(self.traffic.as_ref(), &mut page);
        self.panics(&mut page);
        self.instance.write_placement_metrics(&mut page);
        self.instance.write_machine_metrics(&mut page);
        #[cfg(feature = "raft")]
        self.instance.write_setting_metrics(&mut page);
        quorate_metrics::guard::write_metrics(&mut page);
        #[cfg(feature = "raft")]
        f.write_str(&self.instance.maintenance().backup_metrics())?;
        if let Some(scheduler) = &self.scheduler {
            write!(f, "{scheduler}")?;
        }
        write!(f, "{}{}", self.controllers, page.into_text())
    }
}
