//! Instances in memory, in paused time.

use crate::notes::{
    Command, NOTES, Notes, answer_questions, client, serve, wait_for_grants, wait_for_text, write,
};
use quorate_runtime::{Error, Instance, InstanceBuilder};
use std::time::Duration;

fn builder(name: &str) -> InstanceBuilder {
    Instance::in_memory().name(name).machine(Notes)
}

async fn pair() -> (Instance, Instance) {
    let a = builder("a").start().await.unwrap();
    let b = builder("b").zone("east").beside(&a).start().await.unwrap();
    (a, b)
}

#[tokio::test(start_paused = true)]
async fn a_guarded_task_finishes_before_the_shutdown_but_cannot_prevent_it() {
    let instance = builder("a").start().await.unwrap();
    let stop = instance.stop_guard();
    let _never_dropped = stop.clone();
    let worker = async {
        stop.requested().await;
        instance.clock().sleep(Duration::from_secs(10)).await;
        write(&instance, 0, "finished").await;
        drop(stop);
    };
    let (stopped, ()) = tokio::join!(instance.run_until(async { Ok::<_, Error>(()) }), worker);
    stopped.unwrap();

    let killed = builder("b").start().await.unwrap();
    killed.kill().await;
    killed.stop_guard().requested().await;
}

#[tokio::test(start_paused = true)]
async fn a_callers_mistake_is_told_from_other_errors() {
    let instance = builder("a").start().await.unwrap();
    let too_large = instance.map("/texts/").insert("a", &"a".repeat(2 << 20)).await.unwrap_err();
    assert!(Error::from(too_large).is_invalid_input());
    let no_rows = client(&instance).table(NOTES).all().limit(0).await.map(drop).unwrap_err();
    assert!(Error::from(no_rows).is_invalid_input());
    assert!(!Error::Stopped.is_invalid_input());
}

#[tokio::test(start_paused = true)]
async fn only_the_leader_reconciles_and_another_instance_takes_over() {
    let (a, b) = pair().await;
    let _tasks = [&b, &a].map(answer_questions);
    assert!(a.is_leader() && !b.is_leader());
    write(&b, 1, "who?").await;
    wait_for_text(&b, 1, "a").await;

    a.kill().await;
    assert!(b.is_leader() && !a.is_leader());
    write(&b, 2, "who?").await;
    wait_for_text(&b, 2, "b").await;
}

#[tokio::test(start_paused = true)]
async fn rows_are_spread_drained_and_failed_over() {
    let (a, b) = pair().await;
    let zones: Vec<_> = b.instances().await.unwrap().into_iter().map(|info| info.zone).collect();
    assert_eq!(zones, [None, Some("east".to_owned())]);
    let (on_a, _serving) = serve(&a).await;
    let (on_b, _serving) = serve(&b).await;
    for id in 0..4 {
        write(&a, id, "text").await;
    }
    wait_for_grants(&on_b, 2).await;
    b.drain().await.unwrap();
    wait_for_grants(&on_a, 4).await;
    let former = on_a.grant(&0).unwrap();
    b.undrain().await.unwrap();
    wait_for_grants(&on_b, 2).await;

    drop(a);
    wait_for_grants(&on_b, 4).await;
    let current = on_b.grant(&0).unwrap();
    assert!(current.epoch() > former.epoch());
    client(&b).fenced(&former).execute(Command::Remove(0)).await.unwrap_err();
    client(&b).fenced(&current).execute(Command::Remove(0)).await.unwrap().unwrap();
    wait_for_grants(&on_b, 3).await;
    assert!(matches!(b.leave().await, Err(Error::Placement(_))));
}

#[tokio::test(start_paused = true)]
async fn a_timer_outlives_its_instance_and_follows_paused_time() {
    let minute = Duration::from_secs(60);
    let first = builder("a").start().await.unwrap();
    write(&first, 1, "text").await;
    client(&first).execute(Command::RemoveAfter(1, 10 * minute)).await.unwrap().unwrap();
    first.shutdown().await.unwrap();

    let second = builder("a").beside(&first).start().await.unwrap();
    let table = client(&second).table(NOTES);
    second.clock().sleep(9 * minute).await;
    assert!(table.get(&1).await.unwrap().is_some());
    second.clock().sleep(2 * minute).await;
    assert_eq!(table.get(&1).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_stops_all_clones_and_can_be_repeated() {
    let instance = builder("a").start().await.unwrap();
    let clone = instance.clone();
    let (failure, stopped) = tokio::join!(clone.failed(), instance.shutdown());
    stopped.unwrap();
    assert!(matches!(failure, Error::Stopped));
    assert!(matches!(clone.drain().await, Err(Error::Stopped)));
    let error = Error::from(clone.map::<u8>("/a/").insert("b", &1).await.unwrap_err());
    assert!(error.to_string().contains("has been shut down"), "{error}");
    clone.shutdown().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn work_that_fails_ends_the_instance_with_its_error() {
    let (a, b) = pair().await;
    let (on_a, _serving) = serve(&a).await;
    write(&a, 0, "text").await;
    wait_for_grants(&on_a, 1).await;
    let (on_b, _serving) = serve(&b).await;
    let error = a.run_until(async { Err("no port") }).await.unwrap_err();
    assert_eq!(error.to_string(), "no port");
    assert!(matches!(a.failed().await, Error::Stopped));
    wait_for_grants(&on_b, 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_lock_is_released_when_its_instance_crashes() {
    let (a, b) = pair().await;
    let holder = a.session(Duration::from_secs(5)).await.unwrap();
    let waiter = b.session(Duration::from_secs(5)).await.unwrap();
    let _held = holder.lock("/lock").await.unwrap();
    a.kill().await;
    let _taken = waiter.lock("/lock").await.unwrap();
    assert!(holder.is_lost());
}
