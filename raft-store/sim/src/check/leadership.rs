//! A member without a majority does not claim to lead for long, and an outage costs no lease.

use crate::clients::ask;
use crate::cluster::Cluster;
use quorate_member::MemberStore;
use quorate_seams::{Moment, sleep_until};
use quorate_sim_hosts::pick;
use quorate_store::{Error, Store};
use quorate_types::LeaseId;
use std::sync::Arc;
use std::time::Duration;

/// Looks at a member's status in one election timeout.
const LOOKS: u32 = 4;
/// The time within which members in a rack renew leases again after an outage.
const RECOVERY: Duration = Duration::from_secs(5);

/// Reports a member that claims to lead for two election timeouts beside the leader of a later term. It runs on the
/// member's host and counts its looks, so the time for which that host is paused does not count.
pub(crate) async fn claims(cluster: Arc<Cluster>, core: MemberStore) {
    let mut outdated = 0;
    while outdated <= 2 * LOOKS {
        sleep_until(Moment::now() + core.consensus().timing().election_max / LOOKS).await;
        let claimed = core.status().leading();
        outdated =
            if claimed.is_some() && claimed < cluster.last_term() { outdated + 1 } else { 0 };
    }
    let status = cluster.status_report();
    let found =
        format!("member {} claims to lead long after another one has won; {status}", core.id());
    cluster.findings.violation(found);
}

/// Cuts all links, from some time before a lease ends until after that. Nobody may lead by then, and the lease has to
/// be there afterwards: its holder could not renew it.
pub(crate) async fn outage(cluster: &Cluster) {
    if cluster.voters_and_damaged().0.len() < 2 {
        return;
    }
    let Some(core) = cluster.leader() else { return };
    let election = core.consensus().timing().election_max;
    let ttl = cluster.plan.stretch(Duration::from_secs(1));
    let ends = cluster.control.now() + ttl;
    let id = core.id();
    let grant = async move {
        let lease = core.lease_grant(LeaseId::NONE, ttl).await?;
        // Only a renewal says exactly when the lease ends.
        core.lease_keep_alive(lease.id).await?;
        Ok(lease)
    };
    let Ok(lease) = ask(cluster, id, grant).await else { return };
    let left = ends.saturating_sub(cluster.control.now());
    if left < ttl / 2 {
        return;
    }
    // Often so late that the lease ends before the leader has stepped down.
    let tenths: u32 = pick(&*cluster.random, &[0, 5, 9, 9]);
    cluster.clock.sleep(left * tenths / 10).await;
    let members = cluster.ids();
    for member in &members {
        cluster.set_isolated(*member, &members, true);
    }
    cluster.clock.sleep(2 * election).await;
    if let Some(core) = cluster.leader() {
        cluster.findings.violation(format!("member {} leads without a majority", core.id()));
    }
    cluster.clock.sleep(lease.ttl).await;
    // The former leader's links return first, so that it usually wins, and commits what is in its log.
    cluster.set_isolated(id, &members, false);
    cluster.clock.sleep(election).await;
    cluster.net.heal();
    if let Err(error) = renew(cluster, lease.id).await {
        cluster
            .findings
            .violation(format!("lease {} has not outlived an outage: {error}", lease.id));
    }
}

/// Renews a lease as soon as there is a leader.
async fn renew(cluster: &Cluster, lease: LeaseId) -> Result<(), Error> {
    let deadline = cluster.control.now() + cluster.plan.stretch(RECOVERY);
    while cluster.control.now() < deadline {
        cluster.clock.sleep(cluster.plan.timing.election_min).await;
        let Some(core) = cluster.leader() else { continue };
        match ask(cluster, core.id(), async move { core.lease_keep_alive(lease).await }).await {
            Ok(_) => return Ok(()),
            Err(error @ Error::LeaseNotFound(_)) => return Err(error),
            Err(_) => {}
        }
    }
    Err(Error::Timeout)
}
