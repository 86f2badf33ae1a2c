//! `large`: puts of 4 KiB to a store with millions of keys during compactions, compared with a
//! store that was empty.

use super::Options;
use super::data::{get, put};
use super::load::{Load, print_samples};
use super::server::Server;
use crate::Outcome;
use crate::figure::print;
use crate::usage::resident_mib;
use futures::future::try_join_all;
use quorate_etcd::proto::etcdserverpb::{self as pb, kv_client::KvClient};
use quorate_seams::{OsRandom, Random};
use std::time::Duration;

const CLIENTS: u64 = 256;
const CONNECTIONS: u64 = 32;
/// Small, so that ten million keys fit on a small disk.
const INITIAL_VALUE_BYTES: usize = 64;

pub(super) async fn run(options: &Options) -> Outcome<()> {
    let keys = options.keys.unwrap_or(10_000_000);
    let duration = Duration::from_secs(options.seconds.unwrap_or(40));
    for initial_keys in [0, keys] {
        let server = Server::start(options).await?;
        server.fill(initial_keys, INITIAL_VALUE_BYTES).await?;
        let connections = (0..CONNECTIONS).map(|_| KvClient::connect(server.url.clone()));
        let connections = try_join_all(connections).await?;
        let request = move |number: u64| {
            let mut kv = connections[(number % CONNECTIONS) as usize].clone();
            async move { Ok(kv.put(put(OsRandom.below(keys), 4096)).await.map(drop)?) }
        };
        let load = Load { clients: CLIENTS, duration, pid: server.pid() };
        let sample = tokio::select! {
            sample = load.run(request) => sample?,
            Err(error) = compact(&server) => return Err(error),
        };
        let name = format!("put of 4 KiB, {CLIENTS} clients, {initial_keys} initial keys");
        print_samples(&name, &[sample]);
        print(format!("{name}: memory"), "MiB", [resident_mib(server.pid())?]);
    }
    Ok(())
}

/// Compacts the store every second. Returns only if that fails.
async fn compact(server: &Server) -> Outcome<()> {
    let (mut kv, mut compacted) = (KvClient::connect(server.url.clone()).await?, 0);
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let revision = kv.range(get(0)).await?.into_inner().header.ok_or("no header")?.revision;
        if revision > compacted {
            kv.compact(pb::CompactionRequest { revision, physical: true }).await?;
            compacted = revision;
        }
    }
}
