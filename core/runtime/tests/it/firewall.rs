//! A firewall in front of one port, which can drop new connections, forget open ones, and slow uploads down.
//!
//! It cannot see who calls. A test tells callers apart by when they connect, see [`Firewall::connections`].

use quorate_runtime::Task;
use quorate_runtime::seams::{SystemClock, TaskSet, spawn};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

pub(crate) struct Firewall {
    rules: watch::Sender<Rules>,
    _task: Task<()>,
}

#[derive(Default)]
struct Rules {
    /// Whether each connection passes, in the order in which they came.
    passes: Vec<bool>,
    is_closed: bool,
    upload_bytes_per_second: Option<u32>,
}

impl Firewall {
    pub(crate) async fn start(from: &str, to: &str) -> Self {
        let listener = TcpListener::bind(from).await.unwrap();
        let rules = watch::Sender::new(Rules::default());
        Self { _task: spawn(accept(listener, to.to_owned(), rules.clone())), rules }
    }

    /// How many connections have come so far.
    pub(crate) fn connections(&self) -> usize {
        self.rules.borrow().passes.len()
    }

    /// Drops the packets of the open connections, except for so many of the first ones.
    pub(crate) fn forget_all_but(&self, kept: usize) {
        self.rules.send_modify(|rules| rules.passes[kept..].fill(false));
    }

    /// Drops the packets of new connections.
    pub(crate) fn close(&self) {
        self.rules.send_modify(|rules| rules.is_closed = true);
    }

    /// Lets all connections pass again, with what they have sent meanwhile.
    pub(crate) fn heal(&self) {
        self.rules.send_modify(|rules| {
            rules.is_closed = false;
            rules.passes.fill(true);
        });
    }

    pub(crate) fn limit_uploads(&self, bytes_per_second: u32) {
        self.rules.send_modify(|rules| rules.upload_bytes_per_second = Some(bytes_per_second));
    }
}

async fn accept(listener: TcpListener, to: String, rules: watch::Sender<Rules>) {
    let connections = TaskSet::new();
    while let Ok((caller, _)) = listener.accept().await {
        let Ok(callee) = TcpStream::connect(&to).await else { continue };
        caller.set_nodelay(true).unwrap();
        callee.set_nodelay(true).unwrap();
        let number = rules.borrow().passes.len();
        rules.send_modify(|rules| rules.passes.push(!rules.is_closed));
        let rate = rules.borrow().upload_bytes_per_second;
        let (from_caller, to_caller) = caller.into_split();
        let (from_callee, to_callee) = callee.into_split();
        connections.spawn(carry(from_caller, to_callee, rules.subscribe(), number, rate));
        connections.spawn(carry(from_callee, to_caller, rules.subscribe(), number, None));
    }
}

async fn carry(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut rules: watch::Receiver<Rules>,
    number: usize,
    bytes_per_second: Option<u32>,
) {
    let clock = SystemClock::shared();
    let mut buffer = vec![0; 16384];
    loop {
        let length = from.read(&mut buffer).await.unwrap_or(0);
        // The end of a connection is a packet, too.
        if rules.wait_for(|rules| rules.passes[number]).await.is_err() || length == 0 {
            return;
        }
        if let Some(rate) = bytes_per_second {
            clock.sleep(Duration::from_secs(length as u64) / rate).await;
        }
        if to.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
}
