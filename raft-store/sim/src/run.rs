//! One run from its seed to its report.
//!
//! Phases: the members form a cluster; clients work while faults are injected; the faults end, and the members must
//! converge; all leases must expire; a bare majority must serve, also in a partial partition; a lease must outlive an
//! outage; the healthy members must serve during a partial failure; finally, everything recorded is checked.

use crate::chaos::Chaos;
use crate::check;
use crate::clients::{Client, ask, compactor};
use crate::cluster::{Cluster, Health, host_of};
use crate::history::{History, Response};
use crate::leases::Holder;
use crate::mutants::CATALOGUE;
use crate::observe::{invariants, main_observer, position};
use crate::plan::Plan;
use crate::report::{Counts, Report};
use crate::simulation::Simulation;
use crate::watchers::Watcher;
use futures::future::join_all;
use quorate_seams::{Detached, World, spawn_detached};
use quorate_sim_hosts::Net;
use quorate_store::Store;
use quorate_types::Revision;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The limit of task polls. A run that exceeds it makes no progress.
const BUDGET: u64 = 4_000_000;
/// The time after the last fault within which all members must have the same state.
const CONVERGENCE: Duration = Duration::from_secs(8);
/// The longest lease, plus two elections and the time for revoking it.
const LEASES_END: Duration = Duration::from_millis(4500);

/// The simulation of the store.
pub const STORE: Simulation<Counts> = Simulation {
    subject: "the store",
    target: "sim",
    simulate: run_here,
    sum: Counts::plus,
    mutants: CATALOGUE,
};

/// Runs one seed. If the run panics, the report contains that as a violation.
#[must_use]
pub fn run(seed: u64) -> Report {
    STORE.run(seed)
}

fn run_here(seed: u64) -> Report {
    #[allow(clippy::expect_used, reason = "without a directory there is no run and no report")]
    let scratch = scratch().expect("a directory for temporary files");
    let world = World::new(seed);
    let plan = Plan::of(seed);
    let control = world.control();
    control.set_choice(plan.choice);
    control.set_timer_slack(plan.slack);
    control.set_budget(BUDGET);
    let net = Net::new(control.clone(), world.random("net"), plan.distances);
    let random = world.random("cluster");
    let cluster = Cluster::new(plan, control, random, net, scratch.path());
    let run = Run {
        chaos: Chaos {
            cluster: Arc::clone(&cluster),
            random: world.random("chaos"),
            stop: Arc::default(),
            injected: Arc::default(),
            active: Arc::default(),
            calm: Arc::default(),
            restarts: Arc::default(),
        },
        cluster,
        history: History::default(),
        stop: Arc::default(),
        observed: Arc::default(),
    };
    let ended = world.block_on(run.whole(&world));
    if let Err(stuck) = &ended {
        run.cluster.findings.violation(stuck.to_string());
    }
    run.report(&world, ended.unwrap_or_default())
}

/// A directory for snapshots in transfer; in memory if the machine has such a file system.
fn scratch() -> std::io::Result<tempfile::TempDir> {
    let memory = Path::new("/dev/shm");
    let mut builder = tempfile::Builder::new();
    let builder = builder.prefix("quorate-sim-");
    if memory.is_dir() { builder.tempdir_in(memory) } else { builder.tempdir() }
}

struct Run {
    cluster: Arc<Cluster>,
    history: History,
    chaos: Chaos,
    stop: Arc<AtomicBool>,
    observed: Arc<AtomicBool>,
}

