//! Calls that require a leader.

use crate::http::get;
use crate::support::{CLUSTER, TestServer, put, txn};
use futures::StreamExt;
use pb::watch_request::RequestUnion;
use quorate_etcd::ServerOptions;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_member::MemberOptions;
use quorate_seams::Seams;
use quorate_store::Store;
use quorate_test_support::{eventually, soon};
use quorate_types::MemberId;
use std::time::Duration;
use tonic::{Code, Request};

/// The leader and the follower of a cluster of two.
async fn leader_and_follower() -> (TestServer, TestServer) {
    let mut both = TestServer::cluster(2, ServerOptions::default(), Seams::system(), |it| it).await;
    let (second, first) = (both.remove(1), both.remove(0));
    if first.member.status().leading().is_some() { (first, second) } else { (second, first) }
}

/// Starts member 2, which has been added at this address.
async fn join(addr: std::net::SocketAddr) -> TestServer {
    let adapt =
        |own: MemberOptions| MemberOptions::new(CLUSTER, MemberId(2), own.data_dir, addr).join();
    TestServer::with(ServerOptions::default(), adapt).await
}

fn wanting<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    request
}

fn watch() -> impl futures::Stream<Item = pb::WatchRequest> + Send + 'static {
    let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    futures::stream::iter([create]).chain(futures::stream::pending())
}

#[tokio::test(flavor = "multi_thread")]
async fn require_leader_fails_calls_and_ends_streams_without_a_leader() {
    let (leader, follower) = leader_and_follower().await;
    let heartbeats = "etcd_network_peer_round_trip_time_seconds_bucket{To=";
    eventually("the time that heartbeats take", async || {
        get(leader.addr, "/metrics").await.body.contains(heartbeats)
    })
    .await;
    for member in [&leader, &follower] {
        eventually("traffic in both directions", async || {
            let page = get(member.addr, "/metrics").await.body;
            let has = |name| page.lines().any(|it| it.starts_with(name) && !it.ends_with(" 0"));
            has("etcd_network_peer_sent_bytes_total{To=")
                && has("etcd_network_peer_received_bytes_total{From=")
                && page.contains("etcd_network_peer_sent_failures_total{To=")
        })
        .await;
    }
    let mut client = follower.watch();
    let mut wanting_stream = client.watch(wanting(watch())).await.unwrap().into_inner();
    let mut patient_stream = client.watch(watch()).await.unwrap().into_inner();
    assert!(soon(wanting_stream.message()).await.unwrap().unwrap().created);
    assert!(soon(patient_stream.message()).await.unwrap().unwrap().created);

    leader.member.kill().await;
    let ended = soon(wanting_stream.message()).await.unwrap_err();
    assert_eq!((ended.code(), ended.message()), (Code::Unavailable, "etcdserver: no leader"));
    let refused = client.watch(wanting(watch())).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), (Code::Unavailable, "etcdserver: no leader"));
    let mut kv = follower.kv();
    let range = pb::RangeRequest { key: "k".into(), serializable: true, ..Default::default() };
    let refused = kv.range(wanting(range.clone())).await.unwrap_err();
    assert_eq!(refused.message(), "etcdserver: no leader");
    let txn = txn([pb::request_op::Request::RequestRange(range.clone())]);
    assert!(kv.txn(txn).await.is_ok(), "a transaction that only reads needs no leader either");
    assert!(kv.range(range).await.is_ok(), "who does not ask for a leader is served what there is");
    let status =
        follower.maintenance().status(pb::StatusRequest::default()).await.unwrap().into_inner();
    assert_eq!((status.leader, status.errors), (0, vec!["etcdserver: no leader".to_owned()]));
    let still = futures::poll!(Box::pin(patient_stream.message()));
    assert!(still.is_pending(), "and its stream goes on");
    follower.member.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_has_moved_once_the_call_returns() {
    let (former, next) = leader_and_follower().await;
    let to = |id: MemberId| pb::MoveLeaderRequest { target_id: id.0 };

    let mut client = former.maintenance();
    let refused = client.move_leader(to(MemberId(9))).await.unwrap_err();
    let words = (Code::FailedPrecondition, "etcdserver: bad leader transferee");
    assert_eq!((refused.code(), refused.message()), words);
    client.move_leader(to(next.member.id())).await.unwrap();
    assert_eq!(former.member.status().leader, Some(next.member.id()));

    eventually("the next one leads", async || next.member.status().leading().is_some()).await;
    former.member.kill().await;
    let mut client = next.maintenance();
    let mut request = Request::new(to(former.member.id()));
    request.set_timeout(Duration::from_secs(1));
    assert!(client.move_leader(request).await.is_err(), "nobody is there to take it over");
    next.member.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_serves_only_serializable_reads_and_status() {
    let first = TestServer::cluster(1, ServerOptions::default(), Seams::system(), |it| it).await;
    let (first, addr) = (&first[0], quorate_seams::unused_loopback(1).unwrap()[0]);
    first.member.add_learner(MemberId(2), addr.to_string()).await.unwrap();
    let learner = join(addr).await;
    eventually("the learner's knowledge of itself", async || learner.member.members().len() == 2)
        .await;
    let mut kv = learner.kv();
    let range =
        |serializable| pb::RangeRequest { key: "k".into(), serializable, ..Default::default() };
    eventually("a refusal", async || kv.range(range(false)).await.is_err()).await;
    let refused = kv.range(range(false)).await.unwrap_err();
    let words = (Code::FailedPrecondition, "etcdserver: rpc not supported for learner");
    assert_eq!((refused.code(), refused.message()), words);
    let refused = kv.put(put("k", "")).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), words);
    let mut client = learner.watch();
    assert_eq!(client.watch(watch()).await.unwrap_err().message(), words.1);
    assert!(kv.range(range(true)).await.is_ok());
    assert!(learner.maintenance().status(pb::StatusRequest::default()).await.is_ok());
    learner.member.kill().await;
    first.member.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_added_member_is_healthy_only_once_it_takes_writes() {
    let first = TestServer::cluster(1, ServerOptions::default(), Seams::system(), |it| it).await;
    let (first, addr) = (&first[0], quorate_seams::unused_loopback(1).unwrap()[0]);
    first.member.core().add_joining(MemberId(2), addr.to_string()).await.unwrap();
    let added = join(addr).await;
    let health = || get(added.addr, "/health");
    eventually("the reason", async || health().await.body.contains("RAFT NO VOTE YET")).await;
    assert_eq!(get(added.addr, "/health?serializable=true").await.status, 200);

    added.member.core().ask_for_vote().await;
    eventually("its health", async || health().await.status == 200).await;
    added.kv().put(put("k", "")).await.unwrap();
    added.member.kill().await;
    first.member.kill().await;
}
