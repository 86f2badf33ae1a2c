//! What a service gets from its host: room for requests, HTTP/2, settings, buckets and egress.

use crate::support::Bench;
use bytes::Bytes;
use futures::future::join_all;
use http_body_util::{BodyExt, Empty};
use hyper::Request;
use hyper::body::Incoming;
use quorate_executor::{Executor, TaskConfig};
use quorate_http::Connection;
use quorate_seams::{SystemClock, spawn, unused_loopback};
use quorate_store::MemoryStore;
use quorate_test_support::soon;
use quorate_wasm::WasmHost;
use tokio::net::TcpStream;

/// Runs `shop.c`.
async fn shop(bench: &Bench, change: impl FnOnce(&mut TaskConfig)) -> Option<TaskConfig> {
    let mut spec = bench.task(&bench.guest("shop.c")?);
    spec.serves = unused_loopback(1).unwrap();
    change(&mut spec);
    bench.run(&spec).await;
    Some(spec)
}

/// Sends a request by HTTP/2, and waits for the head of a successful response.
async fn begin(spec: &TaskConfig, path: &str, agent: &str) -> (Incoming, Connection<Empty<Bytes>>) {
    let stream = TcpStream::connect(spec.serves[0]).await.unwrap();
    let mut connection = Connection::http2(stream).await.unwrap();
    let request = Request::get(format!("http://shop{path}")).header("user-agent", agent);
    let response = connection.send(request.body(Empty::new()).unwrap()).await.unwrap();
    assert_eq!(response.status(), 200);
    (response.into_body(), connection)
}

async fn get(spec: &TaskConfig, path: &str) -> String {
    let (body, _connection) = begin(spec, path, "test").await;
    String::from_utf8(body.collect().await.unwrap().to_bytes().into()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_burst_of_requests_waits_for_memory() {
    let bench = Bench::new();
    let limit = |spec: &mut TaskConfig| spec.resources.memory_bytes = Some(8 << 20);
    let Some(spec) = shop(&bench, limit).await else { return };
    assert_eq!(join_all((0..30).map(|_| get(&spec, "/s"))).await, ["done"; 30]);
}

#[tokio::test(flavor = "multi_thread")]
async fn hundreds_of_open_responses_do_not_starve_a_probe() {
    let bench = Bench::with(|options| options.pool = 400);
    let Some(spec) = shop(&bench, |spec| spec.probe_paths = vec!["/health".into()]).await else {
        return;
    };
    let _all_places = join_all((0..200).map(|_| begin(&spec, "/o", "test"))).await;
    drop(begin(&spec, "/health", "kube-probe/1").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn open_responses_of_two_pods_leave_instances_for_a_probe() {
    // Each pod may have 8 requests, and so may both together.
    let bench = Bench::with(|options| options.pool = 16);
    let Some(one) = shop(&bench, |spec| spec.probe_paths = vec!["/health".into()]).await else {
        return;
    };
    let two = shop(&bench, |_| {}).await.unwrap();
    let _open = join_all((0..8).map(|_| begin(&one, "/o", "test"))).await;
    let waiting = spawn(async move { join_all((0..8).map(|_| begin(&two, "/o", "test"))).await });
    for _ in 0..10 {
        drop(soon(begin(&one, "/health", "kube-probe/1")).await);
    }
    assert!(!waiting.is_finished());
    bench.kill(&one.id).await;
    assert!(soon(waiting.join()).await.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn open_responses_leave_memory_for_a_probe() {
    let bench = Bench::new();
    let change = |spec: &mut TaskConfig| {
        spec.probe_paths = vec![String::new()];
        spec.resources.memory_bytes = Some(4 << 20);
    };
    let Some(spec) = shop(&bench, change).await else { return };
    let _open = join_all((0..2).map(|_| begin(&spec, "/o", "test"))).await;
    let same = spec.clone();
    let third = spawn(async move { begin(&same, "/o", "kube-probe/1").await });
    for _ in 0..10 {
        drop(begin(&spec, "/", "kube-probe/1").await);
    }
    assert!(!third.is_finished(), "{:?}", bench.executor.usage(&spec.id).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_spin_component_gets_spins_headers() {
    let bench = Bench::new();
    let env = vec![("QUORATE_SPIN_ROUTES".to_owned(), "/H/...".to_owned())];
    let Some(spin) = shop(&bench, |spec| spec.env = env).await else { return };
    assert_eq!(get(&spin, "/H/spin-path-info").await, "/spin-path-info");
    assert_eq!(get(&spin, "/H/spin-full-url").await, "http://shop/H/spin-full-url");
    let Some(other) = shop(&bench, |_| {}).await else { return };
    assert_eq!(get(&other, "/H/spin-full-url").await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_reads_its_settings_and_the_buckets_of_its_namespace() {
    let bench =
        Bench::hosting(WasmHost::new().key_value(MemoryStore::new(SystemClock::shared()), 60));
    let env = vec![("color".to_owned(), "green".to_owned())];
    let Some(one) = shop(&bench, |spec| spec.env = env).await else { return };
    assert_eq!([get(&one, "/c/color").await, get(&one, "/c/size").await], ["green", ""]);
    let two = shop(&bench, |_| {}).await.unwrap();
    let foreign = shop(&bench, |spec| spec.namespace = "other".into()).await.unwrap();
    for (spec, expected) in [(&one, "count 1"), (&two, "count 2"), (&foreign, "count 1")] {
        assert_eq!(get(spec, "/i/a").await, expected);
    }
    assert_eq!(get(&one, "/i/b").await, "the quota of 60 bytes is used up");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_can_narrow_its_egress_but_not_widen_it() {
    let [allowed, other] = unused_loopback(2).unwrap()[..] else { unreachable!() };
    let bench = Bench::hosting(WasmHost::new().egress(allowed.to_string().parse().unwrap()));
    let Some(plain) = shop(&bench, |spec| spec.serves = vec![allowed, other]).await else { return };
    let env = vec![("QUORATE_EGRESS".to_owned(), other.to_string())];
    let narrowed = shop(&bench, |spec| spec.env = env).await.unwrap();
    assert_eq!(get(&plain, &format!("/g/{allowed}")).await, "reached");
    for (spec, target) in [(&plain, other), (&narrowed, allowed), (&narrowed, other)] {
        assert_eq!(get(spec, &format!("/g/{target}")).await, "denied");
    }
}
