//! The latency of one write for thousands of watchers.

use super::ms;
use super::process::MiniKube;
use crate::Outcome;
use crate::figure::{print, quantile};
use crate::http::Connection;
use quorate::seams::spawn;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Barrier, watch};

/// Larger than any response here.
const READ_BUFFER_BYTES: usize = 4096;
const WATCHERS: usize = 5000;
const WRITES: u32 = 15;
const PATH: &str = "/api/v1/namespaces/default/configmaps";

/// Milliseconds until 99 % of the watchers have received the event, per write. The write's own
/// response arrives meanwhile.
pub(crate) async fn fan_out(server: &MiniKube) -> Outcome<()> {
    let mut writer = Connection::open(server.address, READ_BUFFER_BYTES).await?;
    let heard = Arc::new(Barrier::new(WATCHERS + 1));
    let (round, rounds) = watch::channel(Instant::now());
    let mut watchers = Vec::new();
    for _ in 0..WATCHERS {
        let mut connection = Connection::open(server.address, READ_BUFFER_BYTES).await?;
        connection
            .send("GET", &format!("{PATH}?watch=1&fieldSelector=metadata.name=told"), "")
            .await?;
        // Only the head of the response arrives, because the object does not exist yet.
        connection.piece().await?;
        watchers.push(spawn(listen(connection, rounds.clone(), heard.clone())));
    }
    let mut values = Vec::new();
    for number in 0..WRITES {
        round.send_replace(Instant::now());
        let body = format!(
            r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"told"}},"data":{{"n":"{number}"}}}}"#
        );
        let (method, path) =
            if number == 0 { ("POST", PATH.to_owned()) } else { ("PUT", format!("{PATH}/told")) };
        writer.ask(method, &path, &body).await?;
        heard.wait().await;
    }
    let mut all: Vec<Vec<f64>> = Vec::new();
    for watcher in watchers {
        all.push(watcher.join().await.ok_or("a task has ended early")??);
    }
    for write in 0..WRITES as usize {
        let round: Vec<f64> = all.iter().map(|times| times[write]).collect();
        values.push(quantile(&round, 0.99));
    }
    print("one write to 5,000 watchers, p99 of them", "ms", values);
    Ok(())
}

async fn listen(
    mut connection: Connection,
    rounds: watch::Receiver<Instant>,
    heard: Arc<Barrier>,
) -> Outcome<Vec<f64>> {
    let mut times = Vec::new();
    while times.len() < WRITES as usize {
        let told = connection.piece().await?;
        // Bookmarks arrive as well.
        if told.windows(6).any(|bytes| bytes == b"\"told\"") {
            let begin: Duration = rounds.borrow().elapsed();
            times.push(ms(begin));
            heard.wait().await;
        }
    }
    Ok(times)
}
