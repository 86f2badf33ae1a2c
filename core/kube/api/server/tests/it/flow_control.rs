//! Clients that use too many resources: they do not read, send long bodies slowly, send requests that hang, or open
//! very many connections. The server holds little for each of them and no more than the limit for all, and serves
//! everybody else as before.

use crate::client::{Client, Header, JSON, MERGE, events, map, respond};
use crate::world::{self, create, empty_objects};
use futures::FutureExt;
use futures::future::join_all;
use http_body_util::BodyExt;
use quorate_macros::async_impl;
use quorate_resources::{Admission, Claims, Error, Object, Objects, Operation};
use quorate_seams::{ManualClock, Seams, spawn};
use quorate_server::access::{Access, Tokens};
use quorate_server::{Api, Server, ServerOptions};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::Semaphore;

const MAPS: &str = "/api/v1/configmaps";
/// Enough objects for a response that exceeds the kernel's buffers.
const OBJECTS: usize = 200;
const OBJECT_KIB: usize = 128;
const LIMIT: usize = 8 << 20;
/// How much the limit may be exceeded, by pieces that were produced at the same time.
const MARGIN: usize = 2 << 20;
const SILENT: usize = 40;
/// The most bytes of a body.
const MAX_BODY_BYTES: usize = 3 << 20;
const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io";

pub(crate) const ALICE: Header = ("authorization", "Bearer alice-token");
pub(crate) const MALLORY: Header = ("authorization", "Bearer mallory-token");

pub(crate) fn config_map(name: &str, kib: usize) -> Value {
    json!({ "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": name, "namespace": "default" },
        "data": { "a": "x".repeat(kib * 1024) } })
}

async fn serve() -> Server {
    let objects = world::objects(Seams::system()).await;
    for number in 0..OBJECTS {
        create(&objects, config_map(&format!("m{number:03}"), OBJECT_KIB)).await;
    }
    start(objects).await
}

async fn start(objects: Objects) -> Server {
    start_with(objects, ServerOptions::new().max_unread_bytes(LIMIT)).await
}

/// Serves objects to Alice, and to Mallory, who abuses the server.
pub(crate) async fn start_with(objects: Objects, options: ServerOptions) -> Server {
    let tokens = "alice-token,alice,1,system:masters\nmallory-token,mallory,2,system:masters\n";
    let access = Access::new().with_authenticator(Arc::new(Tokens::parse(tokens).unwrap()));
    Server::start_with(Api::new(objects).with_access(access), "127.0.0.1:0", options).await.unwrap()
}

