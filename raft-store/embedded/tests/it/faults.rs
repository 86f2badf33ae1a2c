//! The remote store while voters are cut off or replaced. All times are simulated.

use crate::world::{Cluster, LINEAGE, OWN, failover, simulate};
use futures::StreamExt;
use quorate_coordination::Session;
use quorate_embedded::CloseOnDrop;
use quorate_embedded::remote::Lineage;
use quorate_seams::spawn;
use quorate_store::{Certainty, Error, KeyRange, Op, RangeRequest, Store, Txn, WatchRequest};
use quorate_types::{ClusterId, LeaseId, MemberId};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

fn everything() -> WatchRequest {
    WatchRequest::new(KeyRange::all())
}

#[test]
fn a_write_whose_answer_is_lost_is_not_repeated() {
    simulate(1, async |cluster| {
        let (store, leader) = cluster.connect().await;
        cluster.cut(leader, OWN);
        assert_eq!(
            store.txn(Txn::put("key", "")).await.unwrap_err().certainty(),
            Certainty::Unknown
        );
        assert_eq!(store.range(RangeRequest::key("key")).await.unwrap().kvs[0].version, 1);
    });
}

#[test]
fn a_lease_survives_the_silence_of_any_voter() {
    simulate(2, async |cluster| {
        let (store, _) = cluster.connect().await;
        let session = async |seconds| {
            Session::start_with_clock(
                store.clone(),
                Duration::from_secs(seconds),
                cluster.seams.clock.clone(),
            )
            .await
            .unwrap()
        };
        let short = session(3).await;
        for voter in 1..=3 {
            cluster.cut(OWN, voter);
            cluster.sleep(5).await;
            cluster.heal();
        }
        assert!(!short.is_lost());
        let longer_than_an_election = session(10).await;
        cluster.isolate(store.status().leader.unwrap().0);
        cluster.sleep(15).await;
        assert!(!longer_than_an_election.is_lost());
    });
}

#[test]
fn an_instance_that_is_cut_off_knows_no_leader_and_says_why() {
    simulate(3, async |cluster| {
        let (store, _) = cluster.connect().await;
        let mut status = store.status_watch();
        assert_eq!(status.borrow().leading(), None);
        cluster.isolate(OWN);
        cluster.sleep(2).await;
        assert_eq!(status.borrow().leader, None);
        let error = store.txn(Txn::put("key", "")).await.unwrap_err();
        assert_eq!(error.certainty(), Certainty::DefinitelyNot);
        assert!(error.to_string().contains("2 has not answered"), "{error}");
        cluster.heal();
        status.wait_for(|status| status.leader.is_some()).await.unwrap();
    });
}

#[test]
fn a_read_at_a_lagging_voter_does_not_go_back_in_time() {
    simulate(4, async |cluster| {
        let (store, leader) = cluster.connect().await;
        let lagging = leader % 3 + 1;
        cluster.cut(leader, lagging);
        store.txn(Txn::put("key", "")).await.unwrap();
        cluster.cut(OWN, leader);
        cluster.cut(OWN, lagging % 3 + 1);
        let read = spawn(async move { store.range(RangeRequest::key("key").serializable()).await });
        cluster.sleep(3).await;
        cluster.heal();
        assert_eq!(read.join().await.unwrap().unwrap().kvs.len(), 1);
    });
}

#[test]
fn serializable_reads_work_at_a_lagging_voter_without_a_majority() {
    simulate(4, async |cluster| {
        let (store, leader) = cluster.connect().await;
        store.txn(Txn::put("key", "")).await.unwrap();
        cluster.sleep(1).await;
        let survivor = leader % 3 + 1;
        let third = survivor % 3 + 1;
        cluster.cut(survivor, leader);
        cluster.cut(survivor, third);
        store.txn(Txn::put("missed", "")).await.unwrap();
        cluster.cut(OWN, leader);
        cluster.cut(OWN, third);
        cluster.sleep(20).await;
        let read = RangeRequest::key("key").serializable();
        assert_eq!(store.range(read.clone()).await.unwrap().kvs.len(), 1);
        store.page(read.clone()).await.unwrap();
        store.txn(Txn::ops([Op::Range(read)])).await.unwrap();
        store.range(RangeRequest::key("key")).await.unwrap_err();
    });
}

#[test]
fn voters_are_found_through_any_instance_and_followed_when_they_change() {
    simulate(5, async |cluster| {
        let _seed = cluster.remote(8, LINEAGE, 1);
        let remote = cluster.remote(OWN, LINEAGE, 8);
        let store = failover(&remote, &cluster.seams);
        store.txn(Txn::put("key", "")).await.unwrap();
        cluster.start(4).await;
        cluster.member(1).add_learner(MemberId(4), "4").await.unwrap();
        cluster.sleep(3).await;
        cluster.member(1).promote(MemberId(4)).await.unwrap();
        cluster.sleep(1).await;
        assert_eq!(remote.voters(), ["1", "2", "3", "4"]);
        for host in [1, 2, 3, 8] {
            cluster.cut(OWN, host);
        }
        assert_eq!(store.range(RangeRequest::key("key")).await.unwrap().kvs.len(), 1);
    });
}

#[test]
fn another_cluster_or_lineage_is_refused() {
    simulate(6, async |cluster| {
        for lineage in [Lineage::new(ClusterId(8), 1), Lineage::new(LINEAGE.cluster, 2)] {
            let remote = cluster.remote(OWN, lineage, 1);
            cluster.sleep(1).await;
            let error = remote.txn(Txn::put("key", "")).await.unwrap_err();
            assert!(error.to_string().contains("another cluster or incarnation"), "{error}");
            assert_eq!(remote.other_lineage(), Some(("1".to_owned(), LINEAGE)));
            assert_eq!(remote.status(), Default::default());
        }
    });
}

