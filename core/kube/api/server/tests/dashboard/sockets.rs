//! What the server provides to pages: the files, and watches through WebSockets.

use crate::cluster::Cluster;
use futures::StreamExt;
use quorate_server::access::{Access, Tokens};
use serde_json::Value;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

/// `bob-token` as the name of a subprotocol.
const BEARER: &str = "base64url.bearer.authorization.k8s.io.Ym9iLXRva2Vu";

async fn watch(
    cluster: &Cluster,
    options: &str,
    headers: &[(&'static str, &str)],
) -> Result<WebSocketStream<TcpStream>, Error> {
    let address = cluster.server.address();
    let url = format!("ws://{address}/api/v1/namespaces/default/pods?watch=true{options}");
    let mut request = url.into_client_request().unwrap();
    for (name, value) in headers {
        request.headers_mut().insert(*name, HeaderValue::from_str(value).unwrap());
    }
    Ok(client_async(request, TcpStream::connect(address).await.unwrap()).await?.0)
}

#[tokio::test]
async fn changes_arrive_one_by_one_for_whom_they_are_meant() {
    let tokens = Tokens::parse("bob-token,bob,7,\"system:masters\"\n").unwrap();
    let cluster = Cluster::with(Access::new().with_authenticator(Arc::new(tokens))).await;
    let protocols = format!("watch, {BEARER}");
    let with_token = ("sec-websocket-protocol", protocols.as_str());
    let mut changes = watch(&cluster, "", &[with_token]).await.unwrap();
    cluster.deploy("web", "web:1", 1).await;
    let mut last = Value::Null;
    while last["object"]["status"]["phase"] != "Running" {
        if let Message::Text(text) = changes.next().await.unwrap().unwrap() {
            last = serde_json::from_str(&text).unwrap();
            assert_eq!(last["object"]["kind"], "Pod", "{last}");
        }
    }
    let code = async |headers: &[(&'static str, &str)]| match watch(&cluster, "", headers).await {
        Err(Error::Http(answer)) => answer.status().as_u16(),
        other => panic!("{headers:?}: {:?}", other.map(drop)),
    };
    assert_eq!(code(&[]).await, 401);
    assert_eq!(
        code(&[with_token, ("origin", "https://example.com"), ("pragma", "no-cache")]).await,
        403
    );
    // A server that stops ends its watches.
    cluster.server.stop().await;
    while let Some(Ok(_)) = changes.next().await {}
}

/// A page reconnects at once after a watch that was closed, but treats an interrupted one as an
/// error.
#[tokio::test]
async fn a_watch_whose_time_is_over_is_closed() {
    let cluster = Cluster::start().await;
    let mut changes = watch(&cluster, "&timeoutSeconds=1", &[]).await.unwrap();
    assert!(matches!(changes.next().await, Some(Ok(Message::Close(_)))));
}

/// The answer to a request for a path.
async fn get(cluster: &Cluster, path: &str, header: &str) -> String {
    let mut stream = TcpStream::connect(cluster.server.address()).await.unwrap();
    let request =
        format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{header}\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    String::from_utf8_lossy(&answer).into_owned()
}

#[tokio::test]
async fn the_page_is_read_once_and_runs_nothing_but_its_own_scripts() {
    let cluster = Cluster::start().await;
    let page = get(&cluster, "/dashboard/", "").await;
    assert!(page.starts_with("HTTP/1.1 200") && page.contains("<title>Cluster</title>"), "{page}");
    let policy = page.lines().find(|line| line.starts_with("content-security-policy: ")).unwrap();
    assert!(policy.contains("default-src 'none'; script-src 'self'"), "{policy}");
    assert!(!policy.contains("unsafe"), "{policy}");
    let tag = page.lines().find_map(|line| line.strip_prefix("etag: ")).unwrap();
    let again = get(&cluster, "/dashboard/", &format!("if-none-match: {tag}\r\n")).await;
    assert!(again.starts_with("HTTP/1.1 304") && again.ends_with("\r\n\r\n"), "{again}");

    for (path, header, wanted) in [
        ("/dashboard", "", "location: dashboard/"),
        ("/", "accept: text/html\r\n", "location: dashboard/"),
        ("/dashboard/why/tables.js", "", "content-type: text/javascript"),
        ("/dashboard/../Cargo.toml", "", "HTTP/1.1 404"),
        ("/", "", r#"{"paths":["/api","#),
    ] {
        let answer = get(&cluster, path, header).await;
        assert!(answer.contains(wanted), "{path}: {answer}");
    }
}
