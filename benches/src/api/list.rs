//! Listing 50,000 pods.

use super::process::MiniKube;
use crate::Outcome;
use crate::figure::print;
use crate::http::Connection;
use crate::usage::growth_mib;
use quorate::seams::spawn;
use std::net::SocketAddr;
use std::time::Instant;

const READ_BUFFER_BYTES: usize = 1 << 18;
const PODS: usize = 50_000;
const WRITERS: usize = 32;
const READS: usize = 5;
const PATH: &str = "/api/v1/namespaces/default/pods";

/// The throughput of an unpaginated list, and the additional memory that the server needs for it.
pub(crate) async fn pods(server: &MiniKube) -> Outcome<()> {
    let writers = (0..WRITERS).map(|first| spawn(fill(server.address, first)).join());
    for written in futures::future::join_all(writers).await {
        written.ok_or("a task has ended early")??;
    }
    let (mut rates, mut growth) = (Vec::new(), Vec::new());
    for _ in 0..READS {
        let begin = Instant::now();
        let (bytes, grown) = growth_mib(server.pid(), read(server.address)).await?;
        #[allow(clippy::cast_precision_loss, reason = "far below 2^52")]
        rates.push(bytes as f64 / 1e6 / begin.elapsed().as_secs_f64());
        growth.push(grown);
    }
    print("list of 50,000 pods", "MB/s", rates);
    print("more memory for one reader", "MiB", growth);
    Ok(())
}

/// Creates a share of the pods. No scheduler handles them.
async fn fill(address: SocketAddr, first: usize) -> Outcome<()> {
    let mut connection = Connection::open(address, READ_BUFFER_BYTES).await?;
    for number in (first..PODS).step_by(WRITERS) {
        let body = format!(
            r#"{{"apiVersion":"v1","kind":"Pod","metadata":{{"name":"pod-{number}","labels":{{"app":"web"}}}},
                "spec":{{"schedulerName":"nobody","containers":[{{"name":"main","image":"web:1",
                "resources":{{"requests":{{"cpu":"100m","memory":"64Mi"}}}}}}]}}}}"#
        );
        connection.ask("POST", PATH, &body).await?;
    }
    Ok(())
}

/// Reads the whole list and returns its size in bytes.
async fn read(address: SocketAddr) -> Outcome<usize> {
    let mut connection = Connection::open(address, READ_BUFFER_BYTES).await?;
    connection.send("GET", PATH, "").await?;
    let (mut bytes, mut end) = (0, Vec::new());
    // The response is chunked: an empty chunk ends it.
    while !end.ends_with(b"0\r\n\r\n") {
        let piece = connection.piece().await?;
        bytes += piece.len();
        end.extend_from_slice(&piece[piece.len().saturating_sub(8)..]);
        end.drain(..end.len().saturating_sub(8));
    }
    Ok(bytes)
}
