//! An application that breaks one invariant on purpose. `make mutants-runtime` breaks the runtime instead.

use quorate_runtime::seams::spawn_detached;
use quorate_runtime::seams::sync::Mutex;
use quorate_runtime::store::Txn;
use quorate_runtime::{Fence, Instance, InstanceBuilder, Policy, Result, Serving};
use quorate_simulation::{Application, Fault, Invariant, Process, Simulation};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A grace period that is longer than a stop may take by default.
const LINGERING: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Flaw {
    None,
    FoundsAlone,
    RevokesLeases,
    RevivesGrants,
    HasNoCapacity,
    NeverStarts,
    Panics,
    FailsRequests,
    FailsCheck,
    UsesStatic,
    Lingers,
    DiesOfSignal,
}

struct Flawed {
    flaw: Flaw,
    /// Those of all grants so far, in order.
    fences: Arc<Mutex<Vec<Fence>>>,
}

impl Flawed {
    fn replaced_fence(&self) -> Option<Fence> {
        let fences = self.fences.lock();
        let (last, earlier) = fences.split_last()?;
        earlier.iter().rfind(|fence| fence.key() == last.key()).cloned()
    }
}

impl Application for Flawed {
    type Service = (Instance, Serving);

    fn configure(&self, builder: InstanceBuilder, process: &Process) -> InstanceBuilder {
        match self.flaw {
            Flaw::FoundsAlone => builder.seeds([format!("10.0.0.{}:7400", process.host())]),
            Flaw::HasNoCapacity => builder.capacity(1),
            _ => builder,
        }
    }

    async fn start(&self, instance: &Instance, process: &Process) -> Result<Self::Service> {
        if self.flaw == Flaw::NeverStarts {
            return Err("no licence".into());
        }
        if self.flaw == Flaw::DiesOfSignal {
            let guard = instance.stop_guard();
            let instance = instance.clone();
            let delay = Duration::from_micros(process.random(2000));
            drop(spawn_detached(async move {
                guard.requested().await;
                instance.clock().sleep(delay).await;
                instance.kill().await;
            }));
        }
        let lingers = self.flaw == Flaw::Lingers;
        let policy = if lingers { Policy::new().grace_period(LINGERING) } else { Policy::new() };
        let shards = instance.placement::<u8, ()>("shards", policy).await?;
        shards.insert_all((0..4).map(|shard| (shard, ()))).await?;
        let fences = self.fences.clone();
        let serving = shards.serve(move |assignment| {
            let fences = fences.clone();
            async move {
                let grant = assignment.acquire().await;
                fences.lock().push(grant.fence());
                if lingers {
                    grant.revoked().await;
                    std::future::pending::<()>().await;
                }
                Ok(())
            }
        });
        Ok((instance.clone(), serving))
    }

    async fn request(&self, (instance, _): &Self::Service, process: &Process) -> Result<()> {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let store = instance.unguarded_store();
        match self.flaw {
            Flaw::RevokesLeases if process.random(8) == 0 => {
                for lease in store.leases().await? {
                    store.lease_revoke(lease).await?;
                }
            }
            Flaw::RevivesGrants => {
                if let Some(fence) = self.replaced_fence() {
                    store.txn(Txn::put(fence.key().to_vec(), fence.value().to_vec())).await?;
                }
            }
            Flaw::Panics => panic!("a planted panic"),
            Flaw::FailsRequests => return Err("out of paper".into()),
            Flaw::UsesStatic => {
                process.sleep(Duration::from_millis(CALLS.fetch_add(1, Ordering::Relaxed))).await;
            }
            _ => {}
        }
        Ok(())
    }

    async fn check(&self, _: &Self::Service, _: &Process) -> Result<()> {
        if self.flaw == Flaw::FailsCheck { Err("not yet".into()) } else { Ok(()) }
    }
}

fn simulation(flaw: Flaw, faults: &[Fault]) -> Simulation {
    Simulation::new(move || Flawed { flaw, fences: Arc::default() })
        .instances(3)
        .faults(faults.iter().copied())
        .duration(Duration::from_secs(if faults.is_empty() { 1 } else { 20 }))
        .settle_timeout(Duration::from_secs(20))
}

#[track_caller]
fn assert_found(flaw: Flaw, faults: &[Fault], invariant: Invariant, text: &str) {
    let mut others = Vec::new();
    for violation in (1..=20).flat_map(|seed| simulation(flaw, faults).run(seed).violations) {
        if violation.invariant == invariant && violation.message.contains(text) {
            return;
        }
        others.push(violation);
    }
    panic!("{flaw:?} is not found as {invariant:?}: {others:#?}");
}

#[test]
fn the_application_passes_without_a_flaw() {
    simulation(Flaw::None, &[Fault::Partition, Fault::Drain]).test([1]);
}

#[test]
fn two_clusters_are_found() {
    assert_found(Flaw::FoundsAlone, &[], Invariant::OneCluster, "two clusters");
}

#[test]
fn two_owners_are_found() {
    assert_found(Flaw::RevokesLeases, &[Fault::Partition], Invariant::OneOwner, "begins while");
}

#[test]
fn a_write_of_a_former_owner_is_found() {
    assert_found(Flaw::RevivesGrants, &[Fault::Drain], Invariant::Fencing, "after the next grant");
}

#[test]
fn an_item_without_an_owner_is_found() {
    assert_found(Flaw::HasNoCapacity, &[], Invariant::Placed, "shards");
}

#[test]
fn a_stop_that_takes_too_long_is_found() {
    assert_found(Flaw::Lingers, &[Fault::StopAll], Invariant::StopEnds, "after SIGTERM");
}

#[test]
fn a_long_stop_passes_with_a_higher_limit_or_without_operations() {
    let lingering = |faults| simulation(Flaw::Lingers, faults).settle_timeout(5 * LINGERING);
    lingering(&[Fault::StopAll]).stop_timeout(2 * LINGERING).test([1]);
    lingering(&[]).releases(2).test([1]);
}

#[test]
fn a_stop_that_costs_the_majority_is_found() {
    assert_found(Flaw::DiesOfSignal, &[Fault::Scale], Invariant::Majority, "exits with its vote");
}

#[test]
fn a_command_that_fails_during_a_stop_is_found() {
    assert_found(Flaw::DiesOfSignal, &[Fault::Restart], Invariant::Commands, "Unknown");
}

#[test]
fn failures_of_the_application_are_reported_with_their_cause() {
    assert_found(Flaw::NeverStarts, &[], Invariant::Recovery, "no licence");
    assert_found(Flaw::Panics, &[], Invariant::NoPanic, "a planted panic");
    assert_found(Flaw::FailsRequests, &[], Invariant::Application, "out of paper");
    assert_found(Flaw::FailsCheck, &[], Invariant::Application, "not yet");
}

#[test]
#[should_panic(expected = "does not replay")]
fn an_application_that_is_not_deterministic_fails_its_test() {
    simulation(Flaw::UsesStatic, &[]).test([1]);
}
