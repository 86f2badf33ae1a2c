//! One run, from its seed to its report.
//!
//! Phases: the hosts start; faults and upgrades happen under requests; everything has to recover; in some runs it
//! has to serve during a partial failure, and in some it is restored; the requests end; the application checks the outcome.

use crate::application::DynApplication;
use crate::check::{availability, liveness};
use crate::cluster::Cluster;
use crate::plan::Settings;
use crate::{Fault, Invariant, Report, Violation, chaos, host};
use quorate_seams::{Choice, World};
use std::sync::Arc;
use std::time::Duration;

/// How often exited processes are restarted.
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(500);
/// More polls than these within one such interval mean that a task spins, and time stands still.
const MAX_POLLS: u64 = 5_000_000;

pub(crate) fn run(seed: u64, settings: Settings, application: Box<dyn DynApplication>) -> Report {
    let scratch = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    let scratch = scratch.expect("a temporary directory can be created");
    let world = World::new(seed);
    let cluster = Cluster::new(&world, settings, application, scratch.path());
    let Cluster { control, journal, .. } = &*cluster;
    control.set_choice(cluster.pick(&[Choice::Any, Choice::Any, Choice::Fifo, Choice::Lifo]));
    control.set_timer_slack(Duration::from_micros(cluster.pick(&[1, 300, 3000])));
    journal.note(format_args!("{:?}", cluster.plan));
    let outcome = world.block_on(async {
        tokio::select! {
            biased;
            () = journal.violated() => Ok(()),
            () = supervise(&world, &cluster) => Ok(()),
            outcome = phases(&cluster) => outcome,
        }
    });
    match outcome {
        Ok(Ok(())) => {}
        Ok(Err(Violation { invariant, message })) => journal.violation(invariant, message),
        Err(stuck) => journal.violation(Invariant::Recovery, stuck),
    }
    let report = journal.report(seed, &world);
    for host in cluster.hosts() {
        host::drop_process(&cluster, host);
    }
    report
}

async fn phases(cluster: &Arc<Cluster>) -> Result<(), Violation> {
    for _ in 0..cluster.plan.instances {
        host::add(cluster);
    }
    if cluster.plan.disturbs_founding {
        chaos::disturb_founding(cluster).await;
    } else {
        liveness::wait_until_serving(cluster).await?;
    }
    chaos::run(cluster).await;
    liveness::wait_until_recovered(cluster).await?;
    let partial = cluster.plan.partial_faults();
    if !partial.is_empty() {
        availability::check(cluster, cluster.pick(&partial)).await?;
        liveness::wait_until_recovered(cluster).await?;
    }
    if cluster.plan.has(Fault::Restore) {
        chaos::restore(cluster).await?;
        liveness::wait_until_recovered(cluster).await?;
    }
    liveness::end_requests(cluster).await?;
    liveness::wait_until_checked(cluster).await
}

async fn supervise(world: &World, cluster: &Arc<Cluster>) {
    loop {
        cluster.control.set_budget(world.polls() + MAX_POLLS);
        cluster.clock.sleep(SUPERVISION_INTERVAL).await;
        tracing::debug!("the time is {:.1?}", world.now());
        cluster.journal.collect_panics();
        host::restart_exited(cluster);
    }
}
