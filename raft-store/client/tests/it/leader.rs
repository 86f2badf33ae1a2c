//! Leader election among the handles of a root, and writes by a deposed leader.

use crate::servers::{Quorate, handle};
use futures::future::BoxFuture;
use quorate_client::etcd_client::Client;
use quorate_client::{EtcdStore, Options};
use quorate_seams::{Clock, Monotonic, SharedClock, SystemClock, WallTime};
use quorate_store::{Certainty, Error, RangeRequest, Store, Txn};
use quorate_test_support::{eventually, soon};
use quorate_types::Term;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Waits until a handle leads; returns its term.
async fn leads(store: &EtcdStore) -> Term {
    let mut followed = store.status_watch();
    soon(followed.wait_for(|status| status.leading().is_some())).await.unwrap().leading().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_leader_is_fenced() {
    let own = Quorate::start().await;
    let first = handle(own.addr, true).await;
    let old = leads(&first).await;
    let second = handle(own.addr, true).await;
    let write = |value: &str, term| Txn::put("k", value.to_owned()).fenced(Some(term));
    first.txn(write("first", old)).await.unwrap();
    assert_eq!(second.status().leading(), None);
    first.close().await.unwrap();
    let new = leads(&second).await;
    assert!(new > old, "terms grow: {old} then {new}");
    let late = second.txn(write("late", old)).await;
    assert_eq!(late, Err(Error::Fenced { written: old, current: new }));
    second.txn(write("second", new)).await.unwrap();
    let found = second.range(RangeRequest::key("k")).await.unwrap();
    assert_eq!(found.kvs[0].value, "second");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_observer_sees_the_leader_and_never_campaigns() {
    let own = Quorate::start().await;
    let looks = handle(own.addr, false).await;
    let leader = handle(own.addr, true).await;
    let term = leads(&leader).await;
    let mut followed = looks.status_watch();
    let seen = *soon(followed.wait_for(|status| status.leader.is_some())).await.unwrap();
    assert_eq!((seen.leader, seen.term), (Some(leader.status().member), term));
    assert_eq!(seen.leading(), None);
    leader.close().await.unwrap();
    soon(followed.wait_for(|status| status.leader.is_none())).await.unwrap();
}

/// A clock that can simulate a sleeping machine.
#[derive(Debug)]
struct SuspendableClock {
    clock: SharedClock,
    slept: AtomicU64,
}

impl Clock for SuspendableClock {
    fn now(&self) -> Monotonic {
        self.clock.now()
    }

    fn wall(&self) -> WallTime {
        self.clock.wall()
    }

    fn sleep_until(&self, deadline: Monotonic) -> BoxFuture<'static, ()> {
        self.clock.sleep_until(deadline)
    }

    fn boot_time(&self) -> Monotonic {
        self.clock.boot_time() + Duration::from_secs(self.slept.load(Ordering::Relaxed))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_suspended_past_its_lease_steps_down() {
    let own = Quorate::start().await;
    let laptop =
        Arc::new(SuspendableClock { clock: SystemClock::shared(), slept: AtomicU64::new(0) });
    let options = Options {
        campaign: true,
        leader_ttl: Duration::from_secs(600),
        clock: Arc::clone(&laptop) as _,
        ..Options::default()
    };
    let client = Client::connect([own.addr.to_string()], None).await.unwrap();
    let store = EtcdStore::new(client, options).await.unwrap();
    leads(&store).await;
    // The handle can no longer renew its lease.
    drop(own);
    assert!(store.status().leading().is_some(), "its lease has not ended");
    laptop.slept.store(601, Ordering::Relaxed);
    assert_eq!(store.status().leading(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_cannot_be_reached_is_reported_as_no_effect() {
    let own = Quorate::start().await;
    let store = handle(own.addr, false).await;
    drop(own);
    eventually("an error without effect", async || {
        let refused = store.txn(Txn::put("k", "v")).await.unwrap_err();
        assert!(matches!(refused, Error::Unavailable { .. } | Error::Timeout), "{refused}");
        // The connection may break during the first request; for later ones there is none.
        refused.certainty() == Certainty::DefinitelyNot
    })
    .await;
}