impl Run {
    async fn whole(&self, world: &World) -> u64 {
        let cluster = &self.cluster;
        for id in cluster.ids() {
            cluster.start(id);
        }
        cluster.clock.sleep(Duration::from_millis(400)).await;
        let (observers, workload) = (self.observers(world), self.workload(world));
        if cluster.plan.distances.is_some() {
            check::progress::demand(cluster, &self.history, &cluster.ids(), "without faults").await;
        }
        let chaos = spawn_detached(self.chaos.clone().run());
        self.run_faults().await;
        self.chaos.stop.store(true, Ordering::Relaxed);
        // Faults that have already started end by themselves first.
        let _ = chaos.await;
        self.chaos.finish().await;
        cluster.clock.sleep(Duration::from_millis(200)).await;
        self.chaos.heal();
        cluster.clock.sleep(Duration::from_millis(600)).await;
        while cluster.changing.load(Ordering::Relaxed) && !cluster.findings.any() {
            cluster.clock.sleep(Duration::from_millis(50)).await;
        }
        self.stop.store(true, Ordering::Relaxed);
        let leases_end = cluster.control.now() + cluster.plan.stretch(LEASES_END);
        // A panic is reported by the world.
        join_all(workload).await;
        while self.chaos.active.load(Ordering::Relaxed) > 0 && !cluster.findings.any() {
            cluster.clock.sleep(Duration::from_millis(100)).await;
        }
        self.chaos.set_clocks();
        self.settle(leases_end).await;
        if !cluster.findings.any() {
            check::progress::demand_of_a_majority(cluster, &self.history).await;
            self.settle(cluster.control.now()).await;
        }
        if !cluster.findings.any() {
            if cluster.random.below(3) == 0 {
                check::leadership::outage(cluster).await;
            } else {
                check::progress::demand_in_a_partial_partition(cluster, &self.history).await;
            }
            self.settle(cluster.control.now() + cluster.plan.stretch(LEASES_END)).await;
        }
        if !cluster.findings.any() {
            check::availability::check(cluster, &self.history).await;
            self.settle(cluster.control.now()).await;
        }
        self.observed.store(true, Ordering::Relaxed);
        join_all(observers).await;
        if !cluster.findings.any() {
            check::members::audit(cluster, &self.history).await;
        }
        if cluster.findings.any() {
            return 0;
        }
        let undecided = check::recorded(cluster, &self.history);
        if !cluster.findings.any() {
            check::former_members::check(cluster).await;
        }
        undecided
    }

    /// Waits until the end of the faults, and compares the members from time to time.
    async fn run_faults(&self) {
        let ends = self.cluster.control.now() + self.cluster.plan.chaos;
        while self.cluster.control.now() < ends && !self.cluster.findings.any() {
            self.cluster.clock.sleep(Duration::from_millis(1000)).await;
            check::members::compare_hashes(&self.cluster).await;
        }
    }

    fn observers(&self, world: &World) -> Vec<Detached<()>> {
        let mut tasks = vec![spawn_detached(main_observer(
            Arc::clone(&self.cluster),
            self.history.clone(),
            world.random("observer"),
            Arc::clone(&self.observed),
        ))];
        for id in self.cluster.ids() {
            let watcher = self.watcher(world, &format!("member {id}"), Some(id));
            tasks.push(spawn_detached(watcher.run()));
            tasks.push(spawn_detached(invariants(
                Arc::clone(&self.cluster),
                id,
                world.random(&format!("invariants {id}")),
                Arc::clone(&self.observed),
            )));
        }
        for number in 0..self.cluster.plan.watchers {
            let watcher = self.watcher(world, &format!("watcher {number}"), None);
            tasks.push(spawn_detached(watcher.run()));
        }
        tasks
    }

    fn watcher(
        &self,
        world: &World,
        name: &str,
        pinned: Option<quorate_types::MemberId>,
    ) -> Watcher {
        Watcher {
            cluster: Arc::clone(&self.cluster),
            history: self.history.clone(),
            random: world.random(name),
            stop: Arc::clone(&self.observed),
            pinned,
        }
    }

    fn workload(&self, world: &World) -> Vec<Detached<()>> {
        let (cluster, history, stop) = (&self.cluster, &self.history, &self.stop);
        let random = world.random("compactor");
        // It may sleep for long, and does nothing more once it is stopped.
        drop(spawn_detached(compactor(
            Arc::clone(cluster),
            history.clone(),
            random,
            Arc::clone(stop),
        )));
        let mut tasks = Vec::new();
        for number in 0..cluster.plan.clients {
            let client = Client {
                cluster: Arc::clone(cluster),
                history: history.clone(),
                random: world.random(&format!("client {number}")),
                stop: Arc::clone(stop),
                seen: BTreeMap::new(),
            };
            tasks.push(spawn_detached(client.run()));
        }
        for name in 1..=cluster.plan.lease_holders {
            let holder = Holder {
                cluster: Arc::clone(cluster),
                history: history.clone(),
                random: world.random(&format!("holder {name}")),
                stop: Arc::clone(stop),
                name,
            };
            tasks.push(spawn_detached(holder.run()));
        }
        tasks
    }