/// Requests a large response and never reads it.
async fn silent(address: SocketAddr, number: usize) -> TcpStream {
    let query = ["", "?watch=true", "?limit=500", "?watch=true&labelSelector=!none"][number % 4];
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    let mut stream = socket.connect(address).await.unwrap();
    let request = format!(
        "GET {MAPS}{query} HTTP/1.1\r\nhost: test\r\nauthorization: Bearer mallory-token\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

async fn ask(client: &mut Client, path: &str, accept: &str) -> Value {
    let headers = [ALICE, ("accept", accept)];
    let (code, answer) = client.ask("GET", path, &headers, "").await;
    assert_eq!(code, 200, "{path}");
    answer
}

/// The value of a metric.
async fn metric(client: &mut Client, name: &str) -> usize {
    let page = ask(client, "/metrics", "*/*").await;
    let page = page.as_str().unwrap();
    let line = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("{name} in {page}")).parse().unwrap()
}

#[tokio::test]
async fn stalled_readers_stay_within_the_memory_limit_and_delay_nobody() {
    let server = serve().await;
    let address = server.address();
    let streams = join_all((0..SILENT).map(|number| silent(address, number))).await;
    let mut alice = Client::to(address).await;
    let (mut most, mut cut_off) = (0, 0);
    // Clients that do not read are disconnected when others of the same user need memory.
    while cut_off < SILENT / 8 {
        let list = ask(&mut alice, MAPS, "application/json").await;
        assert_eq!(list["items"].as_array().unwrap().len(), OBJECTS);
        most = most.max(metric(&mut alice, "apiserver_client_backlog_bytes").await);
        cut_off = metric(&mut alice, "apiserver_clients_cut_off_total").await;
    }
    assert!(most > LIMIT / 4, "something is held: {most}");
    assert!(most <= LIMIT + MARGIN, "{most} bytes are held");
    drop(streams);
    while metric(&mut alice, "apiserver_client_backlog_bytes").await > MARGIN {}
    server.stop().await;
}

#[tokio::test]
async fn pages_end_where_they_become_large() {
    let server = serve().await;
    let mut alice = Client::to(server.address()).await;
    for (accept, expected) in [("application/json", 5..=8), (TABLE, 1..=1)] {
        let (mut names, mut pages, mut token) = (Vec::new(), 0, String::new());
        loop {
            let path = format!("{MAPS}?limit=500&continue={token}");
            let page = ask(&mut alice, &path, accept).await;
            let rows = page["items"].as_array().or_else(|| page["rows"].as_array()).unwrap();
            let name = |row: &Value| {
                let object = row.get("object").unwrap_or(row);
                object["metadata"]["name"].as_str().unwrap().to_owned()
            };
            names.extend(rows.iter().map(name));
            pages += 1;
            let Some(next) = page["metadata"]["continue"].as_str() else { break };
            assert_eq!(page["metadata"]["remainingItemCount"], OBJECTS - names.len());
            token = next.to_owned();
        }
        let all: Vec<String> = (0..OBJECTS).map(|number| format!("m{number:03}")).collect();
        assert_eq!(names, all, "{accept}");
        assert!(expected.contains(&pages), "{pages} pages of about 4 MiB");
    }
    // A whole list as a table is sent in pieces.
    let whole = ask(&mut alice, MAPS, TABLE).await;
    assert_eq!(whole["rows"].as_array().unwrap().len(), OBJECTS);
    assert_eq!(whole["columnDefinitions"][0]["name"], "Name");
    let none = ask(&mut alice, "/api/v1/secrets", TABLE).await;
    assert_eq!((&none["kind"], &none["rows"]), (&json!("Table"), &json!([])));
}

#[tokio::test]
async fn a_watch_sends_all_initial_events_before_changes() {
    let server = serve().await;
    let mut alice = Client::to(server.address()).await;
    let path = format!(
        "{MAPS}?watch=true&allowWatchBookmarks=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan"
    );
    let mut watch = alice.send("GET", &path, &[ALICE], "").await.into_body();
    let mut other = Client::to(server.address()).await;
    let one = "/api/v1/namespaces/default/configmaps/m199";
    let changed = other.send("PATCH", one, &[ALICE, MERGE], r#"{"data":{"a":"changed"}}"#).await;
    assert_eq!(changed.status(), 200);
    let mut text = Vec::new();
    while !text.ends_with(b"}\n") || !text.windows(7).rev().take(4096).any(|it| it == b"changed") {
        text.extend_from_slice(&watch.frame().await.unwrap().unwrap().into_data().unwrap());
    }
    let kinds: Vec<Value> = events(&text).map(|event| event["type"].clone()).collect();
    assert!(kinds[..OBJECTS].iter().all(|kind| kind == "ADDED"), "{kinds:?}");
    assert_eq!(kinds[OBJECTS..], ["BOOKMARK", "MODIFIED"]);
}

/// Blocks the creation of objects whose names begin with `slow`.
#[derive(Debug)]
struct Gate {
    waiting: AtomicUsize,
    open: Semaphore,
}

#[async_impl]
impl Admission for Gate {
    fn name(&self) -> &'static str {
        "Gate"
    }

    async fn admit(
        &self,
        _: &Objects,
        _: Operation,
        object: &mut Object,
        _: Option<&Object>,
    ) -> Result<Claims, Error> {
        if object.metadata.name.starts_with("slow") {
            self.waiting.fetch_add(1, Ordering::Relaxed);
            self.open.acquire().await.unwrap().forget();
        }
        Ok(Claims::default())
    }
}

/// Creates an object; returns the status code.
async fn post(address: SocketAddr, token: Header, map: Value) -> u16 {
    let path = "/api/v1/namespaces/default/configmaps";
    let mut client = Client::to(address).await;
    client.send("POST", path, &[token, JSON], map.to_string()).await.status().as_u16()
}

#[tokio::test]
async fn hanging_requests_of_one_user_leave_permits_for_others() {
    const MAX_CONCURRENT: usize = 256;
    const SENT: usize = MAX_CONCURRENT + 40;
    let gate = Arc::new(Gate { waiting: AtomicUsize::new(0), open: Semaphore::new(0) });
    let server = start(world::objects(Seams::system()).await.with_admission(gate.clone())).await;
    let address = server.address();
    let slow = (0..SENT)
        .map(|number| spawn(post(address, MALLORY, map(&format!("slow-{number}")))).join());
    let slow = spawn(join_all(slow.collect::<Vec<_>>()));
    while gate.waiting.load(Ordering::Relaxed) < MAX_CONCURRENT {
        tokio::task::yield_now().await;
    }
    for number in 0..20 {
        assert_eq!(post(address, ALICE, map(&format!("quick-{number}"))).await, 201);
    }
    assert_eq!(
        gate.waiting.load(Ordering::Relaxed),
        MAX_CONCURRENT,
        "further ones wait for their turn"
    );
    gate.open.add_permits(SENT);
    let codes = slow.join().await.unwrap();
    assert!(codes.iter().all(|code| *code == Some(201)), "{codes:?}");
}

#[tokio::test]
async fn large_bodies_are_not_read_without_a_permit() {
    const LENGTH: usize = 512 * 1024;
    /// The server keeps as many permits free for other users.
    const MAX_CONCURRENT: usize = 4;
    const SENT: usize = 3 * MAX_CONCURRENT;
    const WAITING: &str = r#"apiserver_flowcontrol_current_inqueue_requests{flow_schema="users",priority_level="long-writes"}"#;
    let long = |name: &str| {
        let mut long = map(name);
        long["data"]["a"] = json!("x".repeat(LENGTH));
        long
    };
    let gate = Arc::new(Gate { waiting: AtomicUsize::new(0), open: Semaphore::new(0) });
    let server = start(world::objects(Seams::system()).await.with_admission(gate.clone())).await;
    let address = server.address();
    let slow = (0..SENT)
        .map(|number| spawn(post(address, MALLORY, long(&format!("slow-{number}")))).join());
    let slow = spawn(join_all(slow.collect::<Vec<_>>()));
    let mut alice = Client::to(address).await;
    while metric(&mut alice, WAITING).await < SENT - MAX_CONCURRENT
        || gate.waiting.load(Ordering::Relaxed) < MAX_CONCURRENT
    {}
    let held = metric(&mut alice, "apiserver_client_backlog_bytes").await;
    let room = (SENT - MAX_CONCURRENT + 1) * LENGTH;
    assert!(
        held < room,
        "{held} bytes: there is room for those that wait, and what was decoded is gone"
    );
    assert_eq!(post(address, ALICE, long("quick")).await, 201);
    gate.open.add_permits(SENT);
    let codes = slow.join().await.unwrap();
    assert!(codes.iter().all(|code| *code == Some(201)), "{codes:?}");
}

#[tokio::test]
async fn a_watch_ends_within_the_hour_whatever_its_client_wants() {
    let clock = ManualClock::new();
    let api = Api::new(empty_objects(Seams { clock: clock.clone(), ..Seams::system() }));
    for (wish, least, most) in
        [("", 1800, 3600), ("&timeoutSeconds=5", 5, 5), ("&timeoutSeconds=86400", 3600, 3600)]
    {
        let mut changes = respond(&api, &format!("{MAPS}?watch=true{wish}")).await.into_body();
        assert!(changes.frame().now_or_never().is_none());
        clock.advance(Duration::from_secs(least - 1));
        assert!(changes.frame().now_or_never().is_none(), "{wish}");
        clock.advance(Duration::from_secs(most - least + 1));
        assert!(changes.frame().now_or_never().expect("an end").is_none(), "{wish}");
    }
}

/// Announces a body of the maximum size, but never sends its last byte.
async fn unfinished(address: SocketAddr) {
    let head = format!(
        "POST /api/v1/namespaces/default/configmaps HTTP/1.1\r\nhost: test\r\ncontent-length: {MAX_BODY_BYTES}\r\n\
         authorization: Bearer mallory-token\r\ncontent-type: application/json\r\n\r\n"
    );
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    // This fails when the server closes the connection.
    let _ = stream.write_all(&vec![b' '; MAX_BODY_BYTES - 1]).await;
    std::future::pending::<()>().await;
}

#[tokio::test]
async fn bodies_that_do_not_end_take_no_more_than_the_limit() {
    let server = start(world::objects(Seams::system()).await).await;
    let address = server.address();
    let bodies: Vec<_> = (0..SILENT).map(|_| spawn(unfinished(address))).collect();
    let mut alice = Client::to(address).await;
    while metric(&mut alice, "apiserver_client_backlog_bytes").await < MAX_BODY_BYTES {}
    assert_eq!(post(address, ALICE, map("quick")).await, 201);
    let (mut most, mut cut_off) = (0, 0);
    // Each disconnection makes room for the next client.
    while cut_off < 2 {
        most = most.max(metric(&mut alice, "apiserver_client_backlog_bytes").await);
        cut_off = metric(&mut alice, "apiserver_clients_cut_off_total").await;
    }
    assert!(most <= LIMIT, "{most} bytes are held");
    drop(bodies);
    server.stop().await;
}

#[tokio::test]
async fn one_user_cannot_exhaust_the_connections() {
    const MAX_CONCURRENT: usize = 20;
    let options = ServerOptions::new().max_unread_bytes(LIMIT).max_connections(MAX_CONCURRENT);
    let server = start_with(world::objects(Seams::system()).await, options).await;
    let mut watches = Vec::new();
    for _ in 0..MAX_CONCURRENT {
        let mut mallory = Client::to(server.address()).await;
        let watch = mallory.send("GET", &format!("{MAPS}?watch=true"), &[MALLORY], "").await;
        assert_eq!(watch.status(), 200);
        watches.push((mallory, watch));
    }
    let mut alice = Client::to(server.address()).await;
    assert_eq!(ask(&mut alice, MAPS, "application/json").await["items"], json!([]));
    assert_eq!(metric(&mut alice, "apiserver_clients_cut_off_total").await, 1);
    drop(watches);
    server.stop().await;
}
