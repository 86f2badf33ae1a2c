//! What a leader tells applications while the other members are down, and afterwards.

use crate::cluster::{TIMEOUT, all_ready, free_addresses, leader_first, options, start, start_all};
use futures::StreamExt;
use quorate_coordination::{Election, Event, Map, while_leading};
use quorate_store::{SharedStore, Store};
use quorate_test_support::soon;
use quorate_types::LeaseId;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_a_majority_steps_down_tells_watchers_and_keeps_leases() {
    let root = tempfile::tempdir().unwrap();
    let addresses = free_addresses(3);
    let members = start_all(root.path(), &addresses).await;
    all_ready(&members).await;
    let members = leader_first(members).await;
    let [leader, second, third] = &members[..] else { panic!("three members") };
    let store: SharedStore = Arc::new(leader.clone());
    let (started, mut runs) = mpsc::unbounded_channel();
    let _work = while_leading(store.clone(), move |term| {
        let (mut running, ended) = oneshot::channel::<()>();
        started.send((term, ended)).unwrap();
        async move { running.closed().await }
    });
    let (term, ended) = soon(runs.recv()).await.unwrap();
    let map = Map::<u32>::new(store.clone(), "/map/");
    let mut events = map.watch("");
    assert!(matches!(soon(events.next()).await, Some(Ok(Event::Synced(_)))));
    let mut observed = Election::new(store.clone(), "/election").observe();
    assert!(matches!(soon(observed.next()).await, Some(Ok(None))));
    // It ends before the watchers are told.
    let lease = leader.lease_grant(LeaseId::NONE, Duration::from_secs(5)).await.unwrap();

    tokio::join!(second.kill(), third.kill());
    soon(ended).await.unwrap_err();
    assert_eq!(leader.status().leader, None);
    let told = soon(futures::future::join(events.next(), observed.next())).await;
    assert!(told.0.unwrap().unwrap_err().is_transient());
    assert!(told.1.unwrap().unwrap_err().is_transient());

    let _second = start(options(root.path(), second.id().0, &addresses)).await;
    leader.wait_ready(TIMEOUT).await.unwrap();
    assert!(leader.status().term > term);
    leader.lease_keep_alive(lease.id).await.unwrap();
    for value in [1, 2] {
        map.insert("key", &value).await.unwrap();
    }
    for value in [1, 2] {
        assert!(matches!(soon(events.next()).await, Some(Ok(Event::Put(it))) if it.value == value));
    }
    assert!(matches!(soon(events.next()).await, Some(Ok(Event::Synced(_)))));
    assert!(matches!(soon(observed.next()).await, Some(Ok(None))));
}
