//! Slow links, and machines that are gone.

use crate::world::{World, any, map};
use quorate_api_client::{Call, Channel, ClientOptions, Route};
use quorate_http::{Io, Monitored};
use quorate_seams::{RuntimeClock, SystemClock, TaskSet, timeout};
use quorate_test_support::netns::{on_machine, run};
use quorate_test_support::on_path;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::net::{TcpListener, TcpStream};

/// What a link of 1 Mbit/s carries in a second.
const RATE: usize = 125_000;
const SECOND: Duration = Duration::from_secs(1);
/// Each body needs this many seconds.
const PIECES: usize = 100;

/// A channel over such a link, to a server that stalls after it has read and written so many pieces.
fn slow_link(reads: usize, writes: usize) -> Channel {
    let (clock, tasks) = (RuntimeClock::shared(), TaskSet::new());
    let time = clock.clone();
    let route = Route::new(SECOND, move || {
        let ((near, mut far), clock) = (duplex(RATE), time.clone());
        tasks.spawn(async move {
            let mut piece = vec![0; RATE];
            for _ in 0..reads {
                clock.sleep(SECOND).await;
                far.read_exact(&mut piece).await.unwrap();
            }
            if reads == PIECES {
                let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", PIECES * RATE);
                far.write_all(head.as_bytes()).await.unwrap();
            }
            for _ in 0..writes {
                clock.sleep(SECOND).await;
                far.write_all(&piece).await.unwrap();
            }
            std::future::pending::<()>().await;
        });
        async { Ok(Box::new(near) as Box<dyn Io>) }
    });
    Channel::with_routes(ClientOptions::new(["http://far"]).unwrap(), clock, vec![route]).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_body_fails_only_without_progress() {
    let call = Call::post("/", vec![b' '; PIECES * RATE]);
    assert_eq!(slow_link(PIECES, PIECES).ask(&call).await.unwrap().1.len(), PIECES * RATE);
    for (reads, writes, reason) in [(20, 0, "no response"), (PIECES, 20, "waiting for data")] {
        let lost = slow_link(reads, writes).ask(&call).await.unwrap_err();
        assert!(lost.sent && lost.reason.contains(reason), "{lost}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_configured_address_is_tried_again_when_all_learned_servers_are_gone() {
    let world = World::new().await;
    let (first, second) = (world.server(any()).await, world.server(any()).await);
    let (client, configured) = (world.client(&[&first]), first.address());
    let silent = TcpListener::bind(any()).await.unwrap();
    let learned =
        [second.address(), silent.local_addr().unwrap()].map(|at| format!("https://{at}"));
    client.channel().set_further_servers(&learned).await.unwrap();
    first.stop().await;
    let created = client.create(&map("a", "")).await.unwrap();
    second.stop().await;
    let _successor = world.server(configured).await;
    client.get(&created.group_kind(), &created.key()).await.unwrap();
}

#[test]
fn a_connection_outlasts_a_reader_that_pauses_but_not_a_machine_that_is_gone() {
    let Some(()) = on_path(&["nft"]) else { return };
    let test = async {
        let (listener, clock) = (TcpListener::bind(any()).await.unwrap(), SystemClock::shared());
        let connect = async || {
            let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            (Monitored::with_limit(near, SECOND), listener.accept().await.unwrap())
        };
        let (mut idle, mut typing, mut full) = (connect().await, connect().await, connect().await);
        let bulk = vec![0; 32 << 20];
        assert!(timeout(&*clock, 2 * SECOND, full.0.write_all(&bulk)).await.is_none());
        run("nft add table ip gone");
        run("nft add chain ip gone in { type filter hook input priority 0 ; policy drop ; }");
        typing.0.write_all(b"ls").await.unwrap();
        let (idle, typing, full) =
            tokio::join!(idle.0.read_u8(), typing.0.read_u8(), full.0.write_all(&bulk));
        let errors = [idle.unwrap_err(), typing.unwrap_err(), full.unwrap_err()];
        for error in errors {
            assert_eq!(error.kind(), ErrorKind::TimedOut);
        }
    };
    on_machine(|| {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(test);
    });
}
