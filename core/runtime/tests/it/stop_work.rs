//! What an orderly stop does with the application's sessions, servers and commands.

use crate::notes::{Command, NOTES, Notes, client, stop, write};
use futures::FutureExt;
use quorate_runtime::seams::{spawn, timeout};
use quorate_runtime::store::Certainty;
use quorate_runtime::{Error, Instance};
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

const TTL: Duration = Duration::from_secs(600);

async fn pair() -> (Instance, Instance) {
    let first = Instance::in_memory().machine(Notes).start().await.unwrap();
    let second = Instance::in_memory().machine(Notes).beside(&first).start().await.unwrap();
    (first, second)
}

#[tokio::test(start_paused = true)]
async fn a_lock_is_free_after_a_stop_even_if_its_holder_keeps_it() {
    let (staying, stopping) = pair().await;
    let session = stopping.session(TTL).await.unwrap();
    let _kept = session.lock("/kept").await.unwrap();
    // The release of this one is still under way when the stop begins.
    drop(stopping.session(TTL).await.unwrap().lock("/dropped").await.unwrap());
    stop(&stopping).await;
    assert!(session.is_lost());
    let next = staying.session(TTL).await.unwrap();
    for name in ["/kept", "/dropped"] {
        assert!(next.try_lock(name).await.unwrap().is_some(), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_holder_of_a_lock_is_told_before_the_next_one_gets_it() {
    let (staying, stopping) = pair().await;
    let lock = stopping.session(TTL).await.unwrap().lock("/lock").await.unwrap();
    let has_finished = Arc::new(AtomicBool::new(false));
    let _holder = spawn({
        let has_finished = Arc::clone(&has_finished);
        let clock = stopping.clock();
        async move {
            lock.lost().await;
            clock.sleep(Duration::from_millis(500)).await;
            has_finished.store(true, SeqCst);
            drop(lock);
        }
    });
    let next = staying.session(TTL).await.unwrap();
    let taken = next.lock("/lock").map(|lock| lock.is_ok() && has_finished.load(SeqCst));
    let clock = staying.clock();
    let (taken, stopped) = tokio::join!(timeout(&*clock, TTL / 2, taken), stopping.shutdown());
    stopped.unwrap();
    assert_eq!(taken, Some(true));
}

#[tokio::test(start_paused = true)]
async fn a_crash_frees_no_lock() {
    let (staying, crashing) = pair().await;
    let _lock = crashing.session(TTL).await.unwrap().lock("/lock").await.unwrap();
    crashing.kill().await;
    staying.clock().sleep(TTL / 2).await;
    assert!(staying.session(TTL).await.unwrap().try_lock("/lock").await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn after_a_stop_requests_are_refused_at_once_as_not_applied() {
    let (_staying, stopped) = pair().await;
    let notes = client(&stopped);
    stop(&stopped).await;
    let before = stopped.clock().now();
    let errors = [
        notes.execute(Command::Remove(0)).await.unwrap_err(),
        notes.execute_once(notes.request_id(), Command::Remove(0)).await.unwrap_err(),
    ];
    for error in errors {
        assert!(error.is_transient(), "{error}");
        assert_eq!(error.certainty(), Certainty::DefinitelyNot, "{error}");
    }
    assert!(stopped.map("/map/").insert("key", &1).await.unwrap_err().is_transient());
    assert_eq!((stopped.clock().now() - before).as_secs(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_task_with_a_guard_can_write_after_the_shutdown_signal() {
    let (staying, stopping) = pair().await;
    let _server = spawn({
        let guard = stopping.stop_guard();
        let instance = stopping.clone();
        async move {
            instance.shutdown_signal().await;
            instance.clock().sleep(Duration::from_secs(15)).await;
            write(&instance, 0, "last").await;
            drop(guard);
        }
    });
    stop(&stopping).await;
    assert_eq!(client(&staying).table(NOTES).get(&0).await.unwrap().unwrap(), "last");
}

#[tokio::test(start_paused = true)]
async fn the_drain_timeout_limits_the_wait_for_a_guard() {
    let limit = Duration::from_secs(4);
    let instance = Instance::in_memory().drain_timeout(limit).start().await.unwrap();
    let _guard = instance.stop_guard();
    let before = instance.clock().now();
    stop(&instance).await;
    assert_eq!((instance.clock().now() - before).as_secs(), limit.as_secs());
}

#[tokio::test(start_paused = true)]
async fn run_returns_the_error_of_its_work_after_an_orderly_stop() {
    let (staying, _) = pair().await;
    let builder = Instance::in_memory().name("failing").machine(Notes).beside(&staying);
    let error = builder.run(async |_| Err(Error::other("no port"))).await.unwrap_err();
    assert_eq!(error.to_string(), "no port");
    staying.clock().sleep(Duration::from_secs(1)).await;
    assert!(staying.instances().await.unwrap().iter().all(|it| it.name != "failing"));
}

#[tokio::test(start_paused = true)]
async fn work_that_shuts_its_instance_down_is_not_cut_short() {
    let (staying, stopping) = pair().await;
    let _lock = stopping.session(TTL).await.unwrap().lock("/lock").await.unwrap();
    let work = async {
        stopping.shutdown().await?;
        pending::<Result<(), Error>>().await
    };
    stopping.run_until(work).await.unwrap();
    assert!(staying.session(TTL).await.unwrap().try_lock("/lock").await.unwrap().is_some());
}
