//! `large-list`: five clients list all keys at the same time: as a stream, in pages, and in one
//! response.

use super::Options;
use super::data::{all_keys, key};
use super::server::Server;
use crate::Outcome;
use crate::figure::print;
use crate::usage::growth_mib;
use futures::future::try_join_all;
use quorate_etcd::proto::etcdserverpb::{RangeRequest, kv_client::KvClient};
use std::time::Instant;

const LISTS: usize = 5;

pub(super) async fn run(options: &Options) -> Outcome<()> {
    let (server, keys) = (Server::start(options).await?, options.keys.unwrap_or(15_000));
    server.fill(keys, 10_000).await?;
    // The largest responses come last, because memory that they leave behind would hide growth.
    for (how, limit) in [("streamed", None), ("pages of 500", Some(500)), ("whole", Some(0))] {
        let (begin, lists) = (Instant::now(), (0..LISTS).map(|_| list(&server, limit)));
        let (counts, grown) = growth_mib(server.pid(), try_join_all(lists)).await?;
        if counts != [keys; LISTS] {
            return Err(format!("the lists have {counts:?} keys instead of {keys}").into());
        }
        let name = format!("{LISTS} lists of {keys} x 10 kB at once, {how}");
        print(format!("{name}: time"), "s", [begin.elapsed().as_secs_f64()]);
        print(format!("{name}: more memory"), "MiB", [grown]);
    }
    Ok(())
}

/// Counts the keys, by ranges with this limit or else by a stream.
async fn list(server: &Server, limit: Option<i64>) -> Outcome<u64> {
    let mut kv = KvClient::connect(server.url.clone()).await?.max_decoding_message_size(usize::MAX);
    let mut count = 0;
    let Some(limit) = limit else {
        let mut stream = kv.range_stream(all_keys()).await?.into_inner();
        while let Some(message) = stream.message().await? {
            count += message.range_response.map_or(0, |part| part.kvs.len() as u64);
        }
        return Ok(count);
    };
    loop {
        let request = RangeRequest { key: key(count).into(), limit, ..all_keys() };
        let page = kv.range(request).await?.into_inner();
        count += page.kvs.len() as u64;
        if !page.more {
            return Ok(count);
        }
    }
}
