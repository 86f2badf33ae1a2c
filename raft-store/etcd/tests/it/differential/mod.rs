//! Sends the same random operations to quorate-etcd and to a stock etcd: all response fields must
//! be equal, except those that identify the server.
//!
//! `OPS` sets the number of operations and `SEED` the seed. By default a few thousand are run,
//! limited to a few seconds.

mod ask;
mod draw;
mod gateway;
mod guarantees;
mod mask;
mod replay;

use crate::auth::client::Client;
use crate::support::{TestServer, channel};
use ask::ask;
use draw::{Draw, Operation};
use quorate_seams::Seams;
use quorate_test_support::etcd::Etcd;
use std::collections::VecDeque;
use std::time::Duration;

/// Number of operations between comparisons of hashes and watches.
const INTERVAL: u64 = 250;
/// Number of operations between progress messages of a long run.
const PROGRESS_INTERVAL: u64 = 10_000;
/// Number of operations in an ordinary run, which is also limited in time.
const OPS: u64 = 3_000;
const LIMIT: Duration = Duration::from_secs(15);
/// Number of recent operations that are printed when responses differ.
const RECENT_OPERATIONS: usize = 20;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_match_upstream_etcd() {
    let Some(etcd) = Etcd::start(&[]).await else { return };
    let own = TestServer::start().await;
    println!("ours is at {}, theirs at {}", own.addr, etcd.addr);
    let asked = number("OPS");
    let seed = number("SEED").unwrap_or(1);
    let clock = Seams::system().clock;
    let end = clock.now() + LIMIT;
    let (ours, theirs) = (own.client(), Client::new(channel(etcd.addr).await));
    let mut draw = Draw::new(seed);
    let mut recent: VecDeque<Operation> = VecDeque::new();
    let mut guarantees = guarantees::Guarantees::new(own.addr, etcd.addr).await;
    let mut done = 0;
    while done < asked.unwrap_or(OPS) && (asked.is_some() || clock.now() < end) {
        let operation = draw.operation();
        if recent.len() == RECENT_OPERATIONS {
            recent.pop_front();
        }
        recent.push_back(operation.clone());
        let (own_answer, etcd_answer) =
            tokio::join!(ask(&ours, operation.clone()), ask(&theirs, operation));
        assert!(
            own_answer.text == etcd_answer.text,
            "seed {seed}, operation {done}: after {recent:#?}\nours:   {}\ntheirs: {}",
            own_answer.text,
            etcd_answer.text
        );
        draw.learn(own_answer.revision);
        guarantees.step(&mut draw).await;
        done += 1;
        if done % PROGRESS_INTERVAL == 0 {
            println!("{done} operations, {} watches", draw.watched);
        }
        if done % INTERVAL == 0 {
            same_hash(&ours, &theirs, seed, done).await;
            guarantees.settle(own.member.core().revision().0, &draw).await;
            replay::same_events(&own, &etcd, &mut draw, seed, done).await;
        }
    }
    same_hash(&ours, &theirs, seed, done).await;
    println!(
        "{done} operations of seed {seed} were answered alike, {} watches told alike",
        draw.watched
    );
    own.stop().await;
}

async fn same_hash(ours: &Client, theirs: &Client, seed: u64, done: u64) {
    let (ours, theirs) = tokio::join!(ours.hash(0), theirs.hash(0));
    assert_eq!(ours, theirs, "hash, compaction and revision: seed {seed}, {done} operations");
}
