//! `restart`: memory use with many keys, and the time until the first linearizable read after
//! SIGKILL.

use super::Options;
use super::data::{KEYS, VALUE_BYTES};
use super::server::Server;
use crate::Outcome;
use crate::figure::print;
use crate::usage::resident_mib;
use std::time::{Duration, Instant};

/// How long to wait before measuring the memory, so that the server is idle.
const SETTLE_TIME: Duration = Duration::from_secs(3);

pub(super) async fn run(options: &Options) -> Outcome<()> {
    let (mut server, keys) = (Server::start(options).await?, options.keys.unwrap_or(KEYS));
    server.fill(keys, VALUE_BYTES).await?;
    tokio::time::sleep(SETTLE_TIME).await;
    print(format!("{keys} keys of {VALUE_BYTES} B: memory"), "MiB", [resident_mib(server.pid())?]);
    let mut times = Vec::new();
    for _ in 0..options.rounds {
        server.restart()?;
        let begin = Instant::now();
        if server.first_read(keys / 2).await?.kvs.is_empty() {
            return Err("a key is missing after the restart".into());
        }
        times.push(begin.elapsed().as_secs_f64());
    }
    print(format!("kill -9 with {keys} keys: first read"), "s", times);
    Ok(())
}
