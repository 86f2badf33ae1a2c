//! Both ends of tunnels, on links of 1 Mbit/s in virtual time.

use super::*;
use futures::FutureExt;
use quorate_seams::{RuntimeClock, Seams, SharedClock, Task, TaskSet, spawn, timeout};
use std::future::pending;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, duplex, split};
use tokio::sync::watch;

const MINUTE: Duration = Duration::from_secs(60);

/// A server, and a node whose kubelet port echoes, while its other port reads nothing.
struct Fixture {
    tunnels: Tunnels,
    clock: SharedClock,
    /// Each session on the node has a receiver.
    sessions: watch::Sender<()>,
}

struct Link {
    is_cut: watch::Sender<bool>,
    server: Task<io::Result<()>>,
    node: Task<io::Result<()>>,
    _wires: TaskSet,
}

async fn wire(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    is_cut: watch::Receiver<bool>,
    clock: SharedClock,
) {
    let mut data = vec![0; 25_000];
    while let Ok(length @ 1..) = from.read(&mut data).await {
        clock.sleep(Duration::from_millis(200)).await;
        let is_cut = *is_cut.borrow();
        if !is_cut {
            let _ = to.write_all(&data[..length]).await;
        }
    }
    pending::<()>().await;
}

impl Fixture {
    fn new() -> Self {
        let mut seams = Seams::system();
        seams.clock = RuntimeClock::shared();
        Self {
            tunnels: Tunnels::new(&seams),
            clock: seams.clock,
            sessions: watch::Sender::default(),
        }
    }

    fn connect(&self) -> Link {
        let ((server, one), (mut node, other)) = (duplex(100_000), duplex(100_000));
        let (one, other, is_cut, wires) =
            (split(one), split(other), watch::Sender::new(false), TaskSet::new());
        for (from, to) in [(one.0, other.1), (other.0, one.1)] {
            wires.spawn(wire(from, to, is_cut.subscribe(), self.clock.clone()));
        }
        let (tunnels, clock, sessions) =
            (self.tunnels.clone(), self.clock.clone(), self.sessions.clone());
        let accept: Accept = Arc::new(move |port, io| {
            let session = sessions.subscribe();
            async move {
                let (_session, (mut from, mut to)) = (session, split(io));
                match port {
                    Port::Kubelet => drop(tokio::io::copy(&mut from, &mut to).await),
                    Port::Network => pending().await,
                }
            }
            .boxed()
        });
        let server = spawn(async move { tunnels.serve("edge", None, Box::new(server)).await });
        let node = spawn(async move {
            node.read_u64().await?;
            connection::serve(Box::new(node), &accept, Duration::ZERO, &clock).await
        });
        Link { is_cut, server, node, _wires: wires }
    }

    async fn open(&self, port: Port) -> Box<dyn Io> {
        self.within_a_minute(self.tunnels.wait_for_stream("edge", port)).await
    }

    async fn within_a_minute<F: Future>(&self, future: F) -> F::Output {
        timeout(&*self.clock, MINUTE, future).await.expect("within a minute")
    }
}

/// Opens the tunnel of the node `edge` without a link.
pub(crate) async fn connect(tunnels: &Tunnels, accept: Accept) -> TaskSet {
    let ((server, mut node), tasks, table) = (duplex(4096), TaskSet::new(), tunnels.clone());
    tasks.spawn(async move { drop(table.serve("edge", None, Box::new(server)).await) });
    node.read_u64().await.unwrap();
    tasks.spawn(async move {
        drop(connection::serve(Box::new(node), &accept, MINUTE, &RuntimeClock::shared()).await);
    });
    tunnels.wait_for_stream("edge", Port::Network).await;
    tasks
}

async fn echoes(stream: Box<dyn Io>, repeats: usize) {
    let ((mut from, mut to), sent, mut back) =
        (split(stream), b"0123456789a".repeat(repeats), Vec::new());
    let send = async {
        to.write_all(&sent).await?;
        to.shutdown().await
    };
    tokio::try_join!(send, from.read_to_end(&mut back)).unwrap();
    assert!(back == sent, "{} of {} bytes", back.len(), sent.len());
}

#[tokio::test(start_paused = true)]
async fn bulk_passes_a_stream_that_is_not_read_which_ends_when_the_server_drops_it() {
    let fixture = Fixture::new();
    let _link = fixture.connect();
    let mut stuck = fixture.open(Port::Network).await;
    assert!(
        timeout(&*fixture.clock, 10 * MINUTE, stuck.write_all(&vec![0; 1 << 20])).await.is_none()
    );
    echoes(fixture.open(Port::Kubelet).await, 1_000_000).await;
    assert_eq!(fixture.sessions.receiver_count(), 1);
    drop(stuck);
    fixture.within_a_minute(fixture.sessions.closed()).await;
}

#[tokio::test(start_paused = true)]
async fn output_waits_for_a_late_reader() {
    let fixture = Fixture::new();
    let _link = fixture.connect();
    let mut stream = fixture.open(Port::Kubelet).await;
    stream.write_all(&vec![7; 560_000]).await.unwrap();
    stream.shutdown().await.unwrap();
    fixture.clock.sleep(10 * MINUTE).await;
    assert_eq!(stream.read_to_end(&mut Vec::new()).await.unwrap(), 560_000);
}

#[tokio::test(start_paused = true)]
async fn both_ends_notice_a_dead_link_within_a_minute() {
    let fixture = Fixture::new();
    let link = fixture.connect();
    let mut stream = fixture.open(Port::Kubelet).await;
    link.is_cut.send_replace(true);
    let ends = async {
        tokio::join!(
            stream.read_u8(),
            link.server.join(),
            link.node.join(),
            fixture.sessions.closed()
        )
    };
    assert!(matches!(
        fixture.within_a_minute(ends).await,
        (Err(_), Some(Err(_)), Some(Err(_)), ())
    ));
    assert!(!fixture.tunnels.has("edge"));
}

#[tokio::test(start_paused = true)]
async fn a_request_moves_from_a_forgotten_tunnel_to_the_next_one() {
    let fixture = Fixture::new();
    let forgotten = fixture.connect();
    echoes(fixture.open(Port::Kubelet).await, 1).await;
    forgotten.is_cut.send_replace(true);
    let again = async {
        forgotten.node.join().await;
        fixture.connect()
    };
    let (stream, _link) = tokio::join!(fixture.tunnels.open_here("edge", Port::Kubelet), again);
    echoes(stream.unwrap(), 1).await;
    assert!(forgotten.server.join().await.unwrap().is_ok() && fixture.tunnels.has("edge"));
}

#[tokio::test(start_paused = true)]
async fn a_node_cannot_open_a_stream() {
    let (fixture, (server, mut node)) = (Fixture::new(), duplex(4096));
    let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    // `POST https:/` on the first stream that is not the server's.
    let headers = [0, 0, 3, 1, 4, 0, 0, 0, 2, 0x83, 0x87, 0x84];
    node.write_all(&[&settings[..], &headers].concat()).await.unwrap();
    let error = fixture.tunnels.serve("edge", None, Box::new(server)).await.unwrap_err();
    assert!(error.to_string().contains("protocol error"), "{error}");
}
