//! A user who moves very many bytes waits while others use the server, and only then. The clock stands still unless a
//! test advances it.

use crate::client::{Client, read};
use crate::world::{self, create};
use http_body_util::BodyExt;
use quorate_seams::{ManualClock, Seams};
use quorate_server::access::{Access, Tokens};
use quorate_server::{Api, Server, ServerOptions};
use serde_json::{Value, json};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
/// A burst is 512 KiB.
const BYTES_PER_SECOND: u64 = 64 * 1024;
const ALICE: (&str, &str) = ("authorization", "Bearer alice-token");
const MALLORY: (&str, &str) = ("authorization", "Bearer mallory-token");

fn config_map(name: &str, kib: usize) -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": name, "namespace": "default" },
        "data": { "a": "x".repeat(kib * 1024) },
    })
}

/// Serves 1 MiB of objects. The name of the last one begins with `the-last`.
async fn serve(clock: &Arc<ManualClock>, bytes_per_second: u64) -> Server {
    let objects = world::objects(Seams { clock: clock.clone(), ..Seams::system() }).await;
    for name in ["a", "b", "c", "d", "e", "f", "g", "the-last"] {
        create(&objects, config_map(name, 128)).await;
    }
    let tokens = "alice-token,alice,1,system:masters\nmallory-token,mallory,2,system:masters\n";
    let access = Access::new().with_authenticator(Arc::new(Tokens::parse(tokens).unwrap()));
    let options = ServerOptions::new().max_bytes_per_second(bytes_per_second);
    Server::start_with(Api::new(objects).with_access(access), "127.0.0.1:0", options).await.unwrap()
}

/// Requests of which each exceeds a burst: method, query and body.
fn large_requests() -> [(&'static str, &'static str, String); 4] {
    [
        ("GET", "", String::new()),
        ("GET", "?limit=500", String::new()),
        ("GET", "?watch=true", String::new()),
        ("POST", "", config_map("the-last-but-new", 900).to_string()),
    ]
}

/// Sends such a request as Mallory, and reads until the last object has arrived.
async fn complete(server: &Server, (method, query, body): (&str, &str, String)) {
    let mut client = Client::to(server.address()).await;
    let headers = [MALLORY, ("content-type", "application/json")];
    let response = client.send(method, &format!("{MAPS}{query}"), &headers, body).await;
    assert!(response.status().is_success(), "{method} {query}: {}", response.status());
    let (mut body, mut text) = (response.into_body(), String::new());
    while !text.contains("the-last") {
        let data = body.frame().await.unwrap().unwrap().into_data().unwrap();
        text += str::from_utf8(&data).unwrap();
    }
}

async fn get(server: &Server, user: (&str, &str), path: &str) -> Value {
    let mut client = Client::to(server.address()).await;
    let (code, content) = read(client.send("GET", path, &[user], "").await).await;
    assert_eq!(code, 200, "{path}");
    content
}

async fn has_throttled(server: &Server) -> bool {
    let page = get(server, ALICE, "/metrics").await;
    let mut lines = page.as_str().unwrap().lines();
    let name = "apiserver_client_throttled_seconds_total ";
    lines.find_map(|line| line.strip_prefix(name)).unwrap() != "0"
}

#[tokio::test]
async fn large_requests_wait_while_another_user_is_active_and_no_others_do() {
    for request in large_requests() {
        let (clock, what) = (ManualClock::new(), format!("{} {}", request.0, request.1));
        let server = serve(&clock, BYTES_PER_SECOND).await;
        assert!(!has_throttled(&server).await);
        let mut large = pin!(complete(&server, request));
        let others = async {
            while !has_throttled(&server).await {}
            get(&server, ALICE, &format!("{MAPS}?limit=1")).await;
            get(&server, MALLORY, "/api/v1/namespaces/default").await;
        };
        tokio::select! {
            () = &mut large => panic!("{what} has not waited"),
            () = others => {}
        }
        // No wait is longer, and after this time Alice no longer counts as active.
        clock.advance(Duration::from_secs(10));
        large.await;
    }
}

#[tokio::test]
async fn a_sole_user_is_never_throttled() {
    let server = serve(&ManualClock::new(), BYTES_PER_SECOND).await;
    for request in large_requests() {
        complete(&server, request).await;
    }
    assert!(!has_throttled(&server).await);
}

#[tokio::test]
async fn a_rate_of_zero_is_no_limit() {
    let server = serve(&ManualClock::new(), 0).await;
    for request in large_requests() {
        assert!(!has_throttled(&server).await);
        complete(&server, request).await;
    }
    assert!(!has_throttled(&server).await);
}
