//! Probes, metrics and the page's data, over HTTP.

use super::{named, status_when};
use crate::loopback::Loopback;
use crate::notes::stop;
use quorate_runtime::Instance;
use quorate_runtime::seams::{spawn, spawn_blocking};
use quorate_runtime::status::Phase;
use quorate_test_support::{eventually, tcp};
use tokio::net::TcpListener;

pub(super) const TOKEN: &str = "0123456789abcdef";

/// The response; empty if nothing listens.
async fn send(address: &str, line: &str, headers: &str) -> String {
    let request = format!("{line} HTTP/1.1\r\n{headers}connection: close\r\n\r\n");
    let address = address.to_owned();
    spawn_blocking(move || tcp::exchange(address, &request)).await.unwrap().unwrap_or_default()
}

pub(crate) async fn get(address: &str, path: &str) -> String {
    send(address, &format!("GET {path}"), &format!("host: {address}\r\n")).await
}

async fn wait_for(address: &str, path: &str, code: &str, text: &str) {
    let is_it = |response: String| response.get(9..12) == Some(code) && response.contains(text);
    eventually(&format!("{path}: {code} {text}"), async || is_it(get(address, path).await)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_is_live_without_a_majority_and_ready_only_with_one() {
    let loopback = Loopback::new(2);
    let address = loopback.address(9);
    let builder =
        named(&loopback, 0).serve_probes(address).serve_metrics(address).serve_page(address);
    let start = spawn(builder.start());
    wait_for(address, "/livez", "200", "ok").await;
    wait_for(address, "/readyz", "503", "starting").await;
    wait_for(address, "/metrics", "200", "quorate_instance_has_leader 0").await;
    wait_for(address, "/?status", "200", "takes all seeds").await;

    let others = loopback.start(1..3).await;
    let first = start.join().await.unwrap().unwrap();
    wait_for(address, "/readyz", "200", "ok").await;
    wait_for(address, "/metrics", "200", "quorate_instance_has_leader 1").await;
    status_when(&first.monitor(), "three voters", |it| it.failure_tolerance == Some(1)).await;
    for other in &others {
        other.kill().await;
    }
    wait_for(address, "/readyz", "503", "no leader").await;
    wait_for(address, "/livez", "200", "ok").await;
    first.kill().await;
    assert_eq!(get(address, "/livez").await, "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_ends_readiness_and_a_failure_liveness() {
    let loopback = Loopback::new(1);
    let address = loopback.address(9);
    let instance = named(&loopback, 0).serve_probes(address).start().await.unwrap();
    for path in ["/", "/?status", "/metrics"] {
        wait_for(address, path, "404", "nothing is served").await;
    }
    let guard = instance.stop_guard();
    let asks = async {
        wait_for(address, "/readyz", "503", "stopping").await;
        wait_for(address, "/livez", "200", "ok").await;
        drop(guard);
    };
    futures::join!(stop(&instance), asks);

    // The port is free again.
    let instance = named(&loopback, 0).serve_probes(address).start().await.unwrap();
    std::fs::rename(loopback.path("0"), loopback.path("moved")).unwrap();
    wait_for(address, "/livez", "503", "has failed").await;
    assert_eq!(instance.status().await.phase, Phase::Failed);
}

#[tokio::test]
async fn the_page_shows_data_only_on_loopback_or_for_its_token() {
    let loopback = Loopback::new(1);
    let address = loopback.address(9);
    for builder in [
        Instance::in_memory().serve_page("0.0.0.0:0"),
        Instance::in_memory().serve_page(address).page_token("short"),
    ] {
        let error = builder.start().await.unwrap_err().to_string();
        assert!(error.contains("page_token") && error.contains("openssl rand"), "{error}");
    }

    let open = Instance::in_memory().serve_page(address).start().await.unwrap();
    wait_for(address, "/?status", "200", "instance-1").await;
    let rebound = send(address, "GET /?status", "host: example.test\r\n").await;
    assert!(rebound.starts_with("HTTP/1.1 403"), "{rebound}");
    let taken = Instance::in_memory().serve_metrics(address).start().await.unwrap_err().to_string();
    assert!(taken.contains("serve_metrics") && taken.contains(address), "{taken}");
    open.shutdown().await.unwrap();

    let builder = Instance::in_memory().serve_page(address).page_token(&format!("{TOKEN}\r\n"));
    assert!(!format!("{builder:?}").contains(TOKEN));
    let _closed = builder.start().await.unwrap();
    wait_for(address, "/", "200", "frame-ancestors 'none'").await;
    for (line, token, code) in [
        ("GET /?status", "", "401"),
        ("GET /?items=shards", "", "401"),
        ("GET /?status", "0123456789abcdeg", "401"),
        ("GET /?status", TOKEN, "200"),
        ("GET /?items=missing", TOKEN, "404"),
        ("POST /?status", TOKEN, "405"),
    ] {
        let response =
            send(address, line, &format!("host: a\r\nauthorization: Bearer {token}\r\n")).await;
        assert_eq!(&response[9..12], code, "{line}: {response}");
    }
}

#[tokio::test]
async fn the_services_can_be_mounted_under_any_path() {
    let instance = Instance::in_memory().start().await.unwrap();
    let monitor = instance.monitor();
    let routes = axum::Router::new()
        .nest_service("/health", monitor.probes())
        .route_service("/numbers", monitor.metrics())
        .route_service("/open", monitor.page_behind_authentication())
        .route_service("/closed", monitor.page(TOKEN).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let _server = spawn(axum::serve(listener, routes).into_future());
    wait_for(&address, "/health/readyz", "200", "ok").await;
    wait_for(&address, "/numbers", "200", "quorate_instances{state=\"live\"} 1").await;
    wait_for(&address, "/open?status", "200", r#"{"problems":[],"#).await;
    wait_for(&address, "/closed?status", "401", "token").await;
    drop(instance);
    wait_for(&address, "/health/livez", "503", "stopped").await;
}
