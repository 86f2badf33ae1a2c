//! Learns all servers of the cluster, so that the node goes on when those that it was given are gone.

use quorate_api_client::{Call, Client};
use quorate_seams::{Seams, disk};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

const PATH: &str = "/quorate/servers";
/// The file in the node's directory, with the last list.
const FILE: &str = "servers.json";
/// Pause before the next request after a stream has ended.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The same if the servers do not know each other's URLs.
const UNSUPPORTED_INTERVAL: Duration = Duration::from_secs(300);

/// Uses the servers that an earlier run has learned. A list that cannot be read is replaced by the next one.
pub(crate) async fn load(client: &Client, dir: &Path, seams: &Seams) {
    if let Ok(list) = disk::read(&*seams.disk, &dir.join(FILE))
        && let Err(error) = take(client, &list).await
    {
        tracing::warn!(%error, "ignoring a damaged list of servers");
    }
}

/// Follows the list. Runs for as long as it is polled.
pub(crate) async fn follow(client: Client, dir: PathBuf, seams: Seams) {
    loop {
        let pause = read(&client, &dir.join(FILE), &seams).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "watch of the servers failed, retrying");
            RETRY_INTERVAL
        });
        seams.clock.sleep(pause).await;
    }
}

/// Reads one stream, in which each line is the whole list. Returns the pause before the next one.
async fn read(client: &Client, file: &Path, seams: &Seams) -> io::Result<Duration> {
    let mut answer = client.channel().download(&Call::get(PATH)).await.map_err(io::Error::other)?;
    match answer.status().as_u16() {
        200 => {}
        403 | 404 => return Ok(UNSUPPORTED_INTERVAL),
        status => return Err(io::Error::other(format!("status {status}"))),
    }
    let mut text = Vec::new();
    while let Some(piece) = answer.next().await? {
        text.extend_from_slice(&piece);
        while let Some(end) = text.iter().position(|byte| *byte == b'\n') {
            let list: Vec<u8> = text.drain(..=end).collect();
            take(client, &list).await?;
            if !disk::read(&*seams.disk, file).is_ok_and(|saved| saved == list) {
                disk::replace(&*seams.disk, file, &list)?;
            }
        }
    }
    Ok(RETRY_INTERVAL)
}

async fn take(client: &Client, list: &[u8]) -> io::Result<()> {
    let urls: Vec<String> = serde_json::from_slice(list)?;
    client.channel().set_further_servers(&urls).await.map_err(io::Error::other)
}
