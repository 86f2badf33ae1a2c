//! `watch`: the time from sending a write until the last of 10,000 watchers has its event.

use super::Options;
use super::data::{VALUE_BYTES, key, put};
use super::server::Server;
use crate::Outcome;
use crate::figure::print;
use crate::usage::cpu_seconds;
use futures::future::try_join_all;
use futures::{StreamExt, stream};
use quorate_etcd::proto::etcdserverpb::{
    self as pb, kv_client::KvClient, watch_client::WatchClient,
};
use std::time::Instant;

/// Each stream has its own connection.
const STREAMS: usize = 100;
const WATCHES_PER_STREAM: usize = 100;
const WATCHERS: usize = STREAMS * WATCHES_PER_STREAM;
const WRITES_PER_ROUND: usize = 30;

pub(super) async fn run(options: &Options) -> Outcome<()> {
    let server = Server::start(options).await?;
    let create = pb::WatchCreateRequest { key: key(0).into(), ..Default::default() };
    let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
    let requests = vec![pb::WatchRequest { request_union }; WATCHES_PER_STREAM];
    let mut streams = Vec::new();
    for _ in 0..STREAMS {
        let mut client = WatchClient::connect(server.url.clone()).await?;
        let requests = stream::iter(requests.clone()).chain(stream::pending());
        let mut responses = client.watch(requests).await?.into_inner();
        for _ in 0..WATCHES_PER_STREAM {
            responses.message().await?.ok_or("a watch was not confirmed")?;
        }
        streams.push((client, responses));
    }
    let mut kv = KvClient::connect(server.url.clone()).await?;
    let (cpu, mut times) = (cpu_seconds(server.pid())?, Vec::new());
    for _ in 0..options.rounds * WRITES_PER_ROUND {
        let begin = Instant::now();
        kv.put(put(0, VALUE_BYTES)).await?;
        let received = streams.iter_mut().map(|(_, responses)| async {
            let mut events = 0;
            while events < WATCHES_PER_STREAM {
                events += responses.message().await?.ok_or("a watch has ended")?.events.len();
            }
            Outcome::Ok(())
        });
        try_join_all(received).await?;
        times.push(begin.elapsed().as_secs_f64() * 1e3);
    }
    let cpu = (cpu_seconds(server.pid())? - cpu) * 1e6 / (times.len() * WATCHERS) as f64;
    print(format!("one write to {WATCHERS} watchers"), "ms", times);
    print("the same: server CPU per event", "us", [cpu]);
    Ok(())
}
