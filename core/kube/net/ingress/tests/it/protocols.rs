//! Protocols beyond plain HTTP/1.1, malformed requests, and clients that are slow or silent.

use crate::client::{self, Client, text};
use crate::pod::Pod;
use crate::world::{World, path};
use futures::{SinkExt, StreamExt};
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_http::Io;
use quorate_seams::{ManualClock, SystemClock, Task, spawn, timeout};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, repeat, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsConnector;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{accept_async, client_async};

/// Routes every request to this pod.
async fn route_all(world: &World, pod: SocketAddr) {
    world.service("web", &[pod]).await;
    world.ingress("web", json!({ "rules": [{ "http": { "paths": [path("/", "web")] } }] })).await;
}

/// A socket that gets every request.
pub(crate) async fn raw_pod(world: &World) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    route_all(world, listener.local_addr().unwrap()).await;
    listener
}

async fn http2(stream: impl Io) -> (SendRequest<Full<Bytes>>, Task<()>) {
    let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    (sender, spawn(async move { drop(connection.await) }))
}

#[tokio::test]
async fn each_host_has_its_certificate_and_http_2() {
    let world = World::start().await;
    let pod = Pod::start("web").await;
    world.service("web", &[pod.address]).await;
    let mut roots = RootCertStore::empty();
    let mut tls = Vec::new();
    for host in ["a.test", "b.test"] {
        let made = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
        roots.add(CertificateDer::from(made.cert.der().to_vec())).unwrap();
        let data =
            json!({ "tls.crt": made.cert.pem(), "tls.key": made.signing_key.serialize_pem() });
        let secret = json!({ "type": "kubernetes.io/tls", "stringData": data });
        world.put("v1", "Secret", host, secret).await;
        tls.push(json!({ "hosts": [host], "secretName": host }));
    }
    let rules = json!([{ "http": { "paths": [path("/", "web")] } }]);
    world.ingress("web", json!({ "rules": rules, "tls": tls })).await;

    let config = ClientConfig::builder_with_provider(quorate_tls::provider().unwrap());
    let config = config.with_safe_default_protocol_versions().unwrap();
    let mut config = config.with_root_certificates(roots).with_no_client_auth();
    let connect = async |config: &ClientConfig, host: &str| {
        let name = ServerName::try_from(host.to_owned()).unwrap();
        let stream = client::connect(world.https).await;
        TlsConnector::from(Arc::new(config.clone())).connect(name, stream).await
    };
    for host in ["a.test", "b.test"] {
        let mut client = Client::over(connect(&config, host).await.unwrap()).await;
        let answer = client.ask("GET", host, "/", "").await;
        assert_eq!(answer, (200, format!("web GET / 0 {host} https 127.0.0.1")));
    }
    assert!(connect(&config, "c.test").await.is_err(), "the default one is not trusted");

    config.alpn_protocols = vec![b"h2".to_vec()];
    let (mut sender, _running) = http2(connect(&config, "a.test").await.unwrap()).await;
    let request = Request::post("https://a.test/x").header("cookie", "a".repeat(100_000));
    let request = request.body(Full::<Bytes>::from("123")).unwrap();
    let answer = text(sender.send_request(request).await.unwrap()).await;
    assert_eq!(answer, (200, "web POST /x 3 a.test https 127.0.0.1".to_owned()));
}

#[tokio::test]
async fn malformed_requests_are_refused_without_affecting_others() {
    let world = World::start().await;
    let pod = Pod::start("web").await;
    route_all(&world, pod.address).await;
    let mut neighbour = Client::connect(world.http).await;
    let (host, line) = ("host: a.test\r\n", "GET / HTTP/1.1\r\n");
    for malformed in [
        // TLS on a port without TLS.
        "\u{16}\u{3}\u{1}\r\n\r\n".to_owned(),
        format!("{line}host : a.test\r\n\r\n"),
        format!("{line}{host}transfer-encoding: gzip\r\n\r\n"),
        format!("{line}{host}content-length: 1\r\ncontent-length: 2\r\n\r\nab"),
        format!("{line}{host}{}\r\n", "x: y\r\n".repeat(1000)),
        format!("GET /{} HTTP/1.1\r\n{host}\r\n", "a".repeat(100_000)),
    ] {
        let (mut stream, mut answer) = (client::connect(world.http).await, Vec::new());
        // The proxy may close the connection before it has read everything.
        let _ = stream.write_all(malformed.as_bytes()).await;
        let _ = stream.read_to_end(&mut answer).await;
        let answer = String::from_utf8_lossy(&answer);
        let begin: String = malformed.chars().take(60).collect();
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 4"), "{begin:?}: {answer}");
        assert_eq!(neighbour.ask("GET", "a.test", "/", "").await.0, 200);
    }
}

