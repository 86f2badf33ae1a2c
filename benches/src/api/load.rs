//! The latency of single requests under a load of 2,000 requests per second.

use super::ms;
use super::process::MiniKube;
use crate::Outcome;
use crate::figure::{print, quantile};
use crate::http::Connection;
use quorate::seams::spawn;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Larger than any response here.
const READ_BUFFER_BYTES: usize = 16384;
const CONNECTIONS: u32 = 20;
const REQUESTS_PER_SECOND: u32 = 2000;
/// One in this many requests is a create.
const CREATES: u32 = 10;
const MEASURED: Duration = Duration::from_secs(10);
const PATH: &str = "/api/v1/namespaces/default/configmaps";

/// Latencies in milliseconds. They start when the request was due, so that waiting for an earlier
/// slow request counts, but delays of this process's own timers do not.
#[derive(Default)]
struct Samples {
    gets: Vec<f64>,
    creates: Vec<f64>,
}

fn config_map(name: &str) -> String {
    let data = "x".repeat(200);
    format!(
        r#"{{"apiVersion":"v1","kind":"ConfigMap","metadata":{{"name":"{name}"}},"data":{{"a":"{data}"}}}}"#
    )
}

pub(crate) async fn requests(server: &MiniKube) -> Outcome<()> {
    let mut first = Connection::open(server.address, READ_BUFFER_BYTES).await?;
    first.ask("POST", PATH, &config_map("known")).await?;
    let begin = Instant::now() + Duration::from_millis(100);
    let asking = (0..CONNECTIONS).map(|at| spawn(one(server.address, at, begin)).join());
    let mut all = Samples::default();
    for seen in futures::future::join_all(asking).await {
        let seen = seen.ok_or("a task has ended early")??;
        all.gets.extend(seen.gets);
        all.creates.extend(seen.creates);
    }
    let [gets, creates] = [&all.gets, &all.creates].map(|values| [quantile(values, 0.99)]);
    print("get at 2,000 requests a second", "ms", all.gets);
    print("the same, p99", "ms", gets);
    print("create at 2,000 requests a second", "ms", all.creates);
    print("the same, p99", "ms", creates);
    Ok(())
}

/// Runs one client, which sends its share of the requests when they are due.
async fn one(address: SocketAddr, at: u32, begin: Instant) -> Outcome<Samples> {
    let mut connection = Connection::open(address, READ_BUFFER_BYTES).await?;
    let apart = Duration::from_secs(1) * CONNECTIONS / REQUESTS_PER_SECOND;
    let mut seen = Samples::default();
    let (mut due, mut number) = (begin + apart * at / CONNECTIONS, at);
    while due < begin + MEASURED {
        let waits = Instant::now() < due;
        tokio::time::sleep_until(due.into()).await;
        let sent = if waits { Instant::now() } else { due };
        if number % CREATES == 0 {
            let body = config_map(&format!("load-{at}-{number}"));
            connection.ask("POST", PATH, &body).await?;
            seen.creates.push(ms(sent.elapsed()));
        } else {
            connection.ask("GET", &format!("{PATH}/known"), "").await?;
            seen.gets.push(ms(sent.elapsed()));
        }
        due += apart;
        number += 1;
    }
    Ok(seen)
}
