//! Which pod gets a request.

use crate::client::{get, until};
use crate::pod::Pod;
use crate::world::{World, path};
use quorate_seams::{ManualClock, spawn};
use quorate_test_support::eventually;
use serde_json::json;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

#[tokio::test]
async fn requests_go_by_host_and_path_to_the_pods_behind_a_service() {
    let world = World::start().await;
    let (web, api) = (Pod::start("web").await, Pod::start("api").await);
    world.service("web", &[web.address]).await;
    world.service("api", &[api.address]).await;
    world.service("empty", &[]).await;
    let paths = json!([path("/", "web"), path("/api", "api"), path("/none", "empty")]);
    let rules = json!([{ "host": "shop.test", "http": { "paths": paths } }]);
    world.ingress("shop", json!({ "rules": rules })).await;

    let at = |host: &'static str, path: &'static str| get(world.http, host, path);
    let client = "127.0.0.1";
    assert_eq!(
        at("shop.test", "/a?b=c").await,
        (200, format!("web GET /a 0 shop.test http {client}"))
    );
    assert_eq!(
        at("SHOP.test:80", "/api").await.1,
        format!("api GET /api 0 SHOP.test:80 http {client}")
    );
    assert_eq!(at("shop.test", "/none").await.0, 503);
    assert_eq!(at("other.test", "/").await.0, 404);

    // The same address with other rules.
    let rules = json!([{ "http": { "paths": [path("/", "api")] } }]);
    world.ingress("shop", json!({ "rules": rules })).await;
    until(world.http, "other.test", "/", "api").await;
}

#[tokio::test]
async fn a_hanging_pod_blocks_no_other_request() {
    let clock = ManualClock::new();
    let world = World::with(clock.clone(), 100).await;
    let (silent, web) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Pod::start("web").await);
    world.service("silent", &[silent.local_addr().unwrap()]).await;
    world.service("web", &[web.address]).await;
    let paths = json!([path("/", "web"), path("/silent", "silent")]);
    world.ingress("shop", json!({ "rules": [{ "http": { "paths": paths } }] })).await;

    let http = world.http;
    let waiting = spawn(async move { get(http, "shop.test", "/silent").await });
    let (mut asked, _) = silent.accept().await.unwrap();
    // Until the request has arrived, turning the clock could end the proxy's wait for the connection.
    asked.read_u8().await.unwrap();
    assert_eq!(get(http, "shop.test", "/").await.0, 200);
    assert!(!waiting.is_finished());
    eventually("it is given up", async || {
        clock.advance(Duration::from_secs(1));
        waiting.is_finished()
    })
    .await;
    assert_eq!(waiting.join().await.unwrap().0, 504);
}
