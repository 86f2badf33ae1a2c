//! Errors have the codes and texts of etcd's table, because clients compare both.

use crate::support::{TestServer, put, range, txn};
use pb::request_op::Request as Op;
use quorate_etcd::ServerOptions;
use quorate_etcd::proto::etcdserverpb as pb;
use tonic::{Code, Request, Status};

fn puts(prefix: &str, count: usize) -> impl Iterator<Item = Op> {
    (0..count).map(move |number| Op::RequestPut(put(&format!("{prefix}{number}"), "v")))
}

#[track_caller]
fn is<T: std::fmt::Debug>(answer: Result<T, Status>, code: Code, text: &str) {
    let status = answer.unwrap_err();
    assert_eq!((status.code(), status.message()), (code, &*format!("etcdserver: {text}")));
}

const INVALID: Code = Code::InvalidArgument;

#[tokio::test(flavor = "multi_thread")]
async fn key_errors_match_etcd() {
    let own = TestServer::start().await;
    let mut kv = own.kv();
    own.put("k", "v").await;
    is(kv.put(put("", "v")).await, INVALID, "key is not provided");
    is(kv.range(pb::RangeRequest::default()).await, INVALID, "key is not provided");
    is(kv.range(range("", "\0")).await, INVALID, "key is not provided");
    is(kv.delete_range(pb::DeleteRangeRequest::default()).await, INVALID, "key is not provided");
    let keep = |request| pb::PutRequest { ignore_value: true, ..request };
    is(kv.put(keep(put("k", "v"))).await, INVALID, "value is provided");
    is(kv.put(keep(put("none", ""))).await, INVALID, "key not found");
    let keep = |lease, key| pb::PutRequest { ignore_lease: true, lease, ..put(key, "v") };
    is(kv.put(keep(5, "k")).await, INVALID, "lease is provided");
    is(kv.put(keep(0, "none")).await, INVALID, "key not found");
    let leased = pb::PutRequest { lease: 99, ..put("k", "v") };
    is(kv.put(leased).await, Code::NotFound, "requested lease not found");
    for (sort_order, sort_target) in [(3, 0), (0, 5), (-1, 0)] {
        let range = pb::RangeRequest { sort_order, sort_target, ..range("k", "") };
        is(kv.range(range).await, INVALID, "invalid sort option");
    }
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn txn_errors_match_etcd() {
    let own = TestServer::start().await;
    let mut kv = own.kv();
    is(kv.txn(txn(puts("p", 129))).await, INVALID, "too many operations in txn request");
    assert!(kv.txn(txn(puts("p", 128))).await.is_ok());
    let compare = pb::Compare { key: "k".into(), ..Default::default() };
    let compares = pb::TxnRequest { compare: vec![compare; 129], ..Default::default() };
    is(kv.txn(compares).await, INVALID, "too many operations in txn request");
    // The operations of the enclosing transaction count towards the limit of a nested one.
    let nested = |count| txn(puts("p", 126).chain([Op::RequestTxn(txn(puts("i", count)))]));
    assert!(kv.txn(nested(1)).await.is_ok());
    is(kv.txn(nested(2)).await, INVALID, "too many operations in txn request");
    let twice = [Op::RequestPut(put("a", "1")), Op::RequestPut(put("a", "2"))];
    is(kv.txn(txn(twice)).await, INVALID, "duplicate key given in txn request");
    let delete =
        pb::DeleteRangeRequest { key: "a".into(), range_end: "c".into(), ..Default::default() };
    let overlap = [Op::RequestDeleteRange(delete), Op::RequestPut(put("b", "2"))];
    is(kv.txn(txn(overlap)).await, INVALID, "duplicate key given in txn request");
    let empty = pb::TxnRequest { success: vec![pb::RequestOp::default()], ..Default::default() };
    is(kv.txn(empty).await, INVALID, "key not found");
    let compare = pb::TxnRequest { compare: vec![pb::Compare::default()], ..Default::default() };
    is(kv.txn(compare).await, INVALID, "key is not provided");
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn revision_errors_match_etcd() {
    let own = TestServer::start().await;
    let mut kv = own.kv();
    for _ in 0..5 {
        own.put("k", "v").await;
    }
    let compact = |revision| pb::CompactionRequest { revision, physical: true };
    let compacted = "mvcc: required revision has been compacted";
    let future = "mvcc: required revision is a future revision";
    kv.compact(compact(4)).await.unwrap();
    is(kv.compact(compact(4)).await, Code::OutOfRange, compacted);
    is(kv.compact(compact(99)).await, Code::OutOfRange, future);
    let at = |revision| pb::RangeRequest { key: "k".into(), revision, ..Default::default() };
    assert!(kv.range(at(4)).await.is_ok(), "the compacted revision itself is read");
    is(kv.range(at(3)).await, Code::OutOfRange, compacted);
    is(kv.range(at(7)).await, Code::OutOfRange, future);
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_errors_match_etcd() {
    let own = TestServer::start().await;
    let mut lease = own.lease();
    own.grant(7, 60).await;
    let grant = |id, ttl| pb::LeaseGrantRequest { ttl, id };
    is(lease.lease_grant(grant(7, 60)).await, Code::FailedPrecondition, "lease already exists");
    let ttl = 9_000_000_001;
    is(lease.lease_grant(grant(8, ttl)).await, Code::OutOfRange, "too large lease TTL");
    let revoke = pb::LeaseRevokeRequest { id: 99 };
    is(lease.lease_revoke(revoke).await, Code::NotFound, "requested lease not found");
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn size_errors_match_etcd() {
    let own = TestServer::start().await;
    let mut kv = own.kv();
    let large = |bytes: usize| put("k", vec![7; bytes]);
    assert!(kv.put(large(1_500_000)).await.is_ok());
    is(kv.put(large(1_600_000)).await, INVALID, "request is too large");
    let status = kv.put(large(3_000_000)).await.unwrap_err();
    assert_eq!(status.code(), Code::ResourceExhausted);
    let words = "grpc: received message larger than max (";
    assert!(status.message().starts_with(words), "{status:?}");
    assert!(status.message().ends_with(" vs. 2097152)"), "{status:?}");
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_raised_request_limit_is_enforced() {
    let mut options = ServerOptions::default();
    options.max_request_bytes = 4_000_000;
    let own = TestServer::with(options, |options| options).await;
    let mut kv = own.kv();
    let large = |bytes: usize| put("k", vec![7; bytes]);
    assert!(kv.put(large(3_900_000)).await.is_ok());
    is(kv.put(large(4_000_001)).await, INVALID, "request is too large");
    assert!(kv.txn(txn([Op::RequestPut(large(3_900_000))])).await.is_ok());
    let found = kv.range(pb::RangeRequest { key: "k".into(), ..Default::default() }).await;
    assert_eq!(found.unwrap().into_inner().kvs[0].value.len(), 3_900_000);
    own.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unimplemented_calls_are_refused() {
    let own = TestServer::start().await;
    let mut wire = tonic::client::Grpc::new(own.channel.clone());
    for (path, text) in [
        ("/nobody.Service/Call", "unknown service nobody.Service"),
        ("/etcdserverpb.KV/Nothing", ""),
    ] {
        wire.ready().await.unwrap();
        let codec = tonic_prost::ProstCodec::<pb::RangeRequest, pb::RangeResponse>::default();
        let path = tonic::codegen::http::uri::PathAndQuery::from_static(path);
        let request = Request::new(pb::RangeRequest::default());
        let status = wire.unary(request, path, codec).await.unwrap_err();
        assert_eq!((status.code(), status.message()), (Code::Unimplemented, text));
    }
    own.stop().await;
}