#[test]
fn a_quiet_watch_resumes_after_a_compaction() {
    simulate(7, async |cluster| {
        let (store, leader) = cluster.connect().await;
        let watch = store.watch(WatchRequest::new(KeyRange::prefix("quiet"))).await.unwrap();
        let first = spawn(watch.into_future());
        for _ in 0..3 {
            store.txn(Txn::put("busy", "")).await.unwrap();
        }
        cluster.sleep(11).await;
        store.compact(store.status().revision).await.unwrap();
        cluster.cut(cluster.calls.take_watches()[0], OWN);
        cluster.member(leader).txn(Txn::put("quiet", "")).await.unwrap();
        assert_eq!(first.join().await.unwrap().0.unwrap().unwrap().events[0].kv.key, "quiet");
    });
}

#[test]
fn watches_end_when_the_history_is_replaced_or_the_handle_is_closed() {
    simulate(8, async |cluster| {
        let (store, _) = cluster.connect().await;
        let mut watch = store.watch(everything()).await.unwrap();
        let other = cluster.remote(OWN, LINEAGE, 1);
        store.set_remote(other.clone(), other);
        assert!(matches!(watch.next().await, Some(Err(Error::Compacted { .. }))));
        let mut watch = store.watch(everything()).await.unwrap();
        drop(CloseOnDrop(store));
        assert!(matches!(watch.next().await, Some(Err(Error::Fatal { .. }))));
        assert_eq!(watch.next().await, None);
    });
}

#[test]
fn traffic_at_rest_does_not_grow_with_keys_or_watches() {
    simulate(9, async |cluster| {
        let (store, _) = cluster.connect().await;
        let traffic = async || {
            cluster.sleep(11).await;
            cluster.messages.store(0, Ordering::Relaxed);
            cluster.sleep(11).await;
            cluster.messages.load(Ordering::Relaxed)
        };
        let empty = traffic().await;
        assert!(empty < 220, "three polls a second at each voter: {empty}");
        let mut watchers = Vec::new();
        for key in 0..50 {
            let request = WatchRequest::new(KeyRange::prefix(key.to_string()));
            watchers.push(spawn(store.watch(request).await.unwrap().count()));
            store.txn(Txn::put(key.to_string(), "")).await.unwrap();
        }
        assert!(traffic().await <= empty + 6);
    });
}

/// Writes under random partitions, and compares the answers with what a watch has seen.
async fn partitions(cluster: &Arc<Cluster>) {
    let (store, _) = cluster.connect().await;
    let mut watch = store.watch(everything()).await.unwrap();
    let watcher = spawn(async move {
        let mut seen = Vec::new();
        while seen.last().is_none_or(|value| value != "end") {
            for pair in watch.next().await.unwrap().unwrap().events.chunks(2) {
                assert_eq!(pair[0].kv.value, pair[1].kv.value, "a revision is whole");
                seen.push(pair[0].kv.value.clone());
                assert_eq!(pair[0].kv.version, i64::try_from(seen.len()).unwrap(), "no gap");
            }
        }
        seen
    });
    let write =
        |value: String| store.txn(Txn::ops(["a", "b"].map(|key| Op::put(key, value.clone()))));
    let mut outcomes = Vec::new();
    for number in 0..24 {
        let voter = cluster.seams.random.below(3) + 1;
        match cluster.seams.random.below(6) {
            0 => cluster.isolate(voter),
            1 => cluster.cut(voter, OWN),
            2 => cluster.cut(OWN, voter),
            _ => cluster.heal(),
        }
        outcomes.push(write(number.to_string()).await);
    }
    cluster.heal();
    cluster.sleep(10).await;
    write("end".to_owned()).await.unwrap();
    let seen = watcher.join().await.unwrap();
    for (number, outcome) in outcomes.iter().enumerate() {
        let value = number.to_string();
        let times = seen.iter().filter(|seen| **seen == value).count();
        match outcome.as_ref().map_err(Error::certainty) {
            Ok(_) => assert_eq!(times, 1),
            Err(Certainty::DefinitelyNot) => assert_eq!(times, 0),
            Err(Certainty::Unknown) => assert!(times <= 1),
        }
    }
}

#[test]
fn outcomes_and_watches_agree_under_partitions_and_a_seed_replays() {
    let hashes: Vec<_> = (0..3).map(|seed| simulate(seed, partitions)).collect();
    assert_eq!(simulate(0, partitions), hashes[0]);
}

#[test]
fn a_short_extension_ends_a_lease_soon_after_its_ttl_from_the_election() {
    simulate(6, async |cluster| {
        let (store, leader) = cluster.connect().await;
        (1..=3).for_each(|id| cluster.member(id).shorten_lease_extension());
        let ttl = Duration::from_secs(10);
        store.lease_grant(LeaseId::NONE, ttl).await.unwrap();
        cluster.isolate(leader);
        let survivor = cluster.member(leader % 3 + 1);
        let mut status = survivor.status_watch();
        status.wait_for(|status| status.leader.is_some_and(|id| id.0 != leader)).await.unwrap();
        let election = quorate_member::Timing::default().election_min;
        cluster.seams.clock.sleep(ttl + election / 10).await;
        assert_eq!(survivor.leases().await.unwrap().len(), 1);
        cluster.seams.clock.sleep(election / 4).await;
        assert_eq!(survivor.leases().await.unwrap(), []);
    });
}
