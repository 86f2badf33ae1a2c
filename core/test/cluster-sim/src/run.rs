//! One run from its seed to its report.
//!
//! Phases: servers and nodes start; the user changes workloads while faults are injected; the faults end; in some runs a
//! machine then fails for good; the cluster has to converge; the user deletes everything, and nothing may be left.

use crate::chaos::Chaos;
use crate::cluster::{Cluster, State};
use crate::mutants::CATALOGUE;
use crate::plan::Choices;
use crate::report::Counts;
use crate::user::User;
use crate::{node, server};
use futures::future::{join, join_all};
use quorate_seams::{Crash, World, timeout};
use quorate_sim::{Members, Report, Simulation};
use std::sync::Arc;
use std::time::Duration;

/// The limit of task polls. A run that exceeds it makes no progress.
const BUDGET: u64 = 10_000_000;
/// The time limit of a phase.
const PHASE_TIMEOUT: Duration = Duration::from_secs(240);
/// The time limit while a Job is unfinished. Its back-off may take six minutes, several times over.
const JOB_TIMEOUT: Duration = Duration::from_secs(1800);
/// How often the state is looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The simulation of a whole cluster.
pub const CLUSTER: Simulation<Counts> = Simulation {
    subject: "servers, controllers, scheduler and agents",
    target: "sim-cluster",
    simulate,
    sum: Counts::plus,
    mutants: CATALOGUE,
};

fn simulate(seed: u64) -> Report<Counts> {
    let world = World::new(seed);
    let members = Members::new(&world, seed).expect("a directory for temporary files");
    let cluster = Cluster::new(&world, members);
    cluster.control.set_budget(BUDGET);
    let ended = world.block_on(async {
        tokio::select! {
            biased;
            () = wait_for(&cluster, |state| !state.violations.is_empty()) => Ok(()),
            ended = phases(&cluster) => ended,
        }
    });
    let mut violations = std::mem::take(&mut cluster.state().violations);
    violations.extend(cluster.members.take_violations());
    let panics = cluster.control.take_panics().into_iter();
    violations.extend(panics.map(|it| format!("a task of {:?} panicked: {}", it.host, it.message)));
    violations.extend(ended.unwrap_or_else(|stuck| Err(stuck.to_string())).err());
    let counts = cluster.state().counts;
    let counts = Counts { seconds: world.now().as_secs(), polls: world.polls(), ..counts };
    let (hash, plan) = (world.event_hash(), format!("{:?}", cluster.plan));
    for host in Members::HOSTS {
        cluster.members.crash(host, Crash::LoseAll);
    }
    Report { seed, hash, violations, counts, plan }
}

async fn wait_for(cluster: &Cluster, is_reached: impl Fn(&State) -> bool) {
    while !is_reached(&cluster.state()) {
        cluster.clock.sleep(POLL_INTERVAL).await;
    }
}

async fn phases(cluster: &Arc<Cluster>) -> Result<(), String> {
    let Cluster { plan, random, .. } = &**cluster;
    let user = User::new(cluster);
    Members::HOSTS.into_iter().for_each(|host| server::start(cluster, host));
    plan.nodes.iter().for_each(|host| node::start_agent(cluster, *host));
    phase(cluster, "the start", user.create_namespace(), State::has_converged).await?;

    let changes = join_all(plan.workloads.iter().map(|workload| user.operate(*workload)));
    let faults = join(changes, Chaos::new(cluster).run());
    phase(cluster, "the end of the faults", faults, |_| Ok(())).await?;

    if plan.loses_machine {
        let host = random.pick(&plan.nodes);
        node::power_off(cluster, host);
        phase(cluster, &format!("the loss of {host:?}"), async {}, State::has_failed_over).await?;
        phase(cluster, "the retirement of its node", user.retire(host), |_| Ok(())).await?;
        node::start_agent(cluster, host);
    }
    let jobs = wait_for(cluster, State::has_finished_jobs);
    // The next phase says what is missing.
    let _ = timeout(&*cluster.clock, JOB_TIMEOUT, jobs).await;
    phase(cluster, "convergence", async {}, State::has_converged).await?;

    cluster.state().history.is_ending = true;
    let deletions = join_all(plan.workloads.iter().map(|workload| user.delete_workload(*workload)));
    phase(cluster, "the deletion of everything", deletions, State::is_empty).await
}

/// Does something, then waits for a state.
async fn phase(
    cluster: &Cluster,
    name: &str,
    work: impl Future,
    is_reached: fn(&State) -> Result<(), String>,
) -> Result<(), String> {
    cluster.state().note(&format!("PHASE {name}"));
    let whole = async {
        work.await;
        wait_for(cluster, |state| is_reached(state).is_ok()).await;
    };
    if timeout(&*cluster.clock, PHASE_TIMEOUT, whole).await.is_some() {
        return Ok(());
    }
    let state = cluster.state();
    // The operator waits for retired nodes, and everything else for the operator.
    let vacated = state.history.retiring.iter().try_for_each(|node| state.is_vacated(node));
    let missing = vacated.and(is_reached(&state)).err();
    let missing = missing.unwrap_or_else(|| format!("requests fail: {:?}", cluster.members));
    Err(format!("{name} does not complete: {missing}"))
}
