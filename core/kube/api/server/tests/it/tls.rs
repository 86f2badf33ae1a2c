//! The socket: TLS with both versions of HTTP, and limits of connections.

use crate::client::{Client, read};
use crate::world::{World, empty_objects};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::Request;
use hyper::body::Frame;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use quorate_resources::Objects;
use quorate_seams::{Clock, ManualClock, OsDisk, Seams, SeededRandom};
use quorate_server::pki::Pki;
use quorate_server::{Api, Server, ServerOptions, ServerTls};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A world with TLS, and the directory with its certificates.
struct Secured {
    world: World,
    home: tempfile::TempDir,
}

impl Secured {
    async fn start() -> Self {
        let home = tempfile::tempdir().unwrap();
        Self { world: World::secured(home.path()).await, home }
    }

    /// A connection that trusts the cluster's authority and uses a user's certificate.
    async fn connect(&self, user: Option<&str>, protocol: &[u8]) -> TlsStream<TcpStream> {
        let home = self.home.path();
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(home.join("pki/ca.crt")).unwrap()).unwrap();
        let builder = quorate_tls::client_builder().unwrap().with_root_certificates(roots);
        let mut config = match user {
            None => builder.with_no_client_auth(),
            Some(user) => {
                let certificate =
                    CertificateDer::from_pem_file(home.join(format!("{user}.crt"))).unwrap();
                let key = PrivateKeyDer::from_pem_file(home.join(format!("{user}.key"))).unwrap();
                builder.with_client_auth_cert(vec![certificate], key).unwrap()
            }
        };
        config.alpn_protocols = vec![protocol.to_vec()];
        let stream = TcpStream::connect(self.world.server.address()).await.unwrap();
        let name = ServerName::try_from("127.0.0.1").unwrap();
        TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap()
    }

    /// The user name that the server reports, over HTTP/2 or HTTP/1.1.
    async fn who(&self, user: Option<&str>, token: Option<&str>, two: bool) -> (u16, Value) {
        let stream = self.connect(user, if two { b"h2" } else { b"http/1.1" }).await;
        let uri = "https://127.0.0.1/apis/authentication.k8s.io/v1/selfsubjectreviews";
        let mut request =
            Request::builder().method("POST").uri(uri).header("content-type", "application/json");
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request =
            request.header("host", "127.0.0.1").body(Full::new(Bytes::from("{}"))).unwrap();
        let io = TokioIo::new(stream);
        let response = if two {
            let (mut sender, connection) =
                http2::handshake(TokioExecutor::new(), io).await.unwrap();
            drop(quorate_seams::spawn_detached(connection));
            sender.send_request(request).await.unwrap()
        } else {
            let (mut sender, connection) = http1::handshake(io).await.unwrap();
            drop(quorate_seams::spawn_detached(connection));
            sender.send_request(request).await.unwrap()
        };
        let (code, answer) = read(response).await;
        let user = &answer["status"]["userInfo"]["username"];
        (code, if code == 201 { user.clone() } else { answer["reason"].clone() })
    }
}

#[tokio::test]
async fn certificates_and_tokens_authenticate_over_http1_and_http2() {
    let world = Secured::start().await;
    let long = "a".repeat(1_000_000);
    for two in [true, false] {
        let who = async |user, token| world.who(user, token, two).await;
        assert_eq!(who(Some("alice"), None).await, (201, json!("alice")));
        assert_eq!(who(None, Some("bob-token")).await, (201, json!("bob")));
        assert_eq!(
            who(Some("alice"), Some("bob-token")).await,
            (201, json!("alice")),
            "the certificate comes first"
        );
        assert_eq!(who(Some("eve"), None).await, (401, json!("Unauthorized")));
        assert_eq!(
            who(Some("eve"), Some("bob-token")).await,
            (201, json!("bob")),
            "one good one is enough"
        );
        assert_eq!(who(None, Some("guessed")).await, (401, json!("Unauthorized")));
        assert_eq!(who(None, None).await, (403, json!("Forbidden")), "anonymous");
        assert_eq!(who(Some("alice"), Some(&long)).await, (201, json!("alice")), "a long header");
    }
}

/// A frame of HTTP/2 with a short payload.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).unwrap();
    [&[0, 0, length, kind, flags][..], &stream.to_be_bytes(), payload].concat()
}

#[tokio::test]
async fn a_flood_of_stream_resets_ends_the_connection() {
    let world = Secured::start().await;
    let mut stream = world.connect(None, b"h2").await;
    let mut sent = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    sent.extend(frame(4, 0, 0, &[]));
    // `GET https /`, and its reset.
    let canceled = |id| [frame(1, 5, id, &[0x82, 0x87, 0x84]), frame(3, 0, id, &[0, 0, 0, 8])];
    sent.extend((1..20_000).step_by(2).flat_map(|id| canceled(id).concat()));
    // The server may close the connection before it has read everything.
    let _ = stream.write_all(&sent).await;
    let mut received = Vec::new();
    let _ = stream.read_to_end(&mut received).await;
    let ping = frame(6, 0, 0, &[0; 8]);
    let was_idle = received.windows(9).any(|head| head == &ping[..9]);
    assert!(!was_idle, "the server has read all of it, and waited for more");
    assert_eq!(world.who(Some("alice"), None, true).await.0, 201);
}

