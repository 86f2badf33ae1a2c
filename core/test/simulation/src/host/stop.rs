//! SIGTERM: the instance stops as it does in production, and then its process exits.

use super::{exit, kill};
use crate::check::{Disturbance, Stop};
use crate::cluster::Cluster;
use crate::{Fault, Invariant};
use quorate_runtime::Instance;
use quorate_seams::{Crash, Host, timeout};
use std::mem::replace;
use std::sync::Arc;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Signals the process of a host, unless that has been done, and returns when it has exited or crashed.
pub(crate) async fn stop(cluster: &Arc<Cluster>, host: Host) {
    let signalled = cluster.state(host, |state| {
        let process = state.process.as_mut()?;
        Some((process.number, replace(&mut process.is_signalled, true)))
    });
    let Some((process, was_signalled)) = signalled else { return };
    if was_signalled {
        while cluster.process_number(host) == Some(process) {
            cluster.clock.sleep(POLL_INTERVAL).await;
        }
    } else if let Some(instance) = cluster.instance(host) {
        stop_instance(cluster, host, process, instance).await;
    } else {
        cluster.journal.log(host, "gets SIGTERM before its instance has started, and exits");
        kill(cluster, host, Crash::KeepAll);
    }
}

async fn stop_instance(cluster: &Arc<Cluster>, host: Host, process: u64, instance: Instance) {
    let Cluster { journal, settings, .. } = &**cluster;
    let role = match (instance.is_leader(), instance.is_voter()) {
        (true, _) => "the leader",
        (_, true) => "a voter",
        _ => "an instance without a vote",
    };
    journal.log(host, format_args!("gets SIGTERM, as {role}"));
    let watched = if settings.has_operations() { Stop::begin(cluster, host) } else { None };
    let mut stopping = cluster.control.spawn_on(host, async move { instance.stop().await });
    let mut waited = Duration::ZERO;
    let outcome = loop {
        let outcome = timeout(&*cluster.clock, POLL_INTERVAL, &mut stopping).await;
        if cluster.process_number(host) != Some(process) {
            return;
        }
        if let Some(outcome) = outcome {
            break outcome;
        }
        if !is_held_up(cluster, host) {
            waited += POLL_INTERVAL;
        }
        if waited >= settings.stop_timeout {
            return give_up(cluster, host);
        }
    };
    match outcome {
        Ok(Err(error)) => journal.log(host, format_args!("has stopped: {error}")),
        _ => journal.log(host, "has stopped"),
    }
    journal.counts.lock().stops += 1;
    if let Some(watched) = watched {
        watched.end(cluster);
    }
    exit(cluster, host);
}

/// No time limit holds for a process that stands still, or waits for its disk.
fn is_held_up(cluster: &Cluster, host: Host) -> bool {
    let lasts = |fault| cluster.disturbances.lock().lasts(Disturbance::Host(host, fault));
    lasts(Fault::Pause) || lasts(Fault::SlowDisk) || lasts(Fault::StalledDisk)
}

fn give_up(cluster: &Cluster, host: Host) {
    let Cluster { journal, settings, .. } = cluster;
    if settings.has_operations() {
        let message =
            format!("host {} still runs {:?} after SIGTERM", host.0, settings.stop_timeout);
        journal.violation(Invariant::StopEnds, message);
    }
    journal.log(host, "is killed");
    kill(cluster, host, Crash::KeepAll);
}