#[tokio::test]
async fn a_websocket_goes_through_to_its_pod() {
    let world = World::with(SystemClock::shared(), 1).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let web = Pod::start("web").await;
    world.service("chat", &[listener.local_addr().unwrap()]).await;
    world.service("web", &[web.address]).await;
    let paths = json!([path("/", "chat"), path("/web", "web")]);
    world.ingress("chat", json!({ "rules": [{ "http": { "paths": paths } }] })).await;
    let _pod = spawn(async move {
        let mut socket = accept_async(listener.accept().await.unwrap().0).await.unwrap();
        while let Some(Ok(message)) = socket.next().await {
            let _ = socket.send(message).await;
        }
    });
    let stream = TcpStream::connect(world.http).await.unwrap();
    let (mut socket, answer) = client_async("ws://chat.test/room", stream).await.unwrap();
    assert_eq!(answer.status(), 101);
    // It holds its permit for as long as it is open: the next client has to wait.
    let http = world.http;
    let next = spawn(async move { client::get(http, "chat.test", "/web").await });
    for word in 0..100 {
        let word = Message::text(word.to_string());
        socket.send(word.clone()).await.unwrap();
        assert_eq!(socket.next().await.unwrap().unwrap(), word);
    }
    assert!(!next.is_finished());
    socket.close(None).await.unwrap();
    drop(socket);
    assert_eq!(next.join().await.unwrap().0, 200);
}

/// Reads the head of a request. Returns how many bytes of the body have come with it.
async fn read_head(stream: &mut TcpStream) -> usize {
    let (mut heard, mut length) = (vec![0; 64 * 1024], 0);
    loop {
        let more = stream.read(&mut heard[length..]).await.unwrap();
        assert_ne!(more, 0, "the request has no head");
        length += more;
        if let Some(end) = heard[..length].windows(4).position(|it| it == b"\r\n\r\n") {
            return length - end - 4;
        }
    }
}

#[tokio::test]
async fn grpc_web_reaches_a_pod_with_http_1_0_and_the_client_keeps_its_connection() {
    let world = World::start().await;
    let listener = raw_pod(&world).await;
    let _pod = spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            read_head(&mut stream).await;
            stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nuntil the end").await.unwrap();
        }
    });
    let mut client = Client::connect(world.http).await;
    for content in ["text/plain", "application/grpc-web+proto", "application/grpc-web-text"] {
        let request = Request::post("/").header("host", "a.test").header("content-type", content);
        let answer = client.send(request.body(Full::default()).unwrap()).await;
        assert_eq!(answer.version(), hyper::Version::HTTP_11);
        assert_eq!(text(answer).await, (200, "until the end".to_owned()), "{content}");
    }
}

