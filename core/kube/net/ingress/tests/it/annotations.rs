//! The annotations of ingress-nginx, and the default certificate.

use crate::client::{Client, connect, get, text};
use crate::pod::Pod;
use crate::world::{World, path};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::{Request, Response};
use quorate_ingress::ProblemReporter;
use quorate_reconcile::{Context, Reconciler};
use quorate_resources::{GroupKind, ObjectKey};
use quorate_seams::{ManualClock, spawn};
use quorate_test_support::{eventually, soon};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// An Ingress with one rule, which is named after its host.
async fn serve(
    world: &World,
    host: &str,
    rule: &str,
    pod: SocketAddr,
    annotations: &[(&str, &str)],
) {
    world.service(host, &[pod]).await;
    let annotations = annotations
        .iter()
        .map(|(name, value)| (format!("nginx.ingress.kubernetes.io/{name}"), *value));
    let spec = json!({ "rules": [{ "host": host, "http": { "paths": [path(rule, host)] } }],
        "tls": [{ "hosts": [host], "secretName": host }] });
    world.annotated(host, annotations.collect::<Value>(), spec).await;
}

async fn send(
    world: &World,
    method: &str,
    host: &str,
    path: &str,
    origin: &str,
) -> Response<Incoming> {
    let request =
        Request::builder().method(method).uri(path).header("host", host).header("origin", origin);
    Client::connect(world.http).await.send(request.body(Full::default()).unwrap()).await
}

#[tokio::test]
async fn paths_are_rewritten() {
    let world = World::start().await;
    let pod = Pod::start("web").await;
    let table = [
        ("/app", "/", "/app/x?a=1", "/?a=1"),
        ("/app(/|$)(.*)", "/$2", "/APP/a%20b%3F/%0d%0a", "/a%20b%3F/%0D%0A"),
        ("/app(/|$)(.*)", "/$2", "/app", "/"),
        ("/", "/", "/style.css", "/style.css"),
        ("/(.*)", "/find?q=$1", "/a&b?c=d", "/find?q=a%26b&c=d"),
        ("/(.*)", "/v2/$1?", "/a?c=d", "/v2/a"),
        ("/files(.*)", "/public/$1", "/filesx", "/public/x"),
    ];
    for (number, (rule, target, asked, expected)) in table.into_iter().enumerate() {
        let host = format!("h{number}");
        serve(&world, &host, rule, pod.address, &[("rewrite-target", target)]).await;
        assert_eq!(send(&world, "GET", &host, asked, "").await.headers()["x-uri"], expected);
    }
    assert_eq!(get(world.http, "h1", "/apple").await.0, 404);
    assert_eq!(get(world.http, "h6", "/files../secret").await.0, 400);
}

#[tokio::test]
async fn requests_are_redirected_or_refused() {
    let world = World::start().await;
    let pod = Pod::start("web").await;
    let made = rcgen::generate_simple_self_signed(["h0".to_owned()]).unwrap();
    let data = json!({ "tls.crt": made.cert.pem(), "tls.key": made.signing_key.serialize_pem() });
    world.put("v1", "Secret", "h0", json!({ "stringData": data })).await;
    let table = [
        ("ssl-redirect", "true", "/a?b", 308, "https://h0:PORT/a?b"),
        ("ssl-redirect", "true", "/", 200, ""),
        ("force-ssl-redirect", "true", "/", 308, "https://h2:PORT/"),
        ("force-ssl-redirect", "true", "/.well-known/acme-challenge/x", 200, ""),
        ("app-root", "/ui", "/", 302, "/ui"),
        ("app-root", "/ui", "/ui", 200, ""),
        ("permanent-redirect", "https://b.test$request_uri", "/a?b", 301, "https://b.test/a?b"),
        ("temporal-redirect", "https://b.test", "/a", 302, "https://b.test"),
        ("whitelist-source-range", "192.0.2.0/24, 127.0.0.1", "/", 200, ""),
        ("allowlist-source-range", "192.0.2.0/24", "/", 403, ""),
        ("allowlist-source-range", "127.0.0.1, office", "/", 503, ""),
        ("denylist-source-range", "127.0.0.0/8", "/", 403, ""),
    ];
    for (number, (name, value, asked, status, location)) in table.into_iter().enumerate() {
        let host = format!("h{number}");
        serve(&world, &host, "/", pod.address, &[(name, value)]).await;
        let answer = send(&world, "GET", &host, asked, "").await;
        assert_eq!(answer.status(), status, "{host}");
        let found = answer.headers().get("location").map_or("", |it| it.to_str().unwrap());
        assert_eq!(found, location.replace("PORT", &world.https.port().to_string()));
    }
}

#[tokio::test]
async fn a_body_is_limited_with_or_without_a_length() {
    let world = World::start().await;
    let pod = Pod::start("web").await;
    serve(&world, "web", "/", pod.address, &[("proxy-body-size", "1K")]).await;
    for (length, status) in [(1024, 200), (1025, 413)] {
        let body = "x".repeat(length);
        assert_eq!(
            Client::connect(world.http).await.ask("POST", "web", "/", &body).await.0,
            status
        );
        let mut stream = connect(world.http).await;
        let head = "POST / HTTP/1.1\r\nhost: web\r\ntransfer-encoding: chunked\r\n\r\n";
        stream
            .write_all(format!("{head}{length:x}\r\n{body}\r\n0\r\n\r\n").as_bytes())
            .await
            .unwrap();
        let mut answer = [0; 12];
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&answer), format!("HTTP/1.1 {status}"));
    }
}

