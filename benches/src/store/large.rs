//! `large`: puts of 4 KiB to a store with millions of keys during compactions, compared with a
//! store that was empty.

use super::bench::{Bench, Side};
use super::phase::Phases;
use super::put::Puts;
use super::table::Floor;
use super::wire::{Method, Random, Session, put_txn, range};
use crate::Outcome;
use crate::usage::resident_mib;
use futures::future::try_join_all;
use prost::Message;
use quorate_etcd::proto::etcdserverpb as pb;
use quorate_seams::SharedClock;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

const CLIENTS: usize = 256;
const VALUE: usize = 4096;
/// Value size of the initial keys, so that ten million of them fit on a small disk.
const FORMER_VALUE: usize = 64;
/// Puts per transaction when filling the store. They fit into the initial HTTP/2 window of a stream
/// (64 KiB).
const PUTS: usize = 500;
/// Only the disk limits how much can be stored.
const FLAGS: [&str; 4] = ["--quota-backend-bytes", "100000000000", "--max-txn-ops", "500"];
/// Number of connections that fill the store, and of transactions in flight on each.
const FILL_CONNECTIONS: u64 = 4;
const FILLS_IN_FLIGHT: usize = 8;
/// Time between the end of a compaction and the next one.
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) async fn run(bench: &mut Bench) -> Outcome<()> {
    let keys = bench.options.keys();
    let (many, none) = (format!("{keys} keys"), "empty store");
    let all = format!("put of 4 KiB, gRPC, {CLIENTS} clients, history compacted");
    for program in bench.programs.clone() {
        let side = bench.side_with(&program, 1, &FLAGS).await?;
        let small = load(bench, &side, &format!("{all}, {none}")).await?;
        drop(side);
        let side = bench.side_with(&program, 1, &FLAGS).await?;
        fill(bench, &side, &format!("{many} of {FORMER_VALUE} B")).await?;
        let large = load(bench, &side, &format!("{all}, {many}")).await?;
        let figure = format!("{all}, {many}: p99, times that of the {none}");
        bench.add(figure, "x", &[Floor::AtMost(2.0)], &side.name, large / small);
    }
    Ok(())
}

/// Creates all keys with small values.
async fn fill(bench: &mut Bench, side: &Side, figure: &str) -> Outcome<()> {
    bench.say(&format!("{figure}: {}", side.name));
    let (keys, began) = (bench.options.keys(), bench.clock.now());
    let share = keys.div_ceil(FILL_CONNECTIONS);
    let parts = (0..FILL_CONNECTIONS).map(|part| part * share..keys.min((part + 1) * share));
    try_join_all(parts.map(|part| put_all(side.leader, part))).await?;
    let took = bench.clock.now() - began;
    bench.add(format!("{figure}: time to fill"), "s", &[], &side.name, took.as_secs_f64());
    let disk = side.servers.disk_mib()?;
    bench.add(format!("{figure}: size on disk"), "MiB", &[], &side.name, disk);
    Ok(())
}

async fn put_all(server: SocketAddr, keys: Range<u64>) -> Outcome<()> {
    let (mut session, mut random) = (Session::open(server).await?, Random::new(keys.start));
    let txns = keys.clone().step_by(PUTS).map(|start| {
        let end = keys.end.min(start + PUTS as u64);
        put_txn(start..end, FORMER_VALUE, &mut random)
    });
    session.calls(Method::Txn, txns, FILLS_IN_FLIGHT, |_| ()).await
}

/// Puts to random keys during compactions. Returns the 99th percentile of the latency in
/// microseconds.
async fn load(bench: &mut Bench, side: &Side, figure: &str) -> Outcome<f64> {
    bench.say(&format!("{figure}: {}", side.name));
    // Almost every put needs more disk space, because few are to the same key.
    let (whole, keys) = (bench.options.duration(20, 60), bench.options.keys());
    let mut drive = bench.drive(CLIENTS);
    drive.phases = Phases { warm: whole / 3, measured: whole - whole / 3 };
    let puts = |connection| Puts::of(connection, keys, VALUE);
    let sample = tokio::select! {
        sample = drive.run(&side.servers, side.leader, &bench.clock, puts) => sample?,
        Err(error) = compact(side.leader, &bench.clock) => return Err(error),
    };
    bench.add_sample(figure, side, &sample, &[], &[]);
    let memory = resident_mib(&side.servers.pids())?;
    bench.add(format!("{figure}: RSS after"), "MiB", &[], &side.name, memory);
    Ok(sample.seen.quantile(0, 0.99))
}

/// Compacts the store repeatedly. Returns only if that fails.
async fn compact(server: SocketAddr, clock: &SharedClock) -> Outcome<()> {
    let (mut session, mut compacted) = (Session::open(server).await?, 0);
    loop {
        clock.sleep(PAUSE).await;
        let answer = session.call(Method::Range, range(0)).await?;
        let header = pb::RangeResponse::decode(&answer[..])?.header.ok_or("no header")?;
        if header.revision > compacted {
            compacted = header.revision;
            // etcd responds when the compaction is complete, ours compacts in the background.
            let request = pb::CompactionRequest { revision: compacted, physical: true };
            session.call(Method::Compact, request.encode_to_vec()).await?;
        }
    }
}
