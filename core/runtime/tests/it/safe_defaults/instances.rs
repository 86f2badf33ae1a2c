//! What differs between instances is shown, and so are their joins and losses.

use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{answer_questions, stop};
use futures::StreamExt;
use futures::future::try_join_all;
use quorate_runtime::status::InstanceState;
use quorate_runtime::{Instance, InstanceChange, Policy, State, TableMachine};
use quorate_test_support::{eventually, soon};
use std::time::Duration;

async fn has_problem(instance: &Instance, text: &str) -> bool {
    instance.status().await.problems.iter().any(|problem| problem.what.contains(text))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reconciler_that_the_leader_lacks_and_a_differing_policy_are_problems() {
    let loopback = Loopback::new(1);
    let voter = loopback.builder(0).voters(1).start().await.unwrap();
    let other = loopback.builder(1).voters(1).may_vote(false).start().await.unwrap();
    let _elsewhere = answer_questions(&other);
    eventually("the reconciler", async || has_problem(&voter, "notes/notes runs nowhere").await)
        .await;
    let _on_the_leader = answer_questions(&voter);
    assert!(!has_problem(&other, "runs nowhere").await);

    let _one = voter.placement::<u8, ()>("shards", Policy::new()).await.unwrap();
    let _two = other.placement::<u8, ()>("shards", Policy::new().replicas(2)).await.unwrap();
    eventually("the policy", async || has_problem(&voter, "placement shards differs").await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_may_not_lead_hands_the_lead_on() {
    let loopback = Loopback::new(1);
    let arbiter = loopback.builder(0).may_lead(false).start().await.unwrap();
    assert!(arbiter.is_leader());
    let servers = loopback.start(1..3).await;
    leader(&servers).await;
    assert!(arbiter.is_voter());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_successor_with_the_same_name_is_shown_as_itself() {
    let loopback = Loopback::new(3);
    let named = |number, name: usize| {
        loopback.builder(number).name(format!("n{name}")).lease(Duration::from_secs(3))
    };
    let mut all = try_join_all((0..3).map(|number| named(number, number).start())).await.unwrap();
    wait_for_roles(&all, 3, 0).await;
    let lost = (leader(&all).await + 1) % 3;
    all.remove(lost).kill().await;
    all.push(named(3, lost).start().await.unwrap());
    eventually("the successor is a live voter", async || {
        let instances = all[0].status().await.instances;
        let at = |number| instances.iter().find(|it| it.address == loopback.address(number));
        at(3).is_some_and(|it| {
            it.state == InstanceState::Live && it.role == Some(quorate_runtime::status::Role::Voter)
        }) && at(lost).is_some_and(|it| it.state == InstanceState::Lost)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn joins_stops_and_losses_are_a_stream() {
    let first = Instance::in_memory().name("a").start().await.unwrap();
    let mut changes = first.instance_changes().await.unwrap().map(|change| match change {
        InstanceChange::Joined(it) => format!("{} joined", it.name),
        InstanceChange::Stopped(it) => format!("{} stopped", it.name),
        InstanceChange::Lost(it) => format!("{} lost", it.name),
        other => panic!("{other:?}"),
    });
    assert_eq!(changes.next().await.unwrap(), "a joined");
    for (name, end) in [("b", "stopped"), ("c", "lost")] {
        let other = Instance::in_memory().name(name).beside(&first).start().await.unwrap();
        assert_eq!(changes.next().await.unwrap(), format!("{name} joined"));
        let ending = async { if end == "lost" { other.kill().await } else { stop(&other).await } };
        assert_eq!(tokio::join!(changes.next(), ending).0.unwrap(), format!("{name} {end}"));
    }
    first.shutdown().await.unwrap();
    assert_eq!(changes.filter(|it| std::future::ready(it != "a stopped")).next().await, None);
}

struct Release<const VERSION: u32>;

impl<const VERSION: u32> TableMachine for Release<VERSION> {
    const NAME: &'static str = "release";
    const VERSION: u32 = VERSION;
    type Command = ();
    type Response = ();
    type Rejection = ();

    fn apply(&self, _: &mut State<'_>, (): ()) -> Result<(), ()> {
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_orderly_restart_of_the_last_old_instance_activates_no_version() {
    let loopback = Loopback::new(1);
    let worker = || loopback.builder(1).voters(1).may_vote(false);
    let voter = loopback.builder(0).voters(1).machine(Release::<1>).start().await.unwrap();
    let old = worker().machine(Release::<1>).start().await.unwrap();
    voter.shutdown().await.unwrap();
    let voter = loopback.builder(0).voters(1).machine(Release::<2>).start().await.unwrap();
    let release = voter.machine::<Release<2>>().unwrap();
    soon(old.machine::<Release<1>>().unwrap().execute(())).await.unwrap().unwrap();

    stop(&old).await;
    let hasty = release.clone().activation_timeout(Duration::from_secs(2));
    assert!(matches!(
        hasty.execute(()).await,
        Err(quorate_runtime::machine::Error::Inactive { .. })
    ));
    stop(&worker().machine(Release::<1>).start().await.unwrap()).await;
    let _upgraded = worker().machine(Release::<2>).start().await.unwrap();
    assert_eq!(
        release.activation_timeout(Duration::from_secs(30)).execute(()).await.unwrap(),
        Ok(())
    );
}
