//! What a namespace or a client cannot get from the proxy.

use crate::client::{connect, get, until};
use crate::pod::Pod;
use crate::world::{World, path};
use quorate_resources::{GroupKind, Object};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

const INGRESS: &str = "networking.k8s.io/v1";

fn rules(host: &str) -> Value {
    json!({ "ingressClassName": "ours", "rules": [{ "host": host, "http": { "paths": [path("/", "web")] } }] })
}

fn confined() -> Value {
    json!({ "metadata": { "labels": { "pod-security.kubernetes.io/enforce": "baseline" } } })
}

async fn event(world: &World, reason: &str) -> String {
    let kind = GroupKind::new("", "Event");
    let found = world.until(reason, |all| {
        let event = all.objects(&kind).find(|event| event.body["reason"] == reason)?;
        event.body["message"].as_str().map(str::to_owned)
    });
    found.await
}

#[tokio::test]
async fn an_ingress_that_gets_an_allow_list_is_closed_but_a_stored_one_serves() {
    let (world, pod) = (World::start().await, Pod::start("web").await);
    world.service("web", &[pod.address]).await;
    let ingress = |host: &str, annotations: &[&str]| {
        let all =
            annotations.iter().map(|it| (format!("nginx.ingress.kubernetes.io/{it}"), json!("x")));
        json!({ "apiVersion": INGRESS, "kind": "Ingress", "spec": rules(host),
            "metadata": { "name": "old", "namespace": "shop", "annotations": all.collect::<Value>() } })
    };
    let stored = Object::from_value(ingress("old.test", &["whitelist-source-range"])).unwrap();
    world.objects.without_admission().create(stored).await.unwrap();
    world.put(INGRESS, "Ingress", "new", ingress("new.test", &["whitelist-source-range"])).await;
    world.put(INGRESS, "Ingress", "old", ingress("moved.test", &["whitelist-source-range"])).await;
    until(world.http, "moved.test", "/", "web").await;
    assert_eq!(get(world.http, "new.test", "/").await.0, 503);
    for reason in ["Closed", "NotRestricted"] {
        assert!(event(&world, reason).await.contains("whitelist-source-range"));
    }
    let stricter = ingress("moved.test", &["whitelist-source-range", "auth-type"]);
    world.put(INGRESS, "Ingress", "old", stricter).await;
    until(world.http, "moved.test", "/", "503").await;
}

#[tokio::test]
async fn a_confined_namespace_cannot_add_a_host_of_another() {
    let world = World::start().await;
    world.put("v1", "Namespace", "red", confined()).await;
    let thief = |host: &str| {
        let metadata = json!({ "name": "web", "namespace": "red" });
        let ingress = json!({ "apiVersion": INGRESS, "kind": "Ingress", "metadata": metadata, "spec": rules(host) });
        world.objects.client_side_apply(Object::from_value(ingress).unwrap())
    };
    thief("red.test").await.unwrap();
    world.ingress("exact", rules("shop.test")).await;
    world.ingress("wildcard", rules("*.shop.test")).await;
    thief("allowed.shop.test").await.unwrap();
    world.put("v1", "Namespace", "shop", confined()).await;
    for host in ["shop.test", "*.shop.test", "www.shop.test"] {
        let refused = thief(host).await.unwrap_err().to_string();
        assert!(refused.contains("another namespace has the host"), "{refused}");
    }
}

#[tokio::test]
async fn an_older_ingress_of_another_class_gives_no_right_to_a_host() {
    let world = World::start().await;
    world.put("v1", "Namespace", "red", confined()).await;
    let create = |name: &str, class: Option<&str>| {
        let mut spec = rules("shop.test");
        spec["ingressClassName"] = json!(class);
        let metadata = json!({ "name": name, "namespace": "red" });
        let ingress =
            json!({ "apiVersion": INGRESS, "kind": "Ingress", "metadata": metadata, "spec": spec });
        world.objects.create(Object::from_value(ingress).unwrap())
    };
    create("unserved", Some("other")).await.unwrap();
    world.ingress("shop", rules("shop.test")).await;
    let refused = create("thief", None).await.unwrap_err().to_string();
    assert!(refused.contains("another namespace has the host"), "{refused}");
}

#[tokio::test]
async fn a_confined_namespace_does_not_reach_the_loopback_of_the_machine() {
    let (world, program) = (World::start().await, Pod::start("web").await);
    world.service("web", &[program.address]).await;
    world.ingress("shop", rules("shop.test")).await;
    until(world.http, "shop.test", "/", "web").await;
    world.put("v1", "Namespace", "shop", confined()).await;
    until(world.http, "shop.test", "/", "503").await;
    assert!(event(&world, "EndpointRefused").await.contains("127.0.0.1"));
}

/// Sends bytes to the proxy, and returns what the pod receives up to the end of the head.
async fn forwarded(request: &str) -> String {
    let (world, pod) = (World::start().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    world.service("web", &[pod.local_addr().unwrap()]).await;
    world.ingress("shop", rules("shop.test")).await;
    let mut client = connect(world.http).await;
    client.write_all(request.as_bytes()).await.unwrap();
    let (mut stream, mut heard) = (pod.accept().await.unwrap().0, Vec::new());
    while !heard.ends_with(b"\r\n\r\n") {
        heard.push(stream.read_u8().await.unwrap());
    }
    String::from_utf8(heard).unwrap().to_ascii_lowercase()
}

#[tokio::test]
async fn a_pod_never_gets_two_lengths_for_one_body() {
    let request = "POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n\
                   9\r\nxxGET /a \r\n0\r\n\r\n";
    let head = forwarded(request).await;
    assert!(
        head.contains("transfer-encoding: chunked") && !head.contains("content-length"),
        "{head}"
    );
}

#[tokio::test]
async fn a_client_gets_no_tunnel_for_requests_that_no_rule_has_seen() {
    let request = "GET /%0d%0aX-Admin:%201 HTTP/1.1\r\nHost: shop.test\r\nConnection: upgrade, http2-settings\r\n\
                   Upgrade: websocket, H2C\r\nHTTP2-Settings: AA\r\n\r\n";
    let head = forwarded(request).await;
    assert!(!head.contains("upgrade") && !head.contains("\nx-admin"), "{head}");
}

#[tokio::test]
async fn the_body_of_an_unrouted_request_is_no_request() {
    let (world, pod) = (World::start().await, Pod::start("web").await);
    world.service("web", &[pod.address]).await;
    world.ingress("shop", rules("shop.test")).await;
    let inner = "GET /hidden HTTP/1.1\r\nHost: shop.test\r\n\r\n";
    let requests = format!(
        "GET / HTTP/1.1\r\nHost: other.test\r\nContent-Length: {}\r\n\r\n{inner}\
         GET /last HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n\r\n",
        inner.len()
    );
    let (mut client, mut heard) = (connect(world.http).await, String::new());
    client.write_all(requests.as_bytes()).await.unwrap();
    client.read_to_string(&mut heard).await.unwrap();
    assert!(heard.starts_with("HTTP/1.1 404") && !heard.contains("hidden"), "{heard}");
}
