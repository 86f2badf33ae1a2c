//! Calls that require a leader.

use crate::http::get;
use crate::support::{TIMEOUT, TestServer, start_member};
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
    let mut client = pb::watch_client::WatchClient::new(follower.channel.clone());
    let mut wanting_stream = client.watch(wanting(watch())).await.unwrap().into_inner();
    let mut patient_stream = client.watch(watch()).await.unwrap().into_inner();
    assert!(soon(wanting_stream.message()).await.unwrap().unwrap().created);
    assert!(soon(patient_stream.message()).await.unwrap().unwrap().created);

    leader.member.kill().await;
    let ended = soon(wanting_stream.message()).await.unwrap_err();
    assert_eq!((ended.code(), ended.message()), (Code::Unavailable, "etcdserver: no leader"));
    let refused = client.watch(wanting(watch())).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), (Code::Unavailable, "etcdserver: no leader"));
    let mut kv = pb::kv_client::KvClient::new(follower.channel.clone());
    let range = pb::RangeRequest { key: "k".into(), serializable: true, ..Default::default() };
    let refused = kv.range(wanting(range.clone())).await.unwrap_err();
    assert_eq!(refused.message(), "etcdserver: no leader");
    let read =
        pb::RequestOp { request: Some(pb::request_op::Request::RequestRange(range.clone())) };
    let txn = pb::TxnRequest { success: vec![read], ..Default::default() };
    assert!(kv.txn(txn).await.is_ok(), "a transaction that only reads needs no leader either");
    assert!(kv.range(range).await.is_ok(), "who does not ask for a leader is served what there is");
    let mut maintenance = pb::maintenance_client::MaintenanceClient::new(follower.channel.clone());
    let status = maintenance.status(pb::StatusRequest::default()).await.unwrap().into_inner();
    assert_eq!((status.leader, status.errors), (0, vec!["etcdserver: no leader".to_owned()]));
    let still = futures::poll!(Box::pin(patient_stream.message()));
    assert!(still.is_pending(), "and its stream goes on");
    follower.member.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_has_moved_once_the_call_returns() {
    let (former, next) = leader_and_follower().await;
    let to = |id: MemberId| pb::MoveLeaderRequest { target_id: id.0 };

    let mut client = pb::maintenance_client::MaintenanceClient::new(former.channel.clone());
    let refused = client.move_leader(to(MemberId(9))).await.unwrap_err();
    let words = (Code::FailedPrecondition, "etcdserver: bad leader transferee");
    assert_eq!((refused.code(), refused.message()), words);
    client.move_leader(to(next.member.id())).await.unwrap();
    assert_eq!(former.member.status().leader, Some(next.member.id()));

    eventually("the next one leads", async || next.member.status().leading().is_some()).await;
    former.member.kill().await;
    let mut client = pb::maintenance_client::MaintenanceClient::new(next.channel.clone());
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
    let started = start_member(MemberId(2), addr, Seams::system(), MemberOptions::join).await;
    started.0.wait_ready(TIMEOUT).await.unwrap();
    let served = TestServer::serve(started, Seams::system(), ServerOptions::default()).await;
    let (learner, channel) = (&served.member, served.channel.clone());
    eventually("the learner's knowledge of itself", async || learner.members().len() == 2).await;
    let mut kv = pb::kv_client::KvClient::new(channel.clone());
    let range =
        |serializable| pb::RangeRequest { key: "k".into(), serializable, ..Default::default() };
    eventually("a refusal", || {
        let mut kv = kv.clone();
        async move { kv.range(range(false)).await.is_err() }
    })
    .await;
    let refused = kv.range(range(false)).await.unwrap_err();
    let words = (Code::FailedPrecondition, "etcdserver: rpc not supported for learner");
    assert_eq!((refused.code(), refused.message()), words);
    let put = pb::PutRequest { key: "k".into(), ..Default::default() };
    let refused = kv.put(put).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), words);
    let mut client = pb::watch_client::WatchClient::new(channel.clone());
    assert_eq!(client.watch(watch()).await.unwrap_err().message(), words.1);
    assert!(kv.range(range(true)).await.is_ok());
    let mut maintenance = pb::maintenance_client::MaintenanceClient::new(channel);
    assert!(maintenance.status(pb::StatusRequest::default()).await.is_ok());
    learner.kill().await;
    first.member.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_added_member_is_healthy_only_once_it_takes_writes() {
    let first = TestServer::cluster(1, ServerOptions::default(), Seams::system(), |it| it).await;
    let (first, addr) = (&first[0], quorate_seams::unused_loopback(1).unwrap()[0]);
    first.member.core().add_joining(MemberId(2), addr.to_string()).await.unwrap();
    let started = start_member(MemberId(2), addr, Seams::system(), MemberOptions::join).await;
    started.0.wait_ready(TIMEOUT).await.unwrap();
    let added = TestServer::serve(started, Seams::system(), ServerOptions::default()).await;
    let health = || get(added.addr, "/health");
    eventually("the reason", async || health().await.body.contains("RAFT NO VOTE YET")).await;
    assert_eq!(get(added.addr, "/health?serializable=true").await.status, 200);

    added.member.core().ask_for_vote().await;
    eventually("its health", async || health().await.status == 200).await;
    let put = pb::PutRequest { key: "k".into(), ..Default::default() };
    pb::kv_client::KvClient::new(added.channel.clone()).put(put).await.unwrap();
    added.member.kill().await;
    first.member.kill().await;
}