#[tokio::test]
async fn a_client_may_send_everything_before_it_reads_the_answer() {
    // More than all buffers on the way can hold.
    const LENGTH: u64 = 64 * 1024 * 1024;
    let world = World::start().await;
    let listener = raw_pod(&world).await;
    let pod = spawn(async move {
        let mut stream = listener.accept().await.unwrap().0;
        let rest = LENGTH - u64::try_from(read_head(&mut stream).await).unwrap();
        let (reader, mut writer) = stream.split();
        let answer = async {
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {LENGTH}\r\n\r\n");
            writer.write_all(head.as_bytes()).await.unwrap();
            copy(&mut repeat(b'.').take(LENGTH), &mut writer).await.unwrap()
        };
        let request = async { copy(&mut reader.take(rest), &mut sink()).await.unwrap() };
        assert_eq!(tokio::join!(answer, request), (LENGTH, rest));
    });
    let (clock, mut stream) = (SystemClock::shared(), client::connect(world.http).await);
    let exchanged = timeout(&*clock, Duration::from_secs(60), async {
        let head = format!("POST / HTTP/1.1\r\nhost: a.test\r\ncontent-length: {LENGTH}\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        copy(&mut repeat(b'.').take(LENGTH), &mut stream).await.unwrap();
        copy(&mut (&mut stream).take(LENGTH), &mut sink()).await.unwrap()
    });
    assert_eq!(exchanged.await, Some(LENGTH), "both sides wait for each other");
    pod.join().await.unwrap();
}

#[tokio::test]
async fn a_slow_upload_does_not_time_out() {
    let clock = ManualClock::new();
    let world = World::with(clock.clone(), 100).await;
    let listener = raw_pod(&world).await;
    let mut stream = client::connect(world.http).await;
    let head = "POST / HTTP/1.1\r\nhost: a.test\r\ncontent-length: 3\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut pod = listener.accept().await.unwrap().0;
    assert_eq!(read_head(&mut pod).await, 0);
    for _ in 0..3 {
        clock.advance(Duration::from_secs(40));
        stream.write_all(b".").await.unwrap();
        pod.read_exact(&mut [0]).await.unwrap();
    }
    pod.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    let mut answer = [0; 12];
    stream.read_exact(&mut answer).await.unwrap();
    assert_eq!(&answer, b"HTTP/1.1 200");
}

#[tokio::test]
async fn an_idle_client_is_disconnected() {
    let world = World::start().await;
    let pod = Pod::start("web").await;
    route_all(&world, pod.address).await;
    let mut stream = client::connect(world.http).await;
    stream.write_all(b"GET / HTTP/1.1\r\nhost: a.test\r\n\r\n").await.unwrap();
    assert_ne!(stream.read(&mut [0; 1024]).await.unwrap(), 0);
    // hyper's timer follows the real time, so this takes the full minute.
    let mut rest = Vec::new();
    let clock = SystemClock::shared();
    let ended = timeout(&*clock, Duration::from_secs(150), stream.read_to_end(&mut rest));
    assert!(ended.await.is_some(), "the connection is still open");
}

#[tokio::test]
async fn grpc_reaches_pods_with_its_trailers() {
    let world = World::start().await;
    let pod = Pod::start("grpc").await;
    route_all(&world, pod.address).await;
    let (mut sender, _running) = http2(TcpStream::connect(world.http).await.unwrap()).await;
    for _ in 0..3 {
        let request = Request::post("http://grpc.test/shop.Cart/Add");
        let request = request.header("content-type", "application/grpc").header("te", "trailers");
        let request = request.body(Full::<Bytes>::from("12345")).unwrap();
        let answer =
            sender.send_request(request).await.unwrap().into_body().collect().await.unwrap();
        assert_eq!(answer.trailers().unwrap()["grpc-status"], "0");
        let text = String::from_utf8_lossy(&answer.to_bytes()).into_owned();
        assert_eq!(text, "grpc POST /shop.Cart/Add 5 grpc.test http 127.0.0.1");
    }
}

#[tokio::test]
async fn a_pod_gets_the_cookies_of_a_browser_in_one_line() {
    let world = World::start().await;
    let listener = raw_pod(&world).await;
    let (mut sender, _running) = http2(TcpStream::connect(world.http).await.unwrap()).await;
    // Browsers send each cookie on its own over HTTP/2.
    let request = Request::get("http://a.test/").header("cookie", "a=1").header("cookie", "b=2");
    let request = request.body(Full::<Bytes>::default()).unwrap();
    let _asked = spawn(async move { drop(sender.send_request(request).await) });
    let (mut pod, mut heard) = (listener.accept().await.unwrap().0, Vec::<u8>::new());
    while !heard.ends_with(b"\r\n\r\n") {
        assert_ne!(pod.read_buf(&mut heard).await.unwrap(), 0, "the request has no head");
    }
    let heard = String::from_utf8(heard).unwrap();
    assert!(heard.contains("\r\ncookie: a=1; b=2\r\n"), "{heard}");
}

const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const GO_AWAY: u8 = 7;

/// An HTTP/2 frame.
pub(crate) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// The type and the stream of the next frame.
pub(crate) async fn next_frame(stream: &mut TcpStream) -> (u8, u32) {
    let mut head = [0; 9];
    stream.read_exact(&mut head).await.unwrap();
    let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
    let mut payload = vec![0; usize::try_from(length).unwrap()];
    stream.read_exact(&mut payload).await.unwrap();
    (head[3], u32::from_be_bytes([head[5], head[6], head[7], head[8]]))
}

#[tokio::test]
async fn a_burst_of_stream_resets_keeps_the_connection_open() {
    let world = World::start().await;
    let pod = Pod::start("web").await;
    route_all(&world, pod.address).await;
    // `POST http /`, without a body.
    let call = |stream| frame(HEADERS, 5, stream, &[0x83, 0x86, 0x84]);
    let cancel = |stream| frame(RESET, 0, stream, &[0, 0, 0, 8]);
    let mut sent = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    sent.extend(frame(SETTINGS, 0, 0, &[]));
    sent.extend((1..300).step_by(2).flat_map(|stream| [call(stream), cancel(stream)].concat()));
    sent.extend(call(301));
    let mut stream = client::connect(world.http).await;
    stream.write_all(&sent).await.unwrap();
    loop {
        match next_frame(&mut stream).await {
            (HEADERS, 301) => break,
            (kind, _) => assert_ne!(kind, GO_AWAY, "the connection is ended"),
        }
    }
}
