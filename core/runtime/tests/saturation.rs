//! Calls that saturate four instances. The test needs the machine to itself, so it is a program of its own: `cargo test` runs
//! one program at a time.

#![cfg(feature = "raft")]
#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use futures::future::{join_all, try_join_all};
use quorate_runtime::seams::{TaskSet, unused_loopback};
use quorate_runtime::{Instance, Method, Owned, Placement, Policy, Secret, Serving};
use quorate_test_support::eventually;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// Computes for the given time. The text only makes the request larger.
const WORK: Method<(Duration, String), ()> = Method::new("work");

#[allow(clippy::disallowed_methods, reason = "it stands for a handler that computes")]
async fn serve(instance: &Instance) -> (Placement<u32, ()>, Serving) {
    let shards = instance.placement("shards", Policy::new()).await.unwrap();
    let handlers = shards.handlers().on(WORK, async |_: Owned<()>, (time, _)| {
        std::thread::sleep(time);
        Ok(())
    });
    let serving = shards.serve(move |assignment| {
        let handlers = handlers.clone();
        async move {
            handlers.attach(&assignment.acquire().await, ());
            Ok(())
        }
    });
    (shards, serving)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_saturate_the_port_cause_no_election_and_no_lost_grant() {
    let dir = tempfile::tempdir().unwrap();
    let addresses = Vec::from_iter(unused_loopback(4).unwrap().iter().map(ToString::to_string));
    let secret = Secret::generate();
    let start = |number: usize| {
        Instance::builder(dir.path().join(number.to_string()))
            .address(&addresses[number])
            .seeds(&addresses[..3])
            .secret(secret.clone())
            .may_vote(number < 3)
            .start()
    };
    let all = try_join_all((0..4).map(start)).await.unwrap();
    eventually("three voters", async || all[..3].iter().all(Instance::is_voter)).await;
    let served = join_all(all.iter().map(serve)).await;
    served[0].0.insert_all((0..4).map(|shard| (shard, ()))).await.unwrap();
    let owned =
        |shards: &Placement<u32, ()>| Vec::from_iter((0..4).filter_map(|it| shards.grant(&it)));
    eventually("one shard each", async || {
        served.iter().all(|(shards, _)| owned(shards).len() == 1)
    })
    .await;
    let grants: Vec<_> = served.iter().flat_map(|(shards, _)| owned(shards)).collect();
    let term = all[0].store().status().term;

    // The callers queue six seconds of work for each of the two threads, which is several election timeouts.
    let answered = Arc::new(AtomicUsize::new(0));
    let callers = TaskSet::new();
    for number in 0..6000_usize {
        // A quarter of them call their own instance.
        let callee = served[number % 4].0.to(&u32::try_from(number / 4 % 4).unwrap());
        let answered = answered.clone();
        let request =
            (Duration::from_millis(2), "x".repeat(if number % 500 == 0 { 1 << 18 } else { 100 }));
        callers.spawn(async move {
            while callee.clone().timeout(Duration::MAX).call(WORK, request.clone()).await.is_ok() {
                answered.fetch_add(1, Relaxed);
            }
        });
    }
    eventually("answers", async || answered.load(Relaxed) > 6000).await;
    callers.stop().await;
    assert!(grants.iter().all(quorate_runtime::Grant::is_valid));
    assert!(all.iter().all(|instance| instance.store().status().term == term));
}
