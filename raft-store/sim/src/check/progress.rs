//! Progress: members that can talk to each other, and are a majority, serve requests, however far apart they are.

use crate::clients::{perform, value};
use crate::cluster::{Cluster, Health};
use crate::history::{History, Request, Response};
use futures::future::join_all;
use quorate_store::{RangeRequest, Store, Txn};
use quorate_types::{MemberId, Term};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time within which a majority in a rack has a leader that all of its members know.
const RECOVERY: Duration = Duration::from_secs(5);
/// How often each member then has to serve a write and a read.
const ROUNDS: usize = 3;

/// Demands that these members soon serve, and from then on without an error or an election. There must be no fault
/// among them.
pub(crate) async fn demand(cluster: &Cluster, history: &History, members: &[MemberId], when: &str) {
    cluster.must_progress.store(true, Ordering::Relaxed);
    if let Err(what) = serve_steadily(cluster, history, members).await {
        let status = cluster.status_report();
        cluster.findings.violation(format!("no progress {when}: {what}; {status}"));
    }
    cluster.must_progress.store(false, Ordering::Relaxed);
}

async fn serve_steadily(
    cluster: &Cluster,
    history: &History,
    members: &[MemberId],
) -> Result<(), String> {
    let deadline = cluster.control.now() + cluster.plan.stretch(RECOVERY);
    let resigned = resignations(cluster);
    loop {
        let mut outcome = round(cluster, history, members).await;
        if outcome.is_ok() {
            outcome = keep_serving(cluster, history, members).await;
            // A leader may still give way for a fault that has just ended.
            if outcome.is_ok() || resignations(cluster) == resigned {
                return outcome;
            }
        }
        if cluster.control.now() >= deadline {
            return outcome;
        }
        cluster.clock.sleep(cluster.plan.timing.election_min).await;
    }
}

/// How often the running members have given way as unfit leaders.
fn resignations(cluster: &Cluster) -> u64 {
    let cores = cluster.ids().into_iter().filter_map(|id| cluster.core(id));
    cores.map(|(core, _)| core.consensus().vitals().resignations).sum()
}

async fn keep_serving(
    cluster: &Cluster,
    history: &History,
    members: &[MemberId],
) -> Result<(), String> {
    let before = term(cluster, members);
    for _ in 0..ROUNDS {
        if let Err(error) = round(cluster, history, members).await {
            return Err(format!("after all had served, {error}"));
        }
    }
    if term(cluster, members) != before {
        return Err("there was an election without a fault".to_owned());
    }
    Ok(())
}

/// A random bare majority of sound voters; without `avoided` if the others are enough.
fn bare_majority(cluster: &Cluster, avoided: Option<MemberId>) -> Option<Vec<MemberId>> {
    let (voters, _) = cluster.voters_and_damaged();
    let mut sound = voters.clone();
    // A member may discover its damage at any time.
    sound.retain(|id| !cluster.nodes()[id].is_damaged());
    let first = usize::try_from(cluster.random.below(sound.len() as u64)).unwrap_or(0);
    sound.rotate_left(first);
    sound.sort_by_key(|id| Some(*id) == avoided);
    sound.get(..=voters.len() / 2).map(<[MemberId]>::to_vec)
}

/// Cuts off as many members as the others can spare, and demands progress of those.
pub(crate) async fn demand_of_a_majority(cluster: &Cluster, history: &History) {
    let Some(majority) = &bare_majority(cluster, None) else { return };
    for outside in cluster.with_health(Health::Up).iter().filter(|id| !majority.contains(id)) {
        cluster.set_isolated(*outside, majority, true);
    }
    demand(cluster, history, majority, &format!("among {majority:?}")).await;
    cluster.net.heal();
}

/// Keeps the links within a bare majority, cuts some of the others, and demands that a member of that majority serves.
/// Not all of them have to: a leader outside it may have a majority of its own.
pub(crate) async fn demand_in_a_partial_partition(cluster: &Cluster, history: &History) {
    let leader = cluster.leader().map(|core| core.id());
    let Some(majority) = bare_majority(cluster, leader) else { return };
    let cuts = partial_cuts(cluster, &majority, leader);
    for (from, to) in &cuts {
        cluster.set_cut(*from, *to, true);
    }
    cluster.must_progress.store(true, Ordering::Relaxed);
    let deadline = cluster.control.now() + cluster.plan.stretch(RECOVERY);
    loop {
        let rounds = join_all(majority.chunks(1).map(|one| round(cluster, history, one))).await;
        if rounds.iter().any(Result::is_ok) {
            break;
        }
        if cluster.control.now() >= deadline {
            let status = cluster.status_report();
            let found = format!(
                "no progress among {majority:?} without the links {cuts:?}: {rounds:?}; {status}"
            );
            cluster.findings.violation(found);
            break;
        }
        cluster.clock.sleep(cluster.plan.timing.election_min).await;
    }
    cluster.must_progress.store(false, Ordering::Relaxed);
    cluster.net.heal();
}

/// The links to cut, each in one direction.
fn partial_cuts(
    cluster: &Cluster,
    majority: &[MemberId],
    leader: Option<MemberId>,
) -> Vec<(MemberId, MemberId)> {
    let ids = cluster.ids();
    let mut links: Vec<_> = ids.iter().flat_map(|from| ids.iter().map(|to| (*from, *to))).collect();
    links.retain(|(from, to)| from != to && !(majority.contains(from) && majority.contains(to)));
    let is_bridge = |from, to| Some(from) == leader && to == majority[0];
    match cluster.random.below(3) {
        // The leader reaches one member of the majority, and nobody else.
        0 => links.retain(|&(from, to)| !is_bridge(from, to) && !is_bridge(to, from)),
        // All hear the leader, which hears nobody.
        1 => links.retain(|&(_, to)| Some(to) == leader),
        _ => links.retain(|_| cluster.random.below(2) == 0),
    }
    links
}

/// The latest term that one of these members knows.
pub(super) fn term(cluster: &Cluster, members: &[MemberId]) -> Option<Term> {
    members.iter().filter_map(|id| Some(cluster.core(*id)?.0.status().term)).max()
}

/// A write and a linearizable read on each member.
async fn round(cluster: &Cluster, history: &History, members: &[MemberId]) -> Result<(), String> {
    let each = members.iter().map(|id| write_and_read(cluster, history, *id, 0));
    join_all(each).await.into_iter().collect()
}

/// A write whose value is longer by `padding` bytes, and a linearizable read.
pub(super) async fn write_and_read(
    cluster: &Cluster,
    history: &History,
    id: MemberId,
    padding: usize,
) -> Result<(), String> {
    let mut value = value(history.next_number(), 0).to_vec();
    value.resize(value.len() + padding, b'0');
    let put = Request::Txn(Txn::put("k0", value));
    for (name, request) in [("put", put), ("range", Request::Range(RangeRequest::key("k0")))] {
        let (core, incarnation) = cluster.core(id).ok_or(format!("member {id} is down"))?;
        let number = history.invoke(id, incarnation, request.clone());
        let answer = perform(cluster, id, core, request).await;
        let failed = matches!(answer, Response::Unknown | Response::Refused(_))
            .then(|| format!("member {id} answers {answer:?} to a {name}"));
        history.answer(number, answer);
        failed.map_or(Ok(()), Err)?;
    }
    Ok(())
}
