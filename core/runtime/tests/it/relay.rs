//! A network between instances that can be slowed down and cut.

use quorate_runtime::Task;
use quorate_runtime::seams::{SystemClock, TaskSet, spawn};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

/// Each way. It leaves the time to cut the network between two steps of a protocol.
const DELAY: Duration = Duration::from_millis(60);

const JUMBO_BYTES: usize = 4000;

#[derive(Default)]
pub(crate) struct Network {
    pub(crate) is_slow: AtomicBool,
    pub(crate) is_cut: AtomicBool,
    /// Whether a connection hangs at the first packet of its caller that is larger than a probe.
    pub(crate) loses_jumbo_frames: AtomicBool,
}

impl Network {
    /// Passes the connections to one address on to another, until the task is dropped.
    pub(crate) async fn relay(self: &Arc<Self>, from: &str, to: &str) -> Task<()> {
        let listener = TcpListener::bind(from).await.unwrap();
        let network = Arc::clone(self);
        let to = to.to_owned();
        spawn(async move {
            let connections = TaskSet::new();
            while let Ok((caller, _)) = listener.accept().await {
                let Ok(callee) = TcpStream::connect(&to).await else { continue };
                caller.set_nodelay(true).unwrap();
                callee.set_nodelay(true).unwrap();
                let (from_caller, to_caller) = caller.into_split();
                let (from_callee, to_callee) = callee.into_split();
                connections.spawn(Arc::clone(&network).carry(from_caller, to_callee, JUMBO_BYTES));
                connections.spawn(Arc::clone(&network).carry(from_callee, to_caller, usize::MAX));
            }
        })
    }

    async fn carry(self: Arc<Self>, mut from: OwnedReadHalf, mut to: OwnedWriteHalf, jumbo: usize) {
        let clock = SystemClock::shared();
        let mut buffer = vec![0; 65536];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            if length > jumbo && self.loses_jumbo_frames.load(SeqCst) {
                std::future::pending::<()>().await;
            }
            if self.is_slow.load(SeqCst) {
                clock.sleep(DELAY).await;
            }
            if self.is_cut.load(SeqCst) || to.write_all(&buffer[..length]).await.is_err() {
                return;
            }
        }
    }
}
