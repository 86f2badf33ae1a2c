//! The maps and locks of `quorate-coordination` on a stock etcd, beside a stock etcdctl.

use crate::servers::{handle, upstream_etcd};
use futures::StreamExt;
use quorate_coordination::{Error, Event, Map, Session};
use quorate_store::{SharedStore, Txn};
use quorate_test_support::etcd::Etcdctl;
use quorate_test_support::process::{Process, Signal};
use quorate_test_support::soon;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn maps_and_locks_work_on_a_stock_etcd() {
    let Some(etcd) = upstream_etcd().await else { return };
    let Some(etcdctl) = Etcdctl::find() else { return };
    let store: SharedStore = Arc::new(handle(etcd.addr, false).await);
    let map = Map::<u64>::new(Arc::clone(&store), "m/");
    let mut watch = map.watch("");
    assert!(matches!(soon(watch.next()).await, Some(Ok(Event::Synced(_)))));
    assert_eq!(map.update("k", |_| Some(1)).await.unwrap(), Some(1));
    assert!(matches!(soon(watch.next()).await, Some(Ok(Event::Put(entry))) if entry.value == 1));

    let mut lock = etcdctl.command(etcd.addr);
    let mut peer = Process::spawn(lock.args(["lock", "/quorate/keys/jobs"]).stdout(Stdio::piped()));
    let mut printed = peer.lines();
    printed.next().expect("etcdctl prints its key once it holds the lock");
    let session = Session::start(Arc::clone(&store), Duration::from_secs(600)).await.unwrap();
    assert!(session.try_lock("jobs").await.unwrap().is_none());
    peer.signal(Signal::INT);
    let held = soon(session.lock("jobs")).await.unwrap();
    let put = |value| Txn::ops([map.put_op("k", &value).unwrap()]);
    held.txn(put(2)).await.unwrap();
    store.lease_revoke(session.lease()).await.unwrap();
    assert!(matches!(held.txn(put(3)).await, Err(Error::NotHeld { .. })));
    assert_eq!(map.get_many(&["k"]).await.unwrap()[0].as_ref().unwrap().value, 2);
}
