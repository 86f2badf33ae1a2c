//! Faults of the application: its items, workloads, migrations, timers and reconcilers.

use super::alerts::expect_alerts;
use super::{cluster, first_problem, healthy, says, status_when};
use crate::loopback::Loopback;
use crate::notes::{NOTES, client, write};
use quorate_runtime::executor::Job;
use quorate_runtime::workloads::Workload;
use quorate_runtime::{
    Assignment, Instance, Migration, Next, Policy, Schema, State, StateMachine, Table, Timer,
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[tokio::test]
async fn an_item_that_fits_nowhere_and_a_task_that_always_fails_are_named() {
    let all = [Instance::in_memory().name("a").capacity(10).start().await.unwrap()];
    let monitor = all[0].monitor();
    let policy = Policy::new().weight(|weight: &u64| *weight);
    let items = all[0].placement::<String, u64>("tenants", policy).await.unwrap();
    let _serving = items.serve(async |assignment| {
        let grant = assignment.acquire().await;
        if assignment.key() == "broken" {
            return Err("its database is gone".into());
        }
        grant.revoked().await;
        Ok(())
    });
    items.insert(&"small".to_owned(), &1).await.unwrap();
    items.insert(&"huge".to_owned(), &11).await.unwrap();
    first_problem(&monitor, &["tenants", "no place for 1 item", "huge", "capacity"]).await;
    let status = status_when(&monitor, "an owner", |it| it.placements[0].unowned == 1).await;
    assert_eq!((status.placements[0].items, status.placements[0].owned["a"]), (2, 1));
    expect_alerts(&all, &["QuorateReplicasUnowned"]).await;
    items.remove(&"huge".to_owned()).await.unwrap();
    healthy(&monitor).await;

    items.insert(&"broken".to_owned(), &1).await.unwrap();
    first_problem(
        &monitor,
        &["tasks fail for 1 item", "broken", "failed on a: its database is gone"],
    )
    .await;
    expect_alerts(&all, &["QuorateReplicasUnowned", "QuorateTasksFail"]).await;
    items.remove(&"broken".to_owned()).await.unwrap();
    healthy(&monitor).await;
}

#[tokio::test(start_paused = true)]
async fn an_item_that_fails_everywhere_is_a_problem_also_between_its_tries() {
    let first = Instance::in_memory().start().await.unwrap();
    let mut served = Vec::new();
    for _ in 0..3 {
        let instance = Instance::in_memory().beside(&first).start().await.unwrap();
        let items = instance.placement::<u32, ()>("tenants", Policy::new()).await.unwrap();
        let serving = items.serve(async |_| Err("its database is gone".into()));
        served.push((instance, items, serving));
    }
    let (instance, items, _) = &served[0];
    items.insert(&7, &()).await.unwrap();
    instance.clock().sleep(Duration::from_secs(30)).await;
    for _ in 0..120 {
        instance.clock().sleep(Duration::from_secs(1)).await;
        let problems = instance.status().await.problems;
        assert!(problems.first().is_some_and(|it| says(it, &["7", "is gone"])), "{problems:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_item_that_waits_for_its_owner_is_a_problem() {
    let first = Instance::in_memory().start().await.unwrap();
    let policy = Policy::new().wait_for_return(Duration::from_secs(600));
    let items = first.placement::<u32, ()>("tenants", policy.clone()).await.unwrap();
    let owner = Instance::in_memory().beside(&first).start().await.unwrap();
    let own = owner.placement::<u32, ()>("tenants", policy).await.unwrap();
    let task = async |assignment: Assignment<u32, ()>| {
        assignment.acquire().await;
        Ok(())
    };
    let _serving = own.serve(task);
    items.insert(&7, &()).await.unwrap();
    items.wait_for_owner(&7).await.unwrap();
    let _serving = items.serve(task);
    owner.kill().await;
    first.clock().sleep(Duration::from_secs(60)).await;
    let problems = first.status().await.problems;
    assert!(problems.iter().any(|it| says(it, &["no owner for 1 replica"])), "{problems:?}");
}

#[tokio::test]
async fn a_workload_that_cannot_run_is_named_without_its_secret() {
    let all = [Instance::in_memory().workloads(Policy::new()).start().await.unwrap()];
    let program =
        quorate_runtime::workloads::Program::new(Job::new("web")).secret("KEY", "open-sesame");
    all[0].workloads().await.unwrap().apply(&Workload::service("web", program)).await.unwrap();
    first_problem(&all[0].monitor(), &["workload web", "no instance has a supervisor"]).await;
    let status = all[0].status().await;
    assert_eq!((status.workloads[0].state.as_str(), status.placements.len()), ("progressing", 0));
    assert!(!serde_json::json!(status).to_string().contains("open-sesame"));
    expect_alerts(&all, &["QuorateWorkloadsInTrouble"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reconciler_that_fails_on_the_leader_is_named_on_another_instance() {
    let loopback = Loopback::new(3);
    let all = cluster(&loopback, 4).await;
    let reconcile = |instance: &Instance| {
        instance.reconcile(client(instance).table(NOTES), async |_, cx| match cx.row() {
            Some(text) if text == "bad" => Err("the mail server refuses".into()),
            _ => Ok(Next::Done),
        })
    };
    let _tasks: Vec<_> = all.iter().map(reconcile).collect();
    let monitor = all[3].monitor();
    write(&all[3], 7, "bad").await;
    first_problem(&monitor, &["reconciler notes fails for 1 row", "7: the mail server refuses"])
        .await;
    expect_alerts(&all, &["QuorateReconcilerFails"]).await;
    write(&all[3], 7, "good").await;
    assert_eq!(healthy(&monitor).await.reconcilers, []);
}

const AMOUNTS: Table<u32, u32> = Table::new("amounts");
const ALARM: Timer<u32> = Timer::new("alarm");

/// Version 2 has a migration that cannot get past an amount of zero.
struct Ledger<const VERSION: u32>;

#[derive(Serialize, Deserialize)]
enum Command {
    Put(u32, u32),
    SetAlarm,
    Ring,
}

impl<const VERSION: u32> StateMachine for Ledger<VERSION> {
    const NAME: &'static str = "ledger";
    const VERSION: u32 = VERSION;
    type Command = Command;
    type Response = ();
    type Rejection = ();
    type Value = ();

    fn schema(schema: &mut Schema<Self>) {
        schema.timer(ALARM, |_| Command::Ring);
        if VERSION == 2 {
            let check = |_: &mut State<'_>, _, amount| assert!(amount > 0, "the amount is zero");
            schema.migration(2, Migration::new("positive", AMOUNTS, check).online());
        }
    }

    fn apply(&self, state: &mut State<'_>, command: Command) -> Result<(), ()> {
        match command {
            Command::Put(id, amount) => state.table(AMOUNTS).insert(&id, &amount),
            Command::SetAlarm => state.timer(ALARM).set_at(&1, state.now()),
            Command::Ring => panic!("the bell is broken"),
        }
        Ok(())
    }
}

#[tokio::test]
async fn a_stuck_migration_and_a_failing_timer_are_named() {
    let older = Instance::in_memory().machine(Ledger::<1>).start().await.unwrap();
    older.machine::<Ledger<1>>().unwrap().execute(Command::Put(7, 0)).await.unwrap().unwrap();
    older.shutdown().await.unwrap();
    let all = [Instance::in_memory().machine(Ledger::<2>).beside(&older).start().await.unwrap()];
    let monitor = all[0].monitor();
    first_problem(
        &monitor,
        &["migration positive of the machine ledger is stuck", "7", "the amount is zero"],
    )
    .await;
    expect_alerts(&all, &["QuorateMigrationStuck"]).await;
    let ledger = all[0].machine::<Ledger<2>>().unwrap();
    ledger.execute(Command::Put(7, 1)).await.unwrap().unwrap();
    assert_eq!(healthy(&monitor).await.machines[0].version, Some(2));

    ledger.execute(Command::SetAlarm).await.unwrap().unwrap();
    first_problem(&monitor, &["machine ledger", "alarm", "the bell is broken"]).await;
    expect_alerts(&all, &["QuorateTimerFails"]).await;
}
