//! What it takes to confirm a read, or a command that writes nothing. All times are simulated.

use crate::counter::{ADD, READ, execute};
use crate::world::{Cluster, simulate};
use futures::future::join_all;
use quorate_seams::{spawn, timeout};
use quorate_store::{Certainty, RangeRequest, Store};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

/// Lets the cluster settle, and returns the id of its leader.
async fn leader(cluster: &Cluster) -> u64 {
    cluster.sleep(1).await;
    cluster.member(1).status().leader.unwrap().0
}

#[test]
fn a_lone_read_asks_one_follower() {
    simulate(1, async |cluster| {
        let leader = cluster.member(leader(cluster).await);
        cluster.heartbeats.store(0, Relaxed);
        for _ in 0..100 {
            leader.range(RangeRequest::key("key")).await.unwrap();
        }
        let heartbeats = cluster.heartbeats.load(Relaxed);
        assert!((100..120).contains(&heartbeats), "{heartbeats}");
    });
}

#[test]
fn a_silent_follower_delays_one_read_by_a_few_round_trips() {
    simulate(2, async |cluster| {
        let id = leader(cluster).await;
        let leader = cluster.member(id);
        let clock = &cluster.seams.clock;
        let mut delayed = Vec::new();
        for silent in (1..=3).filter(|follower| *follower != id) {
            cluster.cut(silent, id);
            for _ in 0..20 {
                let began = clock.now();
                leader.range(RangeRequest::key("key")).await.unwrap();
                let took = clock.now() - began;
                delayed.extend((took > Duration::from_millis(4)).then_some(took));
            }
            cluster.heal();
            cluster.sleep(2).await;
        }
        assert!((1..=2).contains(&delayed.len()), "{delayed:?}");
        assert!(delayed.iter().all(|took| *took < Duration::from_millis(12)), "{delayed:?}");
    });
}

#[test]
fn a_command_that_writes_nothing_has_no_log_entry() {
    simulate(3, async |cluster| {
        let leader = cluster.member(leader(cluster).await);
        let written = execute(&leader, ADD).await.unwrap();
        let applied = leader.consensus().applied();
        let before = *applied.borrow();
        for id in (1..=3).cycle().take(30) {
            assert_eq!(execute(&cluster.member(id), READ).await, Ok(written));
        }
        assert_eq!(*applied.borrow(), before);
    });
}

#[test]
fn a_leader_without_a_majority_answers_no_such_command() {
    simulate(4, async |cluster| {
        let id = leader(cluster).await;
        cluster.isolate(id);
        let error = execute(&cluster.member(id), READ).await.unwrap_err();
        assert_eq!(cluster.counter.runs.load(Relaxed), 1, "it has run, but was not confirmed");
        assert!(error.is_transient(), "{error}");
    });
}

#[test]
fn such_a_command_awaits_the_write_that_it_has_read() {
    simulate(5, async |cluster| {
        let leader = cluster.member(leader(cluster).await);
        let clock = &*cluster.seams.clock;
        let start = |command| {
            let leader = leader.clone();
            spawn(async move { execute(&leader, command).await })
        };
        cluster.without_entries.send_replace([1, 2, 3].into());
        let write = start(ADD);
        clock.sleep(Duration::from_millis(10)).await;
        let read = start(READ);
        clock.sleep(Duration::from_millis(100)).await;
        timeout(clock, Duration::from_millis(10), leader.consensus().read_barrier())
            .await
            .expect("the leadership can be confirmed")
            .unwrap();
        assert!(!read.is_finished());
        cluster.without_entries.send_replace([].into());
        assert_eq!(read.join().await.unwrap().unwrap(), write.join().await.unwrap().unwrap());
    });
}

/// Four callers write and four read, at all members. Each answer has to be at least as new as all
/// that were given before its command began. Returns the highest one.
async fn mixed_load(cluster: &Arc<Cluster>, rounds: usize) -> i64 {
    let newest = Arc::new(AtomicI64::new(0));
    let offset = cluster.member(1).status().revision.0;
    let callers = (0..8).map(|caller| {
        let member = cluster.member(caller % 3 + 1);
        let newest = Arc::clone(&newest);
        let seams = cluster.seams.clone();
        let command = if caller % 2 == 0 { ADD } else { READ };
        let calls = async move {
            for _ in 0..rounds {
                seams.clock.sleep(Duration::from_micros(seams.random.below(3000))).await;
                let known = newest.load(Relaxed);
                match execute(&member, command).await {
                    Ok((value, revision)) => {
                        assert!(value >= known + i64::from(command == ADD), "{value} < {known}");
                        assert_eq!(revision.0, offset + value, "the revision that it has seen");
                        newest.fetch_max(value, Relaxed);
                    }
                    Err(error) => {
                        assert!(error.is_transient() || error.certainty() == Certainty::Unknown);
                    }
                }
            }
        };
        spawn(calls).join()
    });
    join_all(callers).await;
    newest.load(Relaxed)
}

#[test]
fn writes_do_not_make_such_commands_run_again() {
    simulate(6, async |cluster| {
        leader(cluster).await;
        assert_eq!(mixed_load(cluster, 50).await, 4 * 50);
        assert_eq!(cluster.counter.runs.load(Relaxed), 8 * 50);
    });
}

async fn partitions(cluster: &Arc<Cluster>) {
    leader(cluster).await;
    let faulty = Arc::clone(cluster);
    let _faults = spawn(async move {
        let seams = &faulty.seams;
        for _ in 0..6 {
            seams.clock.sleep(Duration::from_millis(seams.random.below(60))).await;
            let leader = faulty.member(1).status().leader.map_or(1, |id| id.0);
            faulty.isolate(leader);
            faulty.sleep(seams.random.below(6)).await;
            faulty.heal();
        }
    });
    assert!(mixed_load(cluster, 40).await > 0);
}

#[test]
fn such_commands_are_linearizable_under_partitions_and_a_seed_replays() {
    let hashes: Vec<_> = (0..6).map(|seed| simulate(seed, partitions)).collect();
    assert_eq!(simulate(0, partitions), hashes[0]);
}
