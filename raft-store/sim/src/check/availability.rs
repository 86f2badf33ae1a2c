//! Availability while a fault lasts: a partial failure of one member, slow disks on all, or overload.
//!
//! Each run has one of them, without any other fault, once all members have served.

use super::progress::{demand, term, write_and_read};
use crate::cluster::{Cluster, Health, host_of};
use crate::history::History;
use crate::slow::{CAPACITY, Overload};
use futures::StreamExt;
use futures::future::join;
use futures::stream::FuturesUnordered;
use quorate_seams::timeout;
use quorate_sim_hosts::pick;
use quorate_sim_hosts::unstable::PartialFailure;
use quorate_store::Store;
use quorate_types::{MemberId, Term};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The election timeouts within which the healthy members serve again, and an unfit leader has given way.
const BOUND: u32 = 10;
/// Some time limits do not shrink with the election timeout: a probe that an earlier fault has lost takes 5 s.
const MIN_BOUND: Duration = Duration::from_secs(7);
/// For so long, or three election timeouts, a leader may give way for a probe that an earlier fault has lost.
const AFTERMATH: Duration = Duration::from_secs(3);
/// A write with this much padding does not fit into one packet.
const PADDING: usize = 1500;

pub(crate) async fn check(cluster: &Cluster, history: &History) {
    let (voters, _) = cluster.voters_and_damaged();
    let mut sound = cluster.with_health(Health::Up);
    // A member may discover its damage at any time.
    sound.retain(|id| voters.contains(id) && !cluster.nodes()[id].is_damaged());
    if 2 * sound.len() <= voters.len() {
        return;
    }
    demand(cluster, history, &sound, "after all faults").await;
    let Some(leader) = cluster.leader().filter(|it| sound.contains(&it.id())) else { return };
    let can_spare_one = 2 * (sound.len() - 1) > voters.len();
    let cores = sound.iter().filter_map(|id| cluster.core(*id));
    let elections = cores.map(|(core, _)| core.consensus().timing().election_max);
    let Some(election) = elections.max() else { return };
    let trial = Trial { cluster, history, leader: leader.id(), members: sound, election };
    drop(leader);
    cluster.must_progress.store(true, Ordering::Relaxed);
    if let Err(what) = trial.run(can_spare_one).await {
        cluster.findings.violation(format!("{what}; {}", cluster.status_report()));
    }
    cluster.must_progress.store(false, Ordering::Relaxed);
}

struct Trial<'a> {
    cluster: &'a Cluster,
    history: &'a History,
    /// The sound voters.
    members: Vec<MemberId>,
    /// The one that leads at the start.
    leader: MemberId,
    /// The longest election timeout, which grows with the distance.
    election: Duration,
}