#[tokio::test]
async fn a_burst_of_stream_resets_keeps_the_connection() {
    const HEADERS: u8 = 1;
    const RESET: u8 = 3;
    const SETTINGS: u8 = 4;
    const GO_AWAY: u8 = 7;
    let world = Secured::start().await;
    let mut stream = world.connect(Some("alice"), b"h2").await;
    // `GET https /`.
    let ask = |stream| frame(HEADERS, 5, stream, &[0x82, 0x87, 0x84]);
    let cancel = |stream| frame(RESET, 0, stream, &[0, 0, 0, 8]);
    let mut sent = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    sent.extend(frame(SETTINGS, 0, 0, &[]));
    // As many streams as may be open at once.
    sent.extend((1..500).step_by(2).flat_map(|stream| [ask(stream), cancel(stream)].concat()));
    sent.extend(ask(501));
    stream.write_all(&sent).await.unwrap();
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.unwrap();
        let [a, b, c, kind, _, number @ ..] = head;
        let length = usize::try_from(u32::from_be_bytes([0, a, b, c])).unwrap();
        stream.read_exact(&mut vec![0; length]).await.unwrap();
        assert_ne!(kind, GO_AWAY, "the connection is ended");
        if (kind, u32::from_be_bytes(number)) == (HEADERS, 501) {
            break;
        }
    }
}

fn objects(clock: Arc<ManualClock>) -> Objects {
    empty_objects(Seams { clock, random: Arc::new(SeededRandom::new(7)), disk: Arc::new(OsDisk) })
}

#[tokio::test]
async fn a_silent_handshake_ends_in_bounded_time() {
    let clock = ManualClock::new();
    let home = tempfile::tempdir().unwrap();
    let pki = Pki::open(home.path(), &["localhost".to_owned()], clock.wall()).unwrap();
    let tls = ServerTls::new(pki.server.certificate.as_bytes(), pki.server.key.as_bytes(), None);
    let options = ServerOptions::new().tls(tls.unwrap());
    let api = Api::new(objects(clock.clone()));
    let server = Server::start_with(api, "127.0.0.1:0", options).await.unwrap();
    let mut stream = TcpStream::connect(server.address()).await.unwrap();
    let real = Seams::system().clock;
    // The test advances the clock repeatedly, because it cannot see when the server starts to wait.
    let mut byte = [0];
    let ended = async {
        loop {
            let read =
                quorate_seams::timeout(&*real, Duration::from_millis(5), stream.read(&mut byte));
            match read.await {
                Some(read) => return read,
                None => clock.advance(Duration::from_secs(1)),
            }
        }
    };
    let ended = quorate_seams::timeout(&*real, Duration::from_secs(30), ended).await;
    assert!(matches!(ended.expect("it ends"), Ok(0) | Err(_)));
    server.stop().await;
}

#[tokio::test]
async fn there_are_never_more_connections_than_allowed() {
    let api = Api::new(objects(ManualClock::new()));
    let options = ServerOptions::new().max_connections(1);
    let server = Server::start_with(api, "127.0.0.1:0", options).await.unwrap();
    let mut first = Client::to(server.address()).await;
    assert_eq!(first.get("/version").await.0, 200);
    let mut second = Client::to(server.address()).await;
    let mut waiting = Box::pin(second.get("/version"));
    // The first connection is still served; the second one is not, however often the first is used.
    for _ in 0..20 {
        assert_eq!(first.get("/version").await.0, 200);
        assert!(futures::poll!(&mut waiting).is_pending());
    }
    drop(first);
    assert_eq!(waiting.await.0, 200);
    server.stop().await;
}

#[tokio::test]
async fn uploads_that_wait_for_memory_do_not_stall_their_connection() {
    let world = Secured::start().await;
    let io = TokioIo::new(world.connect(Some("alice"), b"h2").await);
    let (sender, connection) = http2::handshake(TokioExecutor::new(), io).await.unwrap();
    let _running = quorate_seams::spawn(connection);
    // Without a length, each reserves the memory of the largest body.
    let uploads = (0..40).map(|_| {
        let parts = [Bytes::from(vec![b' '; 200_000]), Bytes::from("{}")];
        let frames = parts.map(|part| Ok::<_, Infallible>(Frame::data(part)));
        let request =
            Request::post("https://127.0.0.1/apis/authentication.k8s.io/v1/selfsubjectreviews");
        let request = request.header("content-type", "application/json");
        let request = request.body(StreamBody::new(futures::stream::iter(frames))).unwrap();
        let mut sender = sender.clone();
        async move { sender.send_request(request).await.unwrap().status().as_u16() }
    });
    let codes = quorate_test_support::soon(futures::future::join_all(uploads)).await;
    assert!(codes.contains(&201) && codes.iter().all(|it| [201, 429].contains(it)), "{codes:?}");
}

#[tokio::test]
async fn responses_have_no_empty_frames() {
    let frames = ["", "a", "", "", "b", ""].map(|part| Ok(Frame::data(Bytes::from(part))));
    let body = StreamBody::new(futures::stream::iter(frames)).boxed_unsync();
    let mut body = quorate_server::abort_on_error(hyper::Response::new(body)).into_body();
    for part in ["a", "b"] {
        assert_eq!(body.frame().await.unwrap().unwrap().into_data().unwrap(), part);
    }
    assert!(body.frame().await.is_none());
}
