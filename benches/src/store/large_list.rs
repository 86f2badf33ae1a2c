//! `large-list`: five clients list all keys at the same time: in one response, in pages, and as a
//! stream.

use super::bench::{Bench, Side, load};
use super::table::Floor;
use super::wire::{Event, Method, Session};
use crate::Outcome;
use crate::usage::{peak_mib, reset_peak, resident_mib};
use futures::future::try_join_all;
use prost::Message;
use quorate_etcd::proto::etcdserverpb as pb;

const VALUE_BYTES: usize = 10_000;
const LISTS: usize = 5;
/// Number of keys per page.
const PAGE: i64 = 500;

/// How to read a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ListMode {
    Whole,
    Pages,
    Stream,
}

pub(crate) async fn run(bench: &mut Bench) -> Outcome<()> {
    let keys: u64 = if bench.options.quick { 15_000 } else { 150_000 };
    let figure = format!("{LISTS} lists of {keys} x 10 kB at once");
    for program in bench.programs.clone() {
        bench.say(&format!("{figure}: {}", program.name));
        let side = bench.side(&program, 1).await?;
        load(side.leader, keys, VALUE_BYTES).await?;
        for way in [ListMode::Whole, ListMode::Pages, ListMode::Stream] {
            // etcd supports streams only since 3.7.
            if way == ListMode::Stream && side.name != "ours" {
                continue;
            }
            let (how, memory): (_, &[Floor]) = match way {
                ListMode::Whole => ("one answer", &[]),
                ListMode::Pages => ("pages of 500", &[]),
                ListMode::Stream => ("streamed", &[Floor::AtMost(64.0)]),
            };
            let (extra, seconds) = measure(bench, &side, keys, way).await?;
            bench.add(format!("{figure}, {how}: extra RSS"), "MiB", memory, &side.name, extra);
            bench.add(format!("{figure}, {how}: time"), "s", &[], &side.name, seconds);
        }
    }
    Ok(())
}

/// The additional resident memory, and the seconds until the last list was complete.
async fn measure(bench: &Bench, side: &Side, keys: u64, way: ListMode) -> Outcome<(f64, f64)> {
    let pids = side.servers.pids();
    let before = resident_mib(&pids)?;
    reset_peak(&pids)?;
    let began = bench.clock.now();
    let lists = (0..LISTS).map(|_| list(side, way));
    for bytes in try_join_all(lists).await? {
        if bytes < keys * VALUE_BYTES as u64 {
            return Err(format!("a list had {bytes} bytes").into());
        }
    }
    let took = bench.clock.now() - began;
    Ok((peak_mib(&pids)? - before, took.as_secs_f64()))
}

/// Reads a list to its end and returns its size in bytes.
async fn list(side: &Side, way: ListMode) -> Outcome<u64> {
    let mut session = Session::open(side.leader).await?;
    let mut key = b"/bench/".to_vec();
    let mut bytes = 0;
    loop {
        let request = pb::RangeRequest {
            key: std::mem::take(&mut key).into(),
            range_end: b"/bench0".as_slice().into(),
            limit: if way == ListMode::Pages { PAGE } else { 0 },
            ..Default::default()
        };
        let method = match way {
            ListMode::Whole => Method::Range,
            ListMode::Stream => Method::RangeStream,
            ListMode::Pages => {
                let answer = session.call(Method::Range, request.encode_to_vec()).await?;
                bytes += answer.len() as u64;
                let answer = pb::RangeResponse::decode(&answer[..])?;
                let Some(last) = answer.kvs.last().filter(|_| answer.more) else {
                    return Ok(bytes);
                };
                key.extend_from_slice(&last.key);
                key.push(0);
                continue;
            }
        };
        return count(&mut session, method, &request.encode_to_vec()).await;
    }
}

/// Reads a response without storing it.
async fn count(session: &mut Session, method: Method, request: &[u8]) -> Outcome<u64> {
    session.connection.call(method, request, true);
    let mut bytes = 0;
    loop {
        session.turn().await?;
        while let Some(seen) = session.connection.next()? {
            let over = match seen {
                Event::Data { bytes: data, end, .. } => {
                    bytes += data.len() as u64;
                    end
                }
                Event::End { .. } => true,
            };
            if over {
                return Ok(bytes);
            }
        }
    }
}
