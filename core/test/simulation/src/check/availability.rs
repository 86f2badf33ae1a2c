//! What must hold while a fault lasts: a partial failure of one host, slow disks on all, or overload.
//!
//! The cluster has recovered from all other faults before, so the hosts that the fault spares are a healthy majority.

use super::Membership;
use crate::chaos::partial::Failing;
use crate::cluster::Cluster;
use crate::host::TIMING;
use crate::workload::{COST, Command, Overload, send};
use crate::{Fault, Invariant, Violation};
use quorate_seams::sync::Mutex;
use quorate_seams::{Host, timeout};
use quorate_sim_hosts::unstable::PartialFailure;
use quorate_types::Term;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The time within which the healthy hosts serve again, and an unfit leader has given way.
const BOUND: Duration = TIMING.election.saturating_mul(10);
/// For so long after its stall, a disk counts as no better than a leader's that hangs.
const STALL_MEMORY: Duration = Duration::from_secs(30);
/// The stored time may stand still for a minute after a clock was slightly ahead.
const TIMER_LIMIT: Duration = Duration::from_secs(90);
/// After this time, a queue without a limit would hold only expired commands.
const OVERLOAD_ONSET: Duration = Duration::from_secs(15);
/// For how many commands there is time while the acknowledged ones are counted.
const CAPACITY: u32 = 20;

pub(crate) async fn check(cluster: &Cluster, fault: Fault) -> Result<(), Violation> {
    let leader = wait_until_calm(cluster).await?;
    cluster.journal.note(format_args!("the next fault is alone, and host {} leads", leader.0));
    cluster.journal.counts.lock().faults += 1;
    cluster.journal.counts.lock().availability_checks += 1;
    let victim = cluster.pick(&[leader, leader, cluster.pick(&cluster.hosts())]);
    match fault {
        Fault::Overload => overload(cluster).await,
        Fault::StalledDisk if cluster.one_in(3) => slow_disks(cluster, leader).await,
        Fault::WrongClock if cluster.one_in(2) => {
            let failing = Failing::begin(cluster, victim, fault);
            // Whether this command is taken is up to the runtime.
            drop(execute(cluster, victim, Command::large()).await);
            failing.end();
            ring_alarm(cluster, cluster.pick(&cluster.hosts())).await
        }
        _ => outlast(cluster, victim, fault).await,
    }
}

/// Waits until every host gets a command through within one term, and returns the leader.
async fn wait_until_calm(cluster: &Cluster) -> Result<Host, Violation> {
    let is_calm = async || {
        let before = term(cluster);
        for host in cluster.hosts() {
            let outcome = execute(cluster, host, Command::large()).await;
            outcome.map_err(|error| format!("host {} gets no command through: {error}", host.0))?;
        }
        // A leader may be about to give way for what has happened before.
        cluster.clock.sleep(2 * TIMING.election).await;
        if term(cluster) == before { Ok(()) } else { Err("the elections do not end".to_owned()) }
    };
    let recovery = |message| Violation { invariant: Invariant::Recovery, message };
    cluster.retry(cluster.settings.settle_timeout, is_calm).await.map_err(recovery)?;
    let newest =
        Membership::newest(cluster).ok_or_else(|| recovery("no member runs".to_owned()))?;
    Ok(newest.known_by)
}

/// When a host has last got a command through, and the last error since then.
struct Served {
    at: Duration,
    error: String,
}