    /// Waits until all members have the same state and all leases have expired, or reports that this does not happen.
    async fn settle(&self, mut leases_end: Duration) {
        let cluster = &self.cluster;
        let mut has_converged = false;
        loop {
            cluster.clock.sleep(Duration::from_millis(100)).await;
            self.chaos.restart_damaged();
            let now = cluster.control.now();
            // Until then, members may still have been starting, and the grant of a lease may have waited.
            if !has_converged && self.converged() {
                has_converged = true;
                leases_end = leases_end.max(now + cluster.plan.stretch(LEASES_END));
            }
            if self.converged()
                && let Some((id, core, _)) = cluster.any(&*cluster.random)
            {
                match ask(cluster, id, async move { core.leases().await }).await {
                    Ok(leases) if leases.is_empty() && self.converged() => return,
                    Ok(leases) if !leases.is_empty() && now >= leases_end => {
                        cluster
                            .findings
                            .violation(format!("leases {leases:?} do not expire in time"));
                    }
                    _ => {}
                }
            }
            if now >= leases_end + cluster.plan.stretch(CONVERGENCE) {
                cluster.findings.violation(format!(
                    "no convergence after healing: {}; observed {}; watchers have received {:?}",
                    cluster.status_report(),
                    position(&self.history),
                    self.history.lock().watched_upto
                ));
                return;
            }
            if cluster.findings.any() {
                return;
            }
        }
    }

    /// Whether all members that are not lost have applied the same entries, their watchers have received everything,
    /// and the main observer has too.
    fn converged(&self) -> bool {
        let cluster = &self.cluster;
        let lost = cluster.with_health(Health::Lost).len();
        let up = cluster.with_health(Health::Up);
        if up.len() + lost < cluster.ids().len() {
            return false;
        }
        let mut statuses = up.iter().filter_map(|id| {
            let (core, _) = cluster.core(*id)?;
            let status = core.status();
            let applied = *core.consensus().applied().borrow();
            Some((applied, status.revision, status.leader.is_some()))
        });
        let Some(first) = statuses.next() else { return false };
        first.2
            && statuses.all(|status| status == first)
            && self.watched(&up, first.1)
            && position(&self.history) == first.1.max(Revision(1))
    }

    /// Whether the watchers on these members have received everything up to this revision. Members that joined later
    /// have no watcher.
    fn watched(&self, members: &[quorate_types::MemberId], revision: Revision) -> bool {
        let recorded = self.history.lock();
        members.iter().filter_map(|id| recorded.watched_upto.get(id)).all(|upto| *upto >= revision)
    }

    fn report(&self, world: &World, undecided: u64) -> Report {
        let panics = self.cluster.control.take_panics();
        for panic in panics {
            let text = format!("a task of {:?} panicked: {}", panic.host, panic.message);
            self.cluster.findings.violation(text);
        }
        let violations = self.cluster.findings.take();
        let counts = self.counts(world, undecided);
        let plan = format!("{:?}", self.cluster.plan);
        let seed = self.cluster.plan.seed;
        let hash = world.event_hash();
        for id in self.cluster.ids() {
            self.cluster.take_down(id, quorate_seams::Crash::LoseAll);
        }
        self.cluster.control.crash(host_of(quorate_types::MemberId(0)));
        Report { seed, hash, violations, counts, plan }
    }

    fn counts(&self, world: &World, undecided: u64) -> Counts {
        let recorded = self.history.lock();
        let count = |wanted: fn(&Response) -> bool| {
            recorded.operations.iter().filter(|it| wanted(&it.answer)).count() as u64
        };
        let unknown = count(|answer| matches!(answer, Response::Unknown));
        let refused = count(|answer| matches!(answer, Response::Refused(_)));
        Counts {
            answered: recorded.operations.len() as u64 - unknown - refused,
            unknown,
            refused,
            revisions: recorded.changes.len() as u64,
            watched: recorded.watches.iter().map(|watch| watch.events.len() as u64).sum(),
            leases: recorded.leases.len() as u64,
            faults: self.chaos.injected.load(Ordering::Relaxed),
            restarts: self.chaos.restarts.load(Ordering::Relaxed),
            terms: self.cluster.terms() as u64,
            undecided,
            polls: world.polls(),
        }
    }
}
