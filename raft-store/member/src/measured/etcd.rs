//! The metrics that etcd's alerts and dashboards read of consensus, disks and peers.

use crate::Member;
use crate::metrics::write_vitals;
use quorate_metrics::{Page, Type};
use quorate_raft::PeerTraffic;
use quorate_store::Store;

impl Member {
    /// Writes the metrics of leadership, disks and peers under etcd's names. Waits for no disk.
    pub fn write_etcd_metrics(&self, page: &mut Page) {
        let inner = &self.core().inner;
        let leads = u8::from(self.status().leading().is_some());
        page.one(
            "etcd_server_is_leader",
            Type::Gauge,
            "1 if the member is the leader, 0 if not.",
            leads,
        );
        let name = "etcd_server_leader_changes_seen_total";
        page.one(
            name,
            Type::Counter,
            "Leader changes seen by the member.",
            inner.contact.leader_changes(),
        );
        let name = "etcd_server_proposals_failed_total";
        page.one(name, Type::Counter, "Failed write requests.", inner.counters.writes.failures());
        crate::flows::write_load(page, inner.consensus.load());
        let name = "etcd_server_quota_backend_bytes";
        page.one(
            name,
            Type::Gauge,
            "Quota for the size of the state in bytes.",
            self.quota_bytes(),
        );

        write_vitals(page, inner.consensus.vitals());

        let times = self.durations();
        let name = "etcd_disk_wal_fsync_duration_seconds";
        page.histogram(name, "Duration of fsyncs of the raft log.", &times.log_syncs);
        let name = "etcd_disk_backend_commit_duration_seconds";
        page.histogram(name, "Duration of writes to the state.", &times.state_writes);
        let name = "etcd_network_peer_round_trip_time_seconds";
        page.head(name, Type::Histogram, "Round-trip time to other members.");
        for (peer, buckets) in &times.round_trips {
            page.buckets(name, &[("To", &format!("{:x}", peer.0))], buckets);
        }

        let peers = inner.consensus.peers();
        let mut counter = |name, label, help, read: fn(PeerTraffic) -> u64| {
            page.head(name, Type::Counter, help);
            for (id, traffic) in peers.iter().filter_map(|it| Some((it.id, it.traffic?))) {
                page.value(name, &[(label, &format!("{:x}", id.0))], read(traffic));
            }
        };
        let name = "etcd_network_peer_sent_bytes_total";
        counter(name, "To", "Bytes sent to other members.", |it| it.sent_bytes);
        let name = "etcd_network_peer_received_bytes_total";
        counter(name, "From", "Bytes received from other members.", |it| it.received_bytes);
        let name = "etcd_network_peer_sent_failures_total";
        counter(name, "To", "Failed calls to other members.", |it| it.sent_failures);
        let (name, own) = ("etcd_network_active_peers", format!("{:x}", self.id().0));
        page.head(name, Type::Gauge, "1 if the other member answers, 0 if not.");
        for peer in &peers {
            let remote = format!("{:x}", peer.id.0);
            page.value(name, &[("Local", &own), ("Remote", &remote)], u8::from(peer.healthy));
        }
    }
}
