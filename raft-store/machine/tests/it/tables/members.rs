//! Three members with disks and sockets, whose leaders fail.

use super::jobs::{
    Alarm, BARE, BY_NAME, BY_QUEUE, Command, INDEXED, JOBS, Jobs, MIGRATED, RUNG, insert, job,
    named, remove,
};
use crate::bank::only;
use crate::cluster::{Cluster, RunsOn};
use futures::StreamExt;
use futures::future::join_all;
use quorate_machine::{Client, Error, StateMachine};
use quorate_seams::ManualClock;
use quorate_store::{KeyRange, Store, WatchRequest};
use quorate_test_support::{eventually, soon};
use std::time::Duration;

const HOUR: Duration = Duration::from_hours(1);

/// Outlasts elections.
async fn execute<M: StateMachine>(
    client: &Client<M>,
    command: M::Command,
) -> Result<M::Response, M::Rejection> {
    client.execute_once(client.request_id(), command).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_commands_take_each_job_once() {
    let cluster = Cluster::start(&[&only(Jobs::<INDEXED>); 3]).await;
    let clients = [0, 1, 2].map(|at| cluster.client::<Jobs<INDEXED>>(at));
    execute(&clients[0], insert(0..100, &job("a", 0))).await.unwrap();
    let takes = (0..110).map(|at| execute(&clients[at % 3], Command::Take("a".into())));
    let mut taken: Vec<_> = join_all(takes).await.into_iter().filter_map(Result::unwrap).collect();
    taken.sort_unstable();
    assert_eq!(taken, Vec::from_iter(0..100));
    cluster.agrees().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn timers_fire_once_and_time_does_not_fall_with_a_leader_whose_clock_is_behind() {
    let clocks = [(); 3].map(|()| ManualClock::new());
    let releases = clocks.clone().map(|clock| {
        let mut machines = only(Jobs::<INDEXED>);
        machines.set_clock(clock);
        machines
    });
    let mut cluster = Cluster::start(&releases.each_ref()).await;
    let leader = cluster.leader().await;
    let jobs = cluster.client::<Jobs<INDEXED>>((leader + 1) % 3);
    let alarms: Vec<_> = (0..600).map(Alarm::Plain).collect();
    execute(&jobs, Command::Set(alarms[1..].into(), 3 * HOUR)).await.unwrap();
    execute(&jobs, Command::Set(alarms[..1].into(), HOUR)).await.unwrap();
    clocks.iter().for_each(|clock| clock.advance(HOUR));
    // Time has to pass for a leader that retries a step.
    let have_rung = async |count| {
        clocks.iter().for_each(|clock| clock.advance(Duration::from_millis(100)));
        jobs.table(RUNG).all().count().await.is_ok_and(|rung| rung >= count)
    };
    eventually("the first alarm rings", async || have_rung(1).await).await;

    clocks[leader].advance(HOUR);
    let before = execute(&jobs, Command::RejectWithTime).await.unwrap_err();
    cluster.crash(leader).await;
    assert!(execute(&jobs, Command::RejectWithTime).await.unwrap_err() >= before);
    assert!(!have_rung(2).await);

    clocks.iter().for_each(|clock| clock.advance(2 * HOUR));
    eventually("all alarms ring", async || have_rung(600).await).await;
    let rung = jobs.table(RUNG).all().await.unwrap().into_iter().map(|(_, (alarm, _))| alarm);
    assert_eq!(rung.collect::<Vec<_>>(), alarms);
    assert_eq!(cluster.count("/quorate/machines/jobs/due/").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_and_a_build_survive_a_crash_of_all_members() {
    let mut cluster = Cluster::start(&[&only(Jobs::<BARE>); 3]).await;
    execute(&cluster.client::<Jobs<BARE>>(0), insert(0..3000, &job("a", 0))).await.unwrap();
    let new = only(Jobs::<MIGRATED>);
    for at in 0..2 {
        cluster.restart(at, &new).await.unwrap();
    }
    let catalog = WatchRequest::new(KeyRange::Key("/quorate/machines/jobs/schema".into()));
    let mut steps = cluster.member(0).watch(catalog).await.unwrap();
    cluster.restart(2, &new).await.unwrap();
    let is_migrating = |catalog: &[u8]| String::from_utf8_lossy(catalog).contains("raise");
    while !soon(steps.next())
        .await
        .unwrap()
        .unwrap()
        .events
        .iter()
        .any(|it| is_migrating(&it.kv.value))
    {}
    drop(steps);
    for at in 0..3 {
        cluster.crash(at).await;
    }
    for at in 0..3 {
        cluster.launch(at, &new).await;
    }
    for at in 0..3 {
        cluster.publish(at).await.unwrap();
    }
    let jobs = cluster.client::<Jobs<MIGRATED>>(0);
    assert_eq!(execute(&jobs, Command::Take("a".into())).await, Ok(Some(2999)));
    assert_eq!(jobs.index(BY_QUEUE).get_all(&("a".to_owned(), 1)).count().await.unwrap(), 2999);
    assert_eq!(jobs.table(JOBS).all().count().await.unwrap(), 2999);
    cluster.agrees().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_comes_before_its_index_keeps_its_id() {
    let mut cluster = Cluster::start(&[&only(Jobs::<BARE>)]).await;
    execute(&cluster.client::<Jobs<BARE>>(0), insert([1], &job("a", 0))).await.unwrap();
    // Nothing is built before the member has published.
    cluster.launch(0, &only(Jobs::<INDEXED>)).await;
    let jobs = cluster.client::<Jobs<INDEXED>>(cluster.leader().await);
    let hasty = jobs.clone().activation_timeout(Duration::ZERO);
    let request = jobs.request_id();
    let take = Command::Take("a".into());
    assert!(matches!(hasty.execute_once(request, take.clone()).await, Err(Error::NotReady { .. })));
    assert!(matches!(hasty.index(BY_QUEUE).all().await, Err(Error::NotReady { .. })));

    cluster.publish(0).await.unwrap();
    assert_eq!(jobs.execute_once(request, take).await.unwrap(), Ok(Some(1)));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_resumes_a_stuck_build_and_drops_undeclared_indexes_by_itself() {
    let bare = only(Jobs::<BARE>);
    let mut cluster = Cluster::start(&[&bare]).await;
    execute(&cluster.client::<Jobs<BARE>>(0), insert([1, 2], &named("twin"))).await.unwrap();
    cluster.restart(0, &only(Jobs::<INDEXED>)).await.unwrap();
    let jobs = cluster.client::<Jobs<INDEXED>>(0);
    assert!(matches!(soon(jobs.wait_for_schema()).await, Err(Error::Stuck { .. })));
    assert!(matches!(jobs.index(BY_NAME).get("twin").await, Err(Error::Stuck { .. })));
    execute(&jobs, remove(1)).await.unwrap();
    soon(jobs.wait_for_schema()).await.unwrap();
    assert!(matches!(
        jobs.execute(insert([1], &named("twin"))).await,
        Err(Error::Duplicate { .. })
    ));

    let entries = "/quorate/machines/jobs/indexes/";
    assert_eq!(cluster.count(entries).await, 2);
    drop(jobs);
    cluster.restart(0, &bare).await.unwrap();
    eventually("the entries are gone", async || cluster.count(entries).await == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_are_not_ready_while_commands_run_on_every_member() {
    let cluster = Cluster::start_on(RunsOn::EveryMember, &[&only(Jobs::<INDEXED>)]).await;
    let jobs = cluster.client::<Jobs<INDEXED>>(0).activation_timeout(Duration::ZERO);
    eventually("the machine is active", async || jobs.version().await.unwrap() == 1).await;
    let error = jobs.execute(remove(1)).await.unwrap_err();
    assert!(error.to_string().contains("need cluster version 6"), "{error}");
    assert_eq!(cluster.count("/quorate/machines/jobs/tables/").await, 0);
}
