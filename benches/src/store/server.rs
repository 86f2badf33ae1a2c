//! One member of `quorate-etcd` in a separate process.

use super::Options;
use super::data::{get, put};
use crate::Outcome;
use futures::{StreamExt, TryStreamExt, stream};
use quorate_etcd::proto::etcdserverpb::{self as pb, kv_client::KvClient};
use quorate_seams::unused_loopback;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const READY_TIMEOUT: Duration = Duration::from_secs(60);
const PUTS_PER_TXN: u16 = 100;
const TXNS_IN_FLIGHT: usize = 16;

/// The process, until this is dropped.
pub(super) struct Server {
    pub(super) url: String,
    command: Command,
    process: Child,
    _dir: TempDir,
}

impl Server {
    /// Starts the program in the directory of this one, and waits until it serves.
    pub(super) async fn start(options: &Options) -> Outcome<Self> {
        let program = std::env::current_exe()?.with_file_name("quorate-etcd");
        let (dir, addresses) = (tempfile::tempdir_in(&options.dir)?, unused_loopback(2)?);
        let [url, peer] = [0, 1].map(|at: usize| format!("http://{}", addresses[at]));
        let mut command = Command::new(&program);
        command.args(["--name", "m1", "--data-dir"]).arg(dir.path().join("m1"));
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--initial-cluster", &format!("m1={peer}")]);
        command.args(["--quota-backend-bytes", "100000000000"]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let process = command.spawn().map_err(|error| format!("{}: {error}", program.display()))?;
        let server = Self { url, command, process, _dir: dir };
        server.first_read(0).await?;
        Ok(server)
    }

    pub(super) fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Sends SIGKILL and starts the program again, without waiting until it serves.
    pub(super) fn restart(&mut self) -> Outcome<()> {
        self.process.kill()?;
        self.process.wait()?;
        self.process = self.command.spawn()?;
        Ok(())
    }

    /// Repeats a linearizable read until it succeeds.
    pub(super) async fn first_read(&self, key: u64) -> Outcome<pb::RangeResponse> {
        let deadline = Instant::now() + READY_TIMEOUT;
        let read = async || -> Outcome<_> {
            Ok(KvClient::connect(self.url.clone()).await?.range(get(key)).await?.into_inner())
        };
        loop {
            match read().await {
                Err(_) if Instant::now() < deadline => {}
                result => return result,
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    /// Creates keys from zero on, with values of this size.
    pub(super) async fn fill(&self, keys: u64, bytes: usize) -> Outcome<()> {
        let kv = &KvClient::connect(self.url.clone()).await?;
        let txn = |first: u64| async move {
            let puts =
                (first..keys.min(first + u64::from(PUTS_PER_TXN))).map(|key| pb::RequestOp {
                    request: Some(pb::request_op::Request::RequestPut(put(key, bytes))),
                });
            let txn = pb::TxnRequest { success: puts.collect(), ..Default::default() };
            kv.clone().txn(txn).await.map(drop)
        };
        let txns = stream::iter((0..keys).step_by(PUTS_PER_TXN.into())).map(txn);
        Ok(txns.buffer_unordered(TXNS_IN_FLIGHT).try_collect().await?)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
