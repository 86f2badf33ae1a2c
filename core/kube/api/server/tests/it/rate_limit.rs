//! A user who moves very many bytes waits while others use the server, and only then. The clock stands still unless a
//! test advances it.

use crate::client::{Client, JSON, MAPS};
use crate::flow_control::{ALICE, MALLORY, config_map, start_with};
use crate::world::{self, create};
use http_body_util::BodyExt;
use quorate_seams::{ManualClock, Seams};
use quorate_server::{Server, ServerOptions};
use serde_json::Value;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// A burst is 512 KiB.
const BYTES_PER_SECOND: u64 = 64 * 1024;

/// Serves 1 MiB of objects. The name of the last one begins with `the-last`.
async fn serve(clock: &Arc<ManualClock>, bytes_per_second: u64) -> Server {
    let objects = world::objects(Seams { clock: clock.clone(), ..Seams::system() }).await;
    for name in ["a", "b", "c", "d", "e", "f", "g", "the-last"] {
        create(&objects, config_map(name, 128)).await;
    }
    let options = ServerOptions::new().max_bytes_per_second(bytes_per_second);
    start_with(objects, options).await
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
    let response = client.send(method, &format!("{MAPS}{query}"), &[MALLORY, JSON], body).await;
    assert!(response.status().is_success(), "{method} {query}: {}", response.status());
    let (mut body, mut text) = (response.into_body(), String::new());
    while !text.contains("the-last") {
        let data = body.frame().await.unwrap().unwrap().into_data().unwrap();
        text += str::from_utf8(&data).unwrap();
    }
}

async fn get(server: &Server, user: (&str, &str), path: &str) -> Value {
    let mut client = Client::to(server.address()).await;
    let (code, content) = client.ask("GET", path, &[user], "").await;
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
