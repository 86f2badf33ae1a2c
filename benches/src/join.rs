//! How long a server takes to join its cluster: from its `start` until it votes and runs a node.

use crate::Outcome;
use crate::figure::print;
use quorate::{Cluster, ClusterBuilder};
use std::path::Path;
use std::time::Instant;

const ROUNDS: usize = 5;

fn server(dir: &Path, name: &str) -> Outcome<ClusterBuilder> {
    let host = quorate_seams::unused_loopback(3)?[0].to_string();
    Ok(Cluster::builder().data_dir(dir.join(name)).advertise(host).agents(1))
}

/// Each round grows a new cluster from one server to three, all in this process.
pub(crate) async fn run() -> Outcome<()> {
    let mut values = Vec::new();
    for _ in 0..ROUNDS {
        let dir = tempfile::tempdir()?;
        let mut servers = vec![server(dir.path(), "a")?.start().await?];
        let token = servers[0].server_token().ok_or("the server has no token")?;
        for name in ["b", "c"] {
            let (joining, begun) = (server(dir.path(), name)?, Instant::now());
            servers.push(joining.join(servers[0].api_url(), &token).start().await?);
            values.push(begun.elapsed().as_secs_f64() * 1000.0);
        }
        while let Some(server) = servers.pop() {
            server.shutdown().await?;
        }
    }
    print("a server joins with a token, votes and runs its node", "ms", values);
    Ok(())
}
