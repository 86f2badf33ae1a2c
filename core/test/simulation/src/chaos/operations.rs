//! Rollouts, scaling, and stops of all instances. Each instance gets SIGTERM, and nothing else prepares it.
//!
//! The operator knows nothing of votes, with one exception: a disk that the majority still needs is kept. A fault may
//! rightly prevent a hand-over, and no cluster survives the loss of most of its voters' disks.

use super::membership::{LASTING_SEED, STEP_TIMEOUT};
use crate::check::Membership;
use crate::check::liveness::serving;
use crate::cluster::Cluster;
use crate::host;
use futures::future::join_all;
use quorate_seams::Host;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How many instances are stopped or added at once.
const BATCH_SIZES: [usize; 5] = [1, 1, 2, 2, 3];
/// How long the operator waits for a leader, before keeping a disk.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(4);
/// After so long, no leader gives a vote to a member that has stopped.
const SILENCE_NOTICED_AFTER: Duration = Duration::from_secs(3);

/// Where and when an instance with an empty directory takes the place of an old one.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Successor {
    /// At a new address. The other two start after the stop.
    BeforeTheStop,
    AtNewAddress,
    AtSameAddress,
}

/// Restarts all instances with their disks, a few at a time.
pub(super) async fn restart(cluster: &Arc<Cluster>) {
    let size = cluster.pick(&BATCH_SIZES);
    cluster.journal.note(format_args!("a rollout with disks begins, {size} at a time"));
    for batch in cluster.shuffled_hosts().chunks(size) {
        join_all(batch.iter().map(|host| async {
            stop_soon(cluster, *host).await;
            hesitate(cluster).await;
            host::start(cluster, *host);
            wait_until_ready(cluster, *host).await;
        }))
        .await;
    }
}

/// Replaces all instances by new ones with empty directories, a few at a time.
pub(super) async fn replace(cluster: &Arc<Cluster>) {
    use Successor::{AtNewAddress, AtSameAddress, BeforeTheStop};
    let size = cluster.pick(&BATCH_SIZES);
    let successor = cluster.pick(&[BeforeTheStop, AtNewAddress, AtSameAddress]);
    cluster
        .journal
        .note(format_args!("a rollout without disks begins, {size} at a time: {successor:?}"));
    for batch in cluster.shuffled_hosts().chunks(size) {
        join_all(batch.iter().map(|host| {
            let successor = if *host == LASTING_SEED { AtSameAddress } else { successor };
            replace_one(cluster, *host, successor)
        }))
        .await;
    }
}

/// Adds some instances at once, or stops some for good, or does both in turn.
pub(super) async fn scale(cluster: &Arc<Cluster>) {
    let surplus = || cluster.hosts().len().saturating_sub(cluster.plan.voters);
    if surplus() == 0 || cluster.has_room() && cluster.one_in(2) {
        let count = cluster.pick(&BATCH_SIZES);
        cluster.journal.note(format_args!("the cluster is scaled out by {count}"));
        join_all((0..count).map(|_| wait_until_ready(cluster, host::add(cluster)))).await;
        if cluster.one_in(3) {
            return;
        }
    }
    let mut hosts = cluster.shuffled_hosts();
    hosts.retain(|host| *host != LASTING_SEED);
    hosts.truncate(cluster.pick(&BATCH_SIZES).min(surplus()));
    cluster.journal.note(format_args!("the cluster is scaled in by {}", hosts.len()));
    join_all(hosts.into_iter().map(|host| retire(cluster, host))).await;
}

/// Stops all instances, and starts them in any order once the last has exited.
pub(super) async fn stop_all(cluster: &Arc<Cluster>) {
    cluster.is_stopping_all.store(true, Ordering::Relaxed);
    if cluster.one_in(4) {
        cluster.journal.note("all instances are stopped, one after the other");
        for host in cluster.shuffled_hosts() {
            host::stop(cluster, host).await;
        }
    } else {
        cluster.journal.note("all instances are stopped together");
        let spread = Duration::from_millis(cluster.pick(&[0, 5, 100, 3000]));
        join_all(cluster.hosts().into_iter().map(|host| async move {
            cluster.sleep_up_to(spread).await;
            host::stop(cluster, host).await;
        }))
        .await;
    }
    cluster.is_stopping_all.store(false, Ordering::Relaxed);
    let gap = Duration::from_millis(cluster.pick(&[0, 500, 5000]));
    for host in cluster.shuffled_hosts() {
        cluster.sleep_up_to(gap).await;
        host::start(cluster, host);
    }
    join_all(cluster.hosts().into_iter().map(|host| wait_until_ready(cluster, host))).await;
}

async fn replace_one(cluster: &Arc<Cluster>, host: Host, successor: Successor) {
    match successor {
        Successor::BeforeTheStop => {
            wait_until_ready(cluster, host::add(cluster)).await;
            retire(cluster, host).await;
        }
        Successor::AtNewAddress => {
            let next = if retire(cluster, host).await { host::add(cluster) } else { host };
            wait_until_ready(cluster, next).await;
        }
        Successor::AtSameAddress => {
            stop_and_discard(cluster, host).await;
            hesitate(cluster).await;
            host::start(cluster, host);
            wait_until_ready(cluster, host).await;
        }
    }
}

/// Stops an instance for good. Returns false if it had to be started again.
async fn retire(cluster: &Arc<Cluster>, host: Host) -> bool {
    let is_discarded = stop_and_discard(cluster, host).await;
    if is_discarded {
        host::remove(cluster, host);
    } else {
        host::start(cluster, host);
    }
    is_discarded
}

/// Stops an instance, and empties its disk if the cluster can do without. Returns whether it can.
async fn stop_and_discard(cluster: &Arc<Cluster>, host: Host) -> bool {
    stop_soon(cluster, host).await;
    let stopped_at = cluster.clock.now();
    let is_dispensable = async || {
        let membership = Membership::confirmed(cluster).await.ok_or(())?;
        let may_seem_live = cluster.process_number(host).is_some()
            || cluster.clock.now() < stopped_at + SILENCE_NOTICED_AFTER;
        if membership.outlasts(host, may_seem_live) { Ok(()) } else { Err(()) }
    };
    if cluster.retry(DISCARD_TIMEOUT, is_dispensable).await.is_err() {
        cluster.journal.log(host, "keeps its disk, which the majority may need");
        return false;
    }
    cluster.journal.log(host, "its disk is discarded");
    cluster.journal.counts.lock().discarded_disks += 1;
    host::wipe(cluster, host);
    cluster.state(host, |state| state.may_not_found = true);
    true
}

/// The signals of one batch come at the same moment, or a little apart.
async fn stop_soon(cluster: &Arc<Cluster>, host: Host) {
    cluster.sleep_up_to(Duration::from_millis(cluster.pick(&[0, 0, 20, 500]))).await;
    host::stop(cluster, host).await;
}

/// Waits as for a readiness probe. Other faults may keep the instance from starting.
async fn wait_until_ready(cluster: &Cluster, host: Host) {
    let is_awaited = || cluster.state(host, |state| !state.is_removed);
    let is_ready = async || if is_awaited() { serving(cluster, host).map(drop) } else { Ok(()) };
    let _ = cluster.retry(STEP_TIMEOUT, is_ready).await;
    hesitate(cluster).await;
}

async fn hesitate(cluster: &Cluster) {
    cluster.sleep_up_to(Duration::from_millis(cluster.pick(&[0, 200, 2000]))).await;
}
