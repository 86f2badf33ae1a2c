//! Faults of single hosts, from which they recover with their data.

use super::{last, links};
use crate::check::Disturbance;
use crate::cluster::Cluster;
use crate::{Fault, host};
use quorate_seams::{Crash, Host, Latency};
use std::sync::Arc;
use std::time::Duration;

/// Two clocks then differ by 4 %, of the 5 % that ownership allows.
const MAX_DRIFT_PPM: i64 = 20_000;

pub(super) async fn crash(cluster: &Arc<Cluster>, hosts: &[Host]) {
    let mut silent = Vec::new();
    for host in hosts {
        if cluster.one_in(2) {
            cluster.journal.log(*host, "is killed");
            host::kill(cluster, *host, Crash::KeepAll);
        } else {
            cluster.journal.log(*host, "loses power");
            host::kill(cluster, *host, cluster.pick(&[Crash::LoseAll, Crash::Prefix, Crash::Tear]));
            silent.push(*host);
        }
    }
    // A host without power does not even refuse connections.
    let links = links::around(cluster, &silent);
    links::set_cut(cluster, &links, true);
    last(cluster).await;
    links::set_cut(cluster, &links, false);
    for host in hosts {
        host::start(cluster, *host);
    }
}

pub(super) async fn pause(cluster: &Cluster, host: Host) {
    cluster.journal.log(host, "is paused");
    cluster.control.pause(host);
    cluster.set_disturbed(Disturbance::Host(host, Fault::Pause), true);
    cluster.state(host, |state| state.paused_until = Duration::MAX);
    last(cluster).await;
    cluster.journal.log(host, "is resumed");
    cluster.control.resume(host);
    cluster.set_disturbed(Disturbance::Host(host, Fault::Pause), false);
    cluster.state(host, |state| state.paused_until = cluster.control.now());
}

pub(super) async fn slow_disk(cluster: &Cluster, host: Host) {
    cluster.journal.log(host, "its disk is slow");
    let latency = Latency { min: Duration::from_millis(5), max: Duration::from_millis(300) };
    cluster.control.set_latency(host, latency);
    cluster.set_disturbed(Disturbance::Host(host, Fault::SlowDisk), true);
    last(cluster).await;
    cluster.journal.log(host, "its disk is fast again");
    cluster.control.set_latency(host, Latency::default());
    cluster.set_disturbed(Disturbance::Host(host, Fault::SlowDisk), false);
}

pub(super) async fn disturb_clock(cluster: &Cluster, host: Host) {
    drift(cluster, host);
    let seconds = cluster.pick(&[-30, -2, 2, 30]);
    cluster.journal.log(host, format_args!("its wall clock jumps by {seconds} s"));
    cluster.control.jump_wall(host, seconds);
    cluster.sleep_up_to(Duration::from_secs(3)).await;
    cluster.journal.log(host, "its wall clock jumps back");
    cluster.control.jump_wall(host, -seconds);
}

pub(super) fn drift(cluster: &Cluster, host: Host) {
    let ppm = cluster.pick(&[-MAX_DRIFT_PPM, -100, 100, MAX_DRIFT_PPM]);
    cluster.journal.log(host, format_args!("its clock drifts by {ppm} ppm"));
    cluster.control.set_drift(host, ppm);
}
