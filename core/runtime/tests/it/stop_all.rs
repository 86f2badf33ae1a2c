//! All instances of a cluster stop together.

use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{Command, client, stop, wait_for_text, write};
use crate::relay::Network;
use futures::future::{join, join_all, try_join_all};
use quorate_runtime::seams::spawn;
use quorate_runtime::{Instance, Policy, Serving};
use quorate_test_support::{eventually, soon};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

/// Owns a singleton, and takes three seconds of the grace period to write its checkpoint.
async fn own_singleton(instance: &Instance) -> Serving {
    let singleton = instance.placement::<u32, ()>("singleton", Policy::new()).await.unwrap();
    let notes = client(instance);
    let clock = instance.clock();
    let serving = singleton.serve(move |assignment| {
        let notes = notes.clone();
        let clock = clock.clone();
        async move {
            let grant = assignment.acquire().await;
            grant.revoked().await;
            clock.sleep(Duration::from_secs(3)).await;
            notes.fenced(&grant).execute(Command::Write(0, "checkpoint".into())).await??;
            Ok(())
        }
    });
    singleton.insert(&0, &()).await.unwrap();
    eventually("the grant", async || singleton.grant(&0)).await;
    serving
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voters_stay_for_the_last_write_of_another_voter() {
    let loopback = Loopback::new(3);
    let all = loopback.start(0..3).await;
    let _serving = own_singleton(&all[(leader(&all).await + 1) % 3]).await;
    join_all(all.iter().map(stop)).await;
    wait_for_text(&loopback.start(0..3).await[0], 0, "checkpoint").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voters_stay_for_the_last_write_of_an_instance_without_data() {
    let loopback = Loopback::new(3);
    let all = loopback.start(0..5).await;
    let owner = loopback.builder(5).may_vote(false).start().await.unwrap();
    let _serving = own_singleton(&owner).await;
    wait_for_roles(&all, 3, 2).await;
    join(join_all(all.iter().map(stop)), stop(&owner)).await;
    wait_for_text(&loopback.start(0..5).await[0], 0, "checkpoint").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_was_stopped_one_by_one_starts_again() {
    let loopback = Loopback::new(3);
    let all = loopback.start(0..5).await;
    write(&all[0], 0, "text").await;
    wait_for_roles(&all, 3, 2).await;
    for instance in &all {
        soon(stop(instance)).await;
    }
    let all =
        soon(try_join_all((0..5).rev().map(|it| loopback.builder(it).start()))).await.unwrap();
    wait_for_text(&all[0], 0, "text").await;
    wait_for_roles(&all, 3, 2).await;
}

/// Cuts the network when the leader's shutdown has added so many entries to the log.
async fn shut_down_until_cut(entries: u64) {
    let loopback = Loopback::new(3);
    let network = Arc::new(Network::default());
    let relay = |number| network.relay(loopback.address(number), loopback.address(number + 3));
    let _relays = join_all((0..3).map(relay)).await;
    let start = |number| loopback.builder(number).listen(loopback.address(number + 3)).start();
    let all = try_join_all((0..3).map(start)).await.unwrap();
    let leader = all[leader(&all).await].clone();
    let member = leader.maintenance().any().unwrap().durable().unwrap().clone();
    let last_index = || member.log_position().0.0;
    let before = last_index();
    network.is_slow.store(true, SeqCst);
    let stopping = spawn(async move { leader.shutdown().await });
    eventually("the entries", async || stopping.is_finished() || last_index() >= before + entries)
        .await;
    network.is_cut.store(true, SeqCst);
    soon(stopping.join()).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shutdown_ends_at_whichever_step_it_loses_its_majority() {
    join_all((0..5).map(shut_down_until_cut)).await;
}
