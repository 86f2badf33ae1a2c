//! Instances whose application keeps all threads of its runtime busy.

use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{serve, wait_for_grants, write};
use crate::status::services::get;
use futures::future::join_all;
use quorate_runtime::Method;
use quorate_test_support::busy_runtime::BusyRuntime;
use quorate_test_support::{eventually, soon};
use std::time::Duration;

const LEASE: Duration = Duration::from_secs(4);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_voter_keeps_its_lead_its_items_and_its_locks_and_serves_the_others() {
    let loopback = Loopback::new(1);
    let application = BusyRuntime::start();
    let builder = loopback.builder(0).voters(1).lease(LEASE).serve_probes(loopback.address(9));
    let (voter, notes, _serving, session) = application
        .run(async {
            let voter = builder.start().await.unwrap();
            write(&voter, 0, "owned").await;
            let (notes, serving) = serve(&voter).await;
            wait_for_grants(&notes, 1).await;
            let session = voter.session(LEASE).await.unwrap();
            (voter, notes, serving, session)
        })
        .await;
    let worker = loopback.builder(1).may_vote(false).start().await.unwrap();
    let grant = notes.grant(&0).unwrap();
    let term = voter.store().status().term;

    let _busy = application.block().await;
    // A lease that nobody renews shows that the instance's own would have ended by now.
    let store = worker.store();
    let witness = soon(store.lease_grant(Default::default(), 2 * LEASE)).await.unwrap().id;
    eventually("the end of a lease", async || {
        write(&worker, 1, "meanwhile").await;
        !store.leases().await.unwrap().contains(&witness)
    })
    .await;
    assert!(grant.is_valid() && !session.is_lost());
    assert_eq!(voter.store().status().term, term);
    assert!(get(loopback.address(9), "/livez").await.contains("200"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_application_that_stalls_for_long_gives_up_its_lead_and_its_items_until_it_runs_again() {
    let loopback = Loopback::new(3);
    let applications = [(); 3].map(|()| BusyRuntime::start());
    let probes = |number| loopback.address(number + 5);
    let start = |number: usize| {
        let builder = loopback.builder(number).lease(LEASE).serve_probes(probes(number));
        applications[number].run(async { builder.start().await.unwrap() })
    };
    let all = join_all((0..3).map(start)).await;
    wait_for_roles(&all, 3, 0).await;
    let stalled = leader(&all).await;
    let other = (stalled + 1) % 3;
    write(&all[stalled], 0, "owned").await;
    let (notes, _serving) = applications[stalled].run(serve(&all[stalled])).await;
    wait_for_grants(&notes, 1).await;

    let busy = applications[stalled].block().await;
    let (other_notes, other_serving) = serve(&all[other]).await;
    wait_for_grants(&other_notes, 1).await;
    eventually("another leader", async || leader(&all).await != stalled).await;
    let answer = get(probes(stalled), "/livez").await;
    assert!(answer.contains("503") && answer.contains("runs no task"), "{answer}");
    let problems = all[other].status().await.problems;
    assert!(problems.iter().any(|it| it.what.contains("runs no task")), "{problems:?}");
    assert!(all[stalled].is_voter());

    drop((busy, other_serving));
    wait_for_grants(&notes, 1).await;
    assert!(get(probes(stalled), "/livez").await.contains("200"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handlers_run_on_the_runtime_of_the_application() {
    const RUNTIME: Method<(), String> = Method::new("runtime");
    let id = || tokio::runtime::Handle::current().id().to_string();
    let loopback = Loopback::new(1);
    let callee = loopback.builder(0).name("callee").start().await.unwrap();
    let caller = loopback.builder(1).may_vote(false).start().await.unwrap();
    let _handling = callee.handle(RUNTIME, move |()| async move { Ok(id()) }).await.unwrap();
    assert_eq!(caller.to("callee").call(RUNTIME, ()).await.unwrap(), id());
}
