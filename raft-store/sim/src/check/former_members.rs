//! Former members: one member is cut off and forced into a cluster of its own, both sides go on, and then they meet.

use crate::clients::ask;
use crate::cluster::{Cluster, Health};
use quorate_seams::Crash;
use quorate_store::{RangeRequest, Store, Txn};
use quorate_types::MemberId;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Each wait lasts at most this many election timeouts.
const ROUNDS: usize = 40;

/// Demands that the forced member serves undisturbed and only its own writes, and that the others end with the reason.
/// The cluster cannot be used afterwards.
pub(crate) async fn check(cluster: &Arc<Cluster>) {
    let mut former = cluster.with_health(Health::Up);
    former.retain(|id| !cluster.nodes()[id].is_damaged());
    if former.len() < 2 {
        return;
    }
    let at = usize::try_from(cluster.random.below(former.len() as u64)).unwrap_or(0);
    let forced = former.remove(at);
    cluster.must_progress.store(true, Ordering::Relaxed);
    if let Err(what) = split_and_meet(cluster, forced, &former).await {
        let status = cluster.status_report();
        cluster.findings.violation(format!("after member {forced} was forced, {what}; {status}"));
    }
}

async fn split_and_meet(
    cluster: &Arc<Cluster>,
    forced: MemberId,
    former: &[MemberId],
) -> Result<(), String> {
    cluster.set_isolated(forced, &cluster.ids(), true);
    cluster.force_new_cluster(forced);
    start(cluster, forced).await?;
    put(cluster, forced, "split/ours").await?;
    if cluster.random.below(2) == 0 {
        cluster.take_down(forced, Crash::LoseAll);
        start(cluster, forced).await?;
    }
    // The others may have no majority.
    let _ = put(cluster, former[0], "split/theirs").await;
    cluster.net.heal();

    for _ in 0..ROUNDS {
        cluster.clock.sleep(cluster.plan.timing.election_max).await;
        put(cluster, forced, "k0").await?;
        let (core, _) = cluster.core(forced).ok_or("it is down")?;
        let read = async move { core.range(RangeRequest::prefix("split/")).await };
        let found = ask(cluster, forced, read).await.map_err(|error| error.to_string())?.kvs;
        if found.len() != 1 || found[0].key != "split/ours" {
            return Err(format!("it has {found:?}"));
        }
        if former.iter().all(|id| has_ended(cluster, *id)) {
            return Ok(());
        }
    }
    Err("its former members go on".to_owned())
}

async fn start(cluster: &Arc<Cluster>, id: MemberId) -> Result<(), String> {
    cluster.start(id);
    for _ in 0..ROUNDS {
        cluster.clock.sleep(cluster.plan.timing.election_max).await;
        if put(cluster, id, "k0").await.is_ok() {
            return Ok(());
        }
    }
    Err("it does not serve".to_owned())
}

async fn put(cluster: &Cluster, id: MemberId, key: &'static str) -> Result<(), String> {
    let (core, _) = cluster.core(id).ok_or("it is down")?;
    let written = ask(cluster, id, async move { core.txn(Txn::put(key, "")).await }).await;
    written.map(drop).map_err(|error| format!("a put fails: {error}"))
}

fn has_ended(cluster: &Cluster, id: MemberId) -> bool {
    let Some((core, _)) = cluster.core(id) else { return false };
    let failed = core.consensus().leadership().borrow().failed.clone();
    failed.is_some_and(|reason| reason.contains("another lineage"))
}
