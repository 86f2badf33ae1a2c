//! Reads that a member answers from its applied state.

use crate::cluster::{TIMEOUT, cluster, impatient};
use futures::StreamExt;
use quorate_member::Member;
use quorate_seams::{SystemClock, timeout};
use quorate_store::{Error, KeyRange, Op, OpResponse, RangeRequest, Store, Txn, WatchRequest};
use quorate_test_support::eventually;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_reads_its_own_acknowledged_writes() {
    let (_root, members) = cluster(3, |it| it).await;
    let follower = &members[1];
    for number in 0..100 {
        let value = number.to_string();
        follower.txn(Txn::put("k", value.clone())).await.unwrap();
        let found = follower.range(RangeRequest::key("k").serializable()).await.unwrap();
        assert_eq!(found.kvs[0].value, value);
    }
    let mut watch = follower.watch(WatchRequest::new(KeyRange::Key("k".into()))).await.unwrap();
    follower.txn(Txn::put("k", "after")).await.unwrap();
    let told = timeout(&*SystemClock::shared(), TIMEOUT, watch.next()).await.unwrap();
    assert_eq!(told.unwrap().unwrap().events[0].kv.value, "after", "and not what was before");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_that_only_read_need_no_entry_and_stale_ones_no_leader() {
    let (_root, members) = cluster(3, impatient).await;
    let [leader, second, third] = &members[..] else { panic!("three members") };
    let revision = second.txn(Txn::put("k", "v")).await.unwrap().revision;
    let read = |request: RangeRequest| Txn::ops([Op::Range(request)]);
    let value = |response: &OpResponse| match response {
        OpResponse::Range(found) => found.kvs[0].value.clone(),
        other => panic!("{other:?}"),
    };
    // The leader records both in log entries.
    eventually("logs and versions of all are known", async || {
        let knows = |it: &Member| members.iter().all(|of| it.recognises(of.id()));
        members.iter().all(|it| knows(it) && it.core().cluster_version() == 7)
    })
    .await;
    let last = leader.log_position().0;
    for member in &members {
        let found = member.txn(read(RangeRequest::key("k"))).await.unwrap();
        assert_eq!((value(&found.responses[0]), found.revision), ("v".into(), revision));
        let future = read(RangeRequest::key("k").at(revision.next()));
        let refused = member.txn(future).await.unwrap_err();
        assert!(matches!(refused, Error::FutureRevision { .. }), "{refused}");
    }
    assert_eq!(leader.log_position().0, last, "nothing was written");

    leader.kill().await;
    third.kill().await;
    let stale = second.txn(read(RangeRequest::key("k").serializable())).await.unwrap();
    assert_eq!(value(&stale.responses[0]), "v");
    let fresh = second.txn(read(RangeRequest::key("k"))).await.unwrap_err();
    assert!(fresh.is_transient(), "{fresh}");
    eventually("it knows of no leader", async || second.status().leader.is_none()).await;
    let metrics = second.metrics().await.unwrap().to_text();
    assert!(metrics.contains("quorate_has_leader 0\n"), "{metrics}");
}