impl Trial<'_> {
    async fn run(&self, can_spare_one: bool) -> Result<(), String> {
        let random = &*self.cluster.random;
        let kind = random.below(if can_spare_one { 10 } else { 4 });
        if kind == 0 {
            return self.overload().await;
        }
        if kind == 1 {
            return self.slow_disks().await;
        }
        if !can_spare_one {
            return Ok(());
        }
        let any = pick(random, &self.members);
        let victim = pick(random, &[self.leader, self.leader, any]);
        let other = pick(random, &self.all_but(&[victim]));
        let failure = match kind {
            2 | 3 => PartialFailure::StalledDisk,
            4..=6 => PartialFailure::one_way(random, host_of(other)),
            7 | 8 => PartialFailure::large_packets(random),
            _ => PartialFailure::wrong_clock(random),
        };
        // Either end of a lost link may be left without a leader.
        let healthy = match failure {
            PartialFailure::LostLink(_) => self.all_but(&[victim, other]),
            _ => self.all_but(&[victim]),
        };
        self.cluster.set_failure(victim, failure, true);
        let outcome = self.outlast(victim, failure, &healthy).await;
        self.cluster.set_failure(victim, failure, false);
        let role = if victim == self.leader { "the leader" } else { "a follower" };
        outcome.map_err(|what| format!("while {role}, member {victim}, {failure}: {what}"))
    }

    /// Demands that no healthy member fails to serve for longer than the bound, and that an unfit one does not lead
    /// after the bound. Most failures end once the others serve under another leader, but some last long enough for
    /// the victim to be chosen again.
    async fn outlast(
        &self,
        victim: MemberId,
        failure: PartialFailure,
        healthy: &[MemberId],
    ) -> Result<(), String> {
        let Self { cluster, history, election, .. } = *self;
        let bound = MIN_BOUND.max(BOUND * election);
        let began = cluster.control.now();
        let is_long = cluster.random.below(8) == 0;
        let time = if is_long { 2 * bound } else { bound };
        let mut served: BTreeMap<_, _> = healthy.iter().map(|id| (*id, began)).collect();
        let mut errors = BTreeMap::new();
        // New requests do not wait for those that hang.
        let mut requests = FuturesUnordered::new();
        while cluster.control.now() - began <= time {
            requests.extend(healthy.iter().map(|id| async move {
                (*id, write_and_read(cluster, history, *id, PADDING).await)
            }));
            let answers = async {
                while let Some((id, outcome)) = requests.next().await {
                    match outcome {
                        Ok(()) => drop(served.insert(id, cluster.control.now())),
                        Err(error) => drop(errors.insert(id, error)),
                    }
                }
                std::future::pending::<()>().await;
            };
            timeout(&*cluster.clock, election, answers).await;
            let now = cluster.control.now();
            if let Some((id, _)) = served.iter().find(|(_, at)| now - **at > bound) {
                let error = errors.get(id).map_or("no answer", String::as_str);
                return Err(format!("member {id} has not served for {bound:?}: {error}"));
            }
            let leads = cluster.core(victim).is_some_and(|it| it.0.status().leading().is_some());
            if leads && failure.disqualifies_leader() && now - began > bound {
                return Err(format!("it leads after {:?}", now - began));
            }
            let all_serve = served.values().all(|at| now - *at < election);
            if !is_long && !leads && all_serve && now - began > bound / 3 {
                break;
            }
        }
        Ok(())
    }

    /// All disks take several election timeouts for a sync. No other leader would do better.
    async fn slow_disks(&self) -> Result<(), String> {
        let Self { cluster, history, election, .. } = *self;
        let before = self.calm_term().await;
        let sync = pick(&*cluster.random, &[1, 3, 6]) * election;
        let ends = cluster.control.now() + BOUND * election;
        let set_stalled = |lasts| {
            for id in cluster.ids() {
                cluster.set_failure(id, PartialFailure::StalledDisk, lasts);
            }
        };
        let disks = async {
            while cluster.control.now() < ends {
                set_stalled(true);
                cluster.clock.sleep(sync).await;
                set_stalled(false);
                cluster.clock.sleep(Duration::from_millis(1)).await;
            }
        };
        let writes = async {
            while cluster.control.now() < ends {
                // It may time out.
                let _ = write_and_read(cluster, history, self.leader, 0).await;
                cluster.clock.sleep(election / 2).await;
            }
        };
        join(disks, writes).await;
        if term(cluster, &self.members) != before {
            return Err(format!("there was an election while all disks took {sync:?} for a sync"));
        }
        Ok(())
    }

    /// Demands that commands are acknowledged once a queue without a limit would hold only expired ones.
    async fn overload(&self) -> Result<(), String> {
        let cluster = self.cluster;
        let before = self.calm_term().await;
        let limit = cluster.plan.request_timeout;
        let load = Overload::new(cluster);
        load.run(cluster, 5 * limit / 2).await;
        let acknowledged = load.run(cluster, limit).await;
        let when = format!("under {} times the load that can be applied", load.factor);
        if acknowledged < CAPACITY / 2 {
            return Err(format!(
                "{when}, {acknowledged} commands are acknowledged, not {CAPACITY}"
            ));
        }
        if term(cluster, &self.members) != before {
            return Err(format!("{when}, there was an election"));
        }
        Ok(())
    }

    /// The term, once earlier faults can no longer depose a leader.
    async fn calm_term(&self) -> Option<Term> {
        self.cluster.clock.sleep(AFTERMATH.max(3 * self.election)).await;
        term(self.cluster, &self.members)
    }

    fn all_but(&self, left_out: &[MemberId]) -> Vec<MemberId> {
        self.members.iter().copied().filter(|id| !left_out.contains(id)).collect()
    }
}
