//! What must come true once the faults have ended.

use crate::cluster::Cluster;
use crate::host::{Started, address};
use crate::plan::MIN_VOTERS;
use crate::{Invariant, Violation};
use quorate_seams::Host;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

pub(crate) async fn wait_until_serving(cluster: &Cluster) -> Result<(), Violation> {
    let all_serve =
        async || cluster.hosts().into_iter().try_for_each(|host| serving(cluster, host).map(drop));
    cluster.retry(cluster.settings.settle_timeout, all_serve).await
}

pub(crate) async fn wait_until_recovered(cluster: &Cluster) -> Result<(), Violation> {
    cluster.retry(cluster.settings.settle_timeout, async || recovered(cluster)).await?;
    cluster.journal.note("the cluster has recovered");
    Ok(())
}

/// Ends the requests once any has succeeded, and waits for the last ones to return.
pub(crate) async fn end_requests(cluster: &Cluster) -> Result<(), Violation> {
    let limit = cluster.settings.settle_timeout;
    let one_has_succeeded = async || {
        if cluster.journal.counts.lock().requests == 0 {
            let message = format!("no request succeeds: {}", cluster.last_request_error.lock());
            return Err(Violation { invariant: Invariant::Application, message });
        }
        Ok(())
    };
    cluster.retry(limit, one_has_succeeded).await?;
    cluster.takes_requests.store(false, Ordering::Relaxed);
    let is_busy = |host: &Host| {
        cluster.state(*host, |state| state.process.as_ref().is_none_or(|it| !it.has_ended_requests))
    };
    let all_have_returned = async || match cluster.hosts().into_iter().find(is_busy) {
        Some(host) => Err(violation(Invariant::Application, host, "a request does not return")),
        None => Ok(()),
    };
    cluster.retry(limit, all_have_returned).await
}

pub(crate) async fn wait_until_checked(cluster: &Arc<Cluster>) -> Result<(), Violation> {
    let limit = cluster.settings.settle_timeout;
    let all_pass = async || {
        recovered(cluster)?;
        for host in cluster.hosts() {
            let shared = cluster.clone();
            let check = |Started { service, process, .. }| async move {
                shared.application.check(&*service, &process).await
            };
            let outcome = cluster.on(host, limit, check).await;
            cluster.journal.collect_panics();
            let outcome = outcome.unwrap_or_else(|| Err("the check does not return".into()));
            outcome.map_err(|error| violation(Invariant::Application, host, &error.to_string()))?;
        }
        Ok(())
    };
    cluster.retry(limit, all_pass).await
}

/// The hosts that vote, if they are enough to lose one, and each lists exactly these as the voters.
pub(crate) fn intact_voters(cluster: &Cluster) -> Result<Vec<Host>, String> {
    let mut voters = cluster.hosts();
    voters.retain(|host| cluster.started(*host).is_some_and(|it| it.instance.is_voter()));
    let addresses: BTreeSet<String> = voters.iter().copied().map(address).collect();
    if voters.len() < MIN_VOTERS {
        return Err(format!("only {addresses:?} vote"));
    }
    for Started { instance, .. } in voters.iter().filter_map(|host| cluster.started(*host)) {
        let listed: BTreeSet<String> = instance.voters().into_iter().collect();
        if listed != addresses {
            return Err(format!("{addresses:?} vote, but {} lists {listed:?}", instance.name()));
        }
    }
    Ok(voters)
}

pub(crate) fn serving(cluster: &Cluster, host: Host) -> Result<Started, Violation> {
    let Some(started) = cluster.started(host) else {
        let reason = match cluster.state(host, |state| state.last_exit.clone()) {
            Some(exit) => format!("it does not start, and has last exited with: {exit}"),
            None => "it does not start".to_owned(),
        };
        return Err(violation(Invariant::Recovery, host, &reason));
    };
    if cluster.history.lock().is_superseded(started.instance.cluster_id()) {
        return Err(violation(Invariant::Recovery, host, "it does not notice the restore"));
    }
    if started.instance.store().status().leader.is_none() {
        return Err(violation(Invariant::Recovery, host, "it has no leader"));
    }
    Ok(started)
}

fn recovered(cluster: &Cluster) -> Result<(), Violation> {
    let processes = cluster.hosts().into_iter().map(|host| serving(cluster, host));
    let processes = processes.collect::<Result<Vec<_>, _>>()?;
    intact_voters(cluster)
        .map_err(|message| Violation { invariant: Invariant::Recovery, message })?;
    for Started { instance, process, .. } in processes {
        let unsettled = instance.unsettled();
        if let Some(first) = unsettled.first() {
            let reason = format!("{first} ({} in all)", unsettled.len());
            return Err(violation(Invariant::Placed, process.host, &reason));
        }
    }
    Ok(())
}

fn violation(invariant: Invariant, host: Host, reason: &str) -> Violation {
    Violation { invariant, message: format!("host {}: {reason}", host.0) }
}
