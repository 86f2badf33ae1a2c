//! How often the work for a call, a query or an update is done.

use crate::loopback::{Loopback, leader, wait_for_roles};
use crate::notes::{NOTES, client, write};
use futures::future::try_join_all;
use quorate_runtime::{Instance, Method};
use quorate_test_support::eventually;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

static PASSES: AtomicUsize = AtomicUsize::new(0);

/// A text that counts how often it is encoded or decoded.
struct Counted(String);

impl Serialize for Counted {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        PASSES.fetch_add(1, Relaxed);
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Counted {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        PASSES.fetch_add(1, Relaxed);
        String::deserialize(deserializer).map(Self)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_and_its_answer_are_each_encoded_once_and_decoded_once() {
    const ECHO: Method<(u32, Counted), Counted> = Method::new("echo");
    let loopback = Loopback::new(1);
    let callee = loopback.builder(0).name("callee").start().await.unwrap();
    let caller = loopback.builder(1).may_vote(false).start().await.unwrap();
    let _handling = callee.handle(ECHO, async |(_, text)| Ok(text)).await.unwrap();
    for number in 0..200 {
        PASSES.store(0, Relaxed);
        let echo = caller.to("callee").call(ECHO, (number, Counted(number.to_string()))).await;
        assert_eq!(echo.unwrap().0, number.to_string());
    }
    assert_eq!(PASSES.load(Relaxed), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_updates_of_one_key_on_one_instance_do_not_race() {
    let loopback = Loopback::new(1);
    let instance = loopback.builder(0).start().await.unwrap();
    let attempts = AtomicUsize::new(0);
    let increment = async |_| {
        let change = |count: Option<usize>| {
            attempts.fetch_add(1, Relaxed);
            Some(count.unwrap_or(0) + 1)
        };
        instance.map("/counts/").update("visits", change).await
    };
    let counts = try_join_all((0..50).map(increment)).await.unwrap();
    assert_eq!(counts.into_iter().max(), Some(Some(50)));
    // A race takes 1,275. If a busy machine stands still, the queue is given up once or twice.
    assert!(attempts.load(Relaxed) < 60, "{attempts:?}");
}

/// The bytes that an instance has sent to the other members.
fn sent_bytes(instance: &Instance) -> u64 {
    let member = instance.maintenance().any().unwrap();
    let peers = member.durable().unwrap().core().consensus().peers();
    peers.iter().filter_map(|peer| peer.traffic).map(|traffic| traffic.sent_bytes).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_setting_spares_the_queries_of_an_instance_their_confirmations() {
    let loopback = Loopback::new(3);
    let start = |number| loopback.builder(number).queries_under_leader_lease(true).start();
    let all = try_join_all((0..3).map(start)).await.unwrap();
    wait_for_roles(&all, 3, 0).await;
    write(&all[0], 1, "text").await;
    eventually("queries that send less than a byte each", async || {
        let leader = &all[leader(&all).await];
        let before = sent_bytes(leader);
        for _ in 0..100 {
            assert_eq!(client(leader).table(NOTES).get(&1).await.unwrap().unwrap(), "text");
        }
        sent_bytes(leader) - before < 100
    })
    .await;
}
