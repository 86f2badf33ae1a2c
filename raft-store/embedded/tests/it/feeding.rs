//! Which voters serve the watches of other instances. All times are simulated.

use crate::world::{LINEAGE, OWN, simulate};
use futures::StreamExt;
use futures::future::join_all;
use quorate_seams::timeout;
use quorate_store::{KeyRange, Store, Txn, WatchRequest};
use std::collections::BTreeSet;
use std::time::Duration;

fn everything() -> WatchRequest {
    WatchRequest::new(KeyRange::all())
}

#[test]
fn the_followers_share_the_watches_of_instances() {
    simulate(1, async |cluster| {
        let (store, leader) = cluster.connect().await;
        let instances: Vec<_> = (0..16).map(|_| cluster.remote(OWN, LINEAGE, 1)).collect();
        cluster.sleep(1).await;
        let mut watches = Vec::new();
        for instance in &instances {
            watches.push(instance.watch(everything()).await.unwrap());
        }
        let followers: BTreeSet<_> = (1..=3).filter(|id| *id != leader).collect();
        assert_eq!(BTreeSet::from_iter(cluster.calls.take_watches()), followers);
        let written = store.txn(Txn::put("key", "")).await.unwrap().revision;
        let delivered = join_all(watches.iter_mut().map(async |watch| {
            assert_eq!(watch.next().await.unwrap().unwrap().revision, written);
        }));
        let limit = Duration::from_millis(10);
        timeout(&*cluster.seams.clock, limit, delivered).await.expect("it waits for no heartbeat");
    });
}

#[test]
fn a_watch_leaves_a_follower_that_answers_but_gets_no_entries() {
    simulate(2, async |cluster| {
        let (store, leader) = cluster.connect().await;
        let mut watch = store.watch(everything()).await.unwrap();
        let feeder = cluster.calls.take_watches()[0];
        cluster.without_entries.send_replace([feeder].into());
        // The instance learns of this write only by its polls.
        let written = cluster.member(leader).txn(Txn::put("key", "")).await.unwrap().revision;
        let batch = timeout(&*cluster.seams.clock, Duration::from_secs(3), watch.next()).await;
        assert_eq!(batch.unwrap().unwrap().unwrap().revision, written);
        assert_eq!(cluster.calls.take_watches(), [6 - leader - feeder]);
    });
}

#[test]
fn the_leader_serves_a_watch_if_no_follower_can_be_reached() {
    simulate(3, async |cluster| {
        let (store, leader) = cluster.connect().await;
        let mut watch = store.watch(everything()).await.unwrap();
        for follower in (1..=3).filter(|id| *id != leader) {
            cluster.cut(follower, OWN);
        }
        let written = store.txn(Txn::put("key", "")).await.unwrap().revision;
        assert_eq!(watch.next().await.unwrap().unwrap().revision, written);
        assert_eq!(cluster.calls.take_watches().last(), Some(&leader));
    });
}
