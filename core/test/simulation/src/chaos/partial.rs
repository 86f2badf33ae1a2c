//! Partial failures of one host, and overload.

use super::last;
use crate::Fault;
use crate::check::Disturbance;
use crate::cluster::Cluster;
use crate::workload::Overload;
use quorate_seams::Host;
use quorate_sim_hosts::unstable::PartialFailure;
use std::time::Duration;

/// A partial failure that lasts.
#[must_use]
pub(crate) struct Failing<'a> {
    cluster: &'a Cluster,
    host: Host,
    fault: Fault,
    pub(crate) failure: PartialFailure,
    hosts: Vec<Host>,
}

impl<'a> Failing<'a> {
    /// Begins a random failure of this kind.
    pub(crate) fn begin(cluster: &'a Cluster, host: Host, fault: Fault) -> Self {
        let random = &*cluster.random;
        let mut hosts = cluster.hosts();
        hosts.retain(|other| *other != host);
        let failure = match fault {
            Fault::OneWay => PartialFailure::one_way(random, cluster.pick(&hosts)),
            Fault::LostLargePackets => PartialFailure::large_packets(random),
            Fault::WrongClock => PartialFailure::wrong_clock(random),
            _ => PartialFailure::StalledDisk,
        };
        cluster.journal.log(host, failure);
        let failing = Self { cluster, host, fault, failure, hosts };
        failing.set(true);
        failing
    }

    pub(crate) fn end(self) {
        self.cluster.journal.log(self.host, format_args!("is mended ({:?})", self.fault));
        self.set(false);
        if self.failure == PartialFailure::StalledDisk {
            *self.cluster.last_stall.lock() = Some(self.cluster.control.now());
        }
    }

    fn set(&self, lasts: bool) {
        let Self { cluster, host, fault, failure, .. } = *self;
        failure.set(&cluster.control, &cluster.net, host, &self.hosts, lasts);
        cluster.set_disturbed(Disturbance::Host(host, fault), lasts);
        if let PartialFailure::LostLink(other) = failure {
            cluster.set_disturbed(Disturbance::Host(other, fault), lasts);
        }
    }
}

pub(super) async fn fail(cluster: &Cluster, host: Host, fault: Fault) {
    let failing = Failing::begin(cluster, host, fault);
    last(cluster).await;
    failing.end();
}

pub(super) async fn overload(cluster: &Cluster) {
    let load = Overload::begin(cluster);
    load.run(cluster, Duration::from_secs(cluster.pick(&[1, 3, 6]))).await;
    Overload::end(cluster);
}