#[tokio::test]
async fn only_listed_origins_get_cors_headers() {
    let world = World::start().await;
    let pod = Pod::start("web").await;
    serve(
        &world,
        "web",
        "/",
        pod.address,
        &[("enable-cors", "true"), ("cors-allow-origin", "https://*.a.test")],
    )
    .await;
    for (method, status) in [("OPTIONS", 204), ("GET", 200)] {
        let answer = send(&world, method, "web", "/", "https://x.a.test").await;
        assert_eq!(answer.status(), status);
        assert_eq!(answer.headers()["access-control-allow-origin"], "https://x.a.test");
        let other = send(&world, method, "web", "/", "https://x.a.test.b.test").await;
        assert!(!other.headers().contains_key("access-control-allow-origin"));
    }
}

#[tokio::test]
async fn a_pod_has_as_long_as_the_read_timeout_says() {
    let clock = ManualClock::new();
    let world = World::with(clock.clone(), 100).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let http = world.http;
    let mut waiting = Vec::new();
    for (host, seconds) in [("long", "600"), ("short", "5")] {
        serve(
            &world,
            host,
            "/",
            listener.local_addr().unwrap(),
            &[("proxy-read-timeout", seconds)],
        )
        .await;
        let answer = spawn(get(http, host, "/"));
        let mut pod = listener.accept().await.unwrap().0;
        pod.read_u8().await.unwrap();
        waiting.push((answer, pod));
    }
    clock.advance(Duration::from_secs(6));
    let (short, _pod) = waiting.pop().unwrap();
    assert_eq!(soon(short.join()).await.unwrap().0, 504);
    clock.advance(Duration::from_secs(100));
    let (long, mut pod) = waiting.pop().unwrap();
    pod.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    assert_eq!(soon(long.join()).await.unwrap().0, 200);
}

/// The proxy's own port for HTTPS stands in for a pod with TLS.
#[tokio::test]
async fn backends_with_tls_are_reached_and_any_host_has_a_certificate() {
    let world = World::start().await;
    let pod = Pod::start("web").await;
    serve(&world, "inner", "/", pod.address, &[]).await;
    connect(world.https).await;
    for protocol in ["https", "grpcs"] {
        serve(
            &world,
            protocol,
            "/",
            world.https,
            &[("backend-protocol", protocol), ("upstream-vhost", "inner")],
        )
        .await;
        let mut client = Client::connect(world.http).await;
        let request = Request::post("/").header("host", protocol).body(Full::from("123")).unwrap();
        assert_eq!(text(client.send(request).await).await.1, "web POST / 3 inner https 127.0.0.1");
    }
    let spec = json!({ "externalIPs": ["192.0.2.7"], "ports": [{ "port": 443 }] });
    world.put("v1", "Service", "other", json!({ "spec": spec })).await;
    eventually("the port is left to the Service", async || {
        TcpStream::connect(world.https).await.is_err()
    })
    .await;
}

#[tokio::test]
async fn the_reconciler_reports_a_missing_secret() {
    let world = World::start().await;
    let before = world.until("it has started", |all| Some(all.clone())).await;
    serve(&world, "mistyped", "/", world.http, &[]).await;
    let after = world.until("it is served", |all| Some(all.clone())).await;
    let reporter = ProblemReporter::default();
    let watches = reporter.watches();
    let mut woken = Vec::new();
    for change in before.changes_to(&after) {
        woken.extend(watches.iter().flat_map(|watch| watch.keys(&after, &change)));
    }
    assert_eq!(woken[0], ObjectKey::namespaced("shop", "mistyped"));
    reporter
        .reconcile(&Context::new("reporter", after, world.objects.clone()), &woken[0])
        .await
        .unwrap();
    let kind = GroupKind::new("", "Event");
    let event = world.until("an event", |all| {
        all.objects(&kind).find(|it| it.body["reportingComponent"] == "reporter")
    });
    assert_eq!(event.await.body["message"], "TLS Secret \"mistyped\" does not exist");
}

#[tokio::test]
async fn the_reconciler_reports_a_missing_class() {
    let world = World::start().await;
    let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let spec = json!({ "ingressClassName": "absent", "defaultBackend": backend });
    world.put("networking.k8s.io/v1", "Ingress", "lost", json!({ "spec": spec })).await;
    let kind = GroupKind::new("networking.k8s.io", "Ingress");
    let key = ObjectKey::namespaced("shop", "lost");
    let snapshot =
        world.until("it exists", |all| all.object(&kind, &key).map(|_| all.clone())).await;
    let context = Context::new("reporter", snapshot, world.objects.clone());
    ProblemReporter::default().reconcile(&context, &key).await.unwrap();
    let kind = GroupKind::new("", "Event");
    let event = world.until("an event", |all| {
        all.objects(&kind).find(|it| it.body["reason"] == "NoIngressClass")
    });
    let message = event.await.body["message"].to_string();
    assert!(message.contains("absent"), "{message}");
}
