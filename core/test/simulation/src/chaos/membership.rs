//! What an operator does to instances, and the losses after which one does not come back as it was.

use super::{last, links};
use crate::Fault;
use crate::check::Disturbance;
use crate::check::liveness::{intact_voters, serving};
use crate::cluster::Cluster;
use crate::host::{self, Started};
use quorate_seams::Host;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The seed that is never removed, so that new instances find the cluster.
pub(super) const LASTING_SEED: Host = Host(1);
/// How long the operator waits for a step before going on without it.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// For how long the voters must be unchanged before one may be lost. Instances learn of a change within a second.
const STABLE_FOR: Duration = Duration::from_millis(1500);

pub(super) async fn drain(cluster: &Arc<Cluster>, host: Host) {
    if cluster.one_in(2) {
        return restart_gracefully(cluster, host).await;
    }
    try_to_drain(cluster, host).await;
    cluster.sleep_up_to(Duration::from_secs(2)).await;
    cluster.journal.log(host, "takes items again");
    let undrain = |Started { instance, .. }| async move { instance.undrain().await };
    if !matches!(cluster.on(host, STEP_TIMEOUT, undrain).await, Some(Ok(()))) {
        host::restart(cluster, host);
    }
}

/// Rolls out every release after the first, to one host at a time.
pub(super) async fn upgrade(cluster: &Arc<Cluster>) {
    let releases = cluster.settings.releases;
    for release in 2..=releases {
        cluster.sleep_up_to(cluster.settings.duration / releases).await;
        cluster.journal.note(format_args!("release {release} is rolled out"));
        cluster.release.store(release, Ordering::Relaxed);
        for host in cluster.shuffled_hosts() {
            if cluster.state(host, |state| state.is_removed) {
                continue;
            }
            cluster.state(host, |state| state.release = release);
            restart_gracefully(cluster, host).await;
            // Other faults may keep it from starting.
            let _ = cluster.retry(STEP_TIMEOUT, async || serving(cluster, host).map(drop)).await;
            cluster.sleep_up_to(Duration::from_secs(2)).await;
        }
    }
}

pub(super) async fn leave(cluster: &Arc<Cluster>, host: Host) {
    cluster.journal.log(host, "leaves");
    cluster.set_disturbed(Disturbance::Host(host, Fault::Leave), true);
    let leave = |Started { instance, .. }| async move { instance.leave().await };
    if let Some(Ok(())) = cluster.on(host, 2 * STEP_TIMEOUT, leave).await {
        cluster.journal.log(host, "has left");
        host::remove(cluster, host);
    } else {
        cluster.journal.log(host, "could not leave");
        host::restart(cluster, host);
    }
    cluster.set_disturbed(Disturbance::Host(host, Fault::Leave), false);
}

pub(super) async fn lose_disk(cluster: &Arc<Cluster>, host: Host) {
    cluster.journal.log(host, "loses its disk");
    cluster.journal.counts.lock().lost_disks += 1;
    host::wipe(cluster, host);
    if cluster.one_in(2) {
        last(cluster).await;
    }
    host::start(cluster, host);
}

pub(super) fn lose_host(cluster: &Cluster, host: Host) {
    cluster.journal.log(host, "is lost for good");
    cluster.journal.counts.lock().lost_disks += 1;
    links::set_cut(cluster, &links::around(cluster, &[host]), true);
    host::remove(cluster, host);
}

pub(super) async fn can_remove(cluster: &Cluster, host: Host) -> bool {
    let has_spare = cluster.hosts().len() > cluster.plan.voters;
    host != LASTING_SEED && has_spare && can_wipe(cluster, host).await
}

/// Whether a majority of the voters, and a seed that remembers the cluster, would outlast the loss of a disk. It waits
/// a while for the cluster to make up for earlier losses.
pub(super) async fn can_wipe(cluster: &Cluster, host: Host) -> bool {
    if host == LASTING_SEED && cluster.plan.founders == 1 {
        return false;
    }
    let has_joined = |host| cluster.state(host, |state| state.has_joined);
    let is_stable = async || {
        let voters = intact_voters(cluster).map_err(drop)?;
        cluster.clock.sleep(STABLE_FOR).await;
        let is_unchanged = intact_voters(cluster) == Ok(voters);
        if is_unchanged && cluster.hosts().into_iter().all(has_joined) { Ok(()) } else { Err(()) }
    };
    cluster.retry(STEP_TIMEOUT, is_stable).await.is_ok()
}

async fn restart_gracefully(cluster: &Arc<Cluster>, host: Host) {
    host::stop(cluster, host).await;
    host::start(cluster, host);
}

async fn try_to_drain(cluster: &Cluster, host: Host) {
    cluster.journal.log(host, "drains");
    let drain = |Started { instance, .. }| async move { instance.drain().await };
    if let Some(Err(error)) = cluster.on(host, STEP_TIMEOUT, drain).await {
        cluster.journal.log(host, format_args!("could not drain: {error}"));
    }
}
