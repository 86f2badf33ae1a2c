//! Three members in one process: the leader is killed, and no acknowledged write is lost.
//!
//! Shows: `Cluster::builder()` without nodes, killing and restarting a member.
//! Next: `03_reconciler.rs`.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::Cluster;
use quorate::store::{Certainty, RangeRequest, Txn};
use std::error::Error;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let cluster = Cluster::builder().data_dir(dir.path()).members(3).bare().start().await?;
    let store = cluster.store();
    for number in 0..10 {
        store.txn(Txn::put(format!("/key/{number}"), "before")).await?;
    }
    let leader = cluster.leader().ok_or("nobody leads")?;
    cluster.kill_member(leader).await?;
    println!("killed the leader");

    // The store waits for the next leader. But a write may still go to the dead one, and then its outcome is unknown.
    // Only the application knows whether it may be repeated, as this one may.
    while let Err(error) = store.txn(Txn::put("/key/after", "after")).await {
        if error.certainty() != Certainty::Unknown {
            return Err(error.into());
        }
    }
    let found = store.range(RangeRequest::prefix("/key/")).await?;
    println!("{} keys, led by another member: {}", found.count, cluster.leader() != Some(leader));

    cluster.restart_member(leader).await?;
    println!("the member is back");
    cluster.shutdown().await?;
    Ok(())
}