/// Demands that no healthy host fails to serve for longer than the bound, and that an unfit one does not lead after the
/// bound. Most failures end once the others serve under another leader, but some last long enough for the victim to be
/// chosen again.
async fn outlast(cluster: &Cluster, victim: Host, fault: Fault) -> Result<(), Violation> {
    let failing = Failing::begin(cluster, victim, fault);
    let failure = failing.failure;
    let when = format!("while host {} {failure}", victim.0);
    let mut healthy = cluster.hosts();
    // An instance that has lost one link still reaches the others.
    healthy.retain(|host| *host != victim || matches!(failure, PartialFailure::LostLink(_)));
    let began = cluster.control.now();
    let is_long = cluster.one_in(8);
    let time = if is_long { 3 * BOUND } else { BOUND };
    let unanswered = |at| Served { at, error: "no answer".to_owned() };
    let served: BTreeMap<_, _> = healthy.iter().map(|host| (*host, unanswered(began))).collect();
    let served = Arc::new(Mutex::new(served));
    let last_stall =
        if failure == PartialFailure::StalledDisk { *cluster.last_stall.lock() } else { None };
    let has_heir_from = last_stall.map_or(began, |ended| began.max(ended + STALL_MEMORY));
    let mut leads_unfit = false;
    while leads_unfit || cluster.control.now() - began <= time {
        // New commands do not wait for those that hang.
        for host in healthy.iter().copied() {
            let served = served.clone();
            let control = cluster.control.clone();
            drop(send(cluster, host, Command::large(), move |outcome| {
                served.lock().entry(host).and_modify(|served| match outcome {
                    Ok(_) => *served = unanswered(control.now()),
                    Err(error) => served.error = error,
                });
            }));
        }
        cluster.clock.sleep(TIMING.election).await;
        let now = cluster.control.now();
        if let Some((host, last)) = served.lock().iter().find(|(_, last)| now - last.at > BOUND) {
            let message = format!(
                "{when}, host {} gets no command through for {BOUND:?}: {}",
                host.0, last.error
            );
            return Err(Violation { invariant: Invariant::Availability, message });
        }
        let leads = cluster.instance(victim).is_some_and(|it| it.is_leader());
        leads_unfit = leads && failure.disqualifies_leader();
        if leads_unfit && now > has_heir_from + BOUND {
            let message = format!("{when}, it leads after {:.0?}", now - began);
            return Err(Violation { invariant: Invariant::Leadership, message });
        }
        let all_serve = served.lock().values().all(|last| now - last.at < TIMING.election);
        if !is_long && !leads && all_serve && now - began > BOUND / 2 {
            break;
        }
    }
    if fault == Fault::WrongClock {
        ring_alarm(cluster, cluster.pick(&healthy)).await?;
    }
    failing.end();
    Ok(())
}

/// Demands that a new timer fires.
async fn ring_alarm(cluster: &Cluster, host: Host) -> Result<(), Violation> {
    let before = Mutex::new(None);
    let has_rung = async || {
        let command = if before.lock().is_none() { Command::SetAlarm } else { Command::CountRings };
        let rings = execute(cluster, host, command).await?;
        if rings > *before.lock().get_or_insert(rings) {
            Ok(())
        } else {
            Err("it is set".to_owned())
        }
    };
    cluster.retry(TIMER_LIMIT, has_rung).await.map_err(|reason: String| {
        let message = format!(
            "after a wrong clock, a new timer does not fire within {TIMER_LIMIT:?}: {reason}"
        );
        Violation { invariant: Invariant::Availability, message }
    })
}

/// All disks take several election timeouts for a sync. No other leader would do better.
async fn slow_disks(cluster: &Cluster, leader: Host) -> Result<(), Violation> {
    let before = term(cluster);
    let sync = cluster.pick(&[1, 3, 6]) * TIMING.election;
    cluster.journal.note(format_args!("all disks take {sync:?} for a sync"));
    let hosts = cluster.hosts();
    let ends = cluster.control.now() + BOUND;
    while cluster.control.now() < ends {
        hosts.iter().for_each(|host| cluster.control.stall_disk(*host));
        drop(send(cluster, leader, Command::large(), drop));
        cluster.clock.sleep(sync).await;
        hosts.iter().for_each(|host| cluster.control.resume_disk(*host));
        cluster.clock.sleep(Duration::from_millis(1)).await;
    }
    cluster.journal.note("all disks are fast again");
    same_term(cluster, before, &format!("while all disks took {sync:?} for a sync"))
}

async fn overload(cluster: &Cluster) -> Result<(), Violation> {
    let before = term(cluster);
    let load = Overload::begin(cluster);
    load.run(cluster, OVERLOAD_ONSET).await;
    let acknowledged = load.run(cluster, CAPACITY * COST).await;
    Overload::end(cluster);
    if acknowledged < CAPACITY / 2 {
        let message = format!(
            "under overload, {acknowledged} commands are acknowledged in the time that {CAPACITY} take"
        );
        return Err(Violation { invariant: Invariant::Availability, message });
    }
    same_term(cluster, before, "under overload")
}

fn same_term(cluster: &Cluster, before: Option<Term>, when: &str) -> Result<(), Violation> {
    if term(cluster) != before {
        let message = format!("there was an election {when}");
        return Err(Violation { invariant: Invariant::Leadership, message });
    }
    Ok(())
}

fn term(cluster: &Cluster) -> Option<Term> {
    Membership::newest(cluster).map(|newest| newest.term)
}

async fn execute(cluster: &Cluster, host: Host, command: Command) -> Result<u64, String> {
    let sent = send(cluster, host, command, |outcome| outcome).ok_or("it has not started")?;
    timeout(&*cluster.clock, BOUND, sent).await.and_then(Result::ok).ok_or("no answer")?
}
