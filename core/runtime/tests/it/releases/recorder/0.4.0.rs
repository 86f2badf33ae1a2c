//! The program that `record` builds with release 0.4.0. It fills the folders `lone` and `cluster`, with a backup in each.

#![allow(dead_code, clippy::unwrap_used, reason = "it shares modules with tests")]

mod api;
mod caseless;
mod fill;
mod keys;
mod shop;

use fill::{assert_last_timer_is_pending, fill, set_last_timer, start_cluster};
use futures::future::join_all;
use quorate_runtime::Instance;
use shop::{clustered, lone};
use std::path::Path;

#[tokio::main]
async fn main() {
    let dir = Path::new("lone");
    let instances = [lone(dir).start().await.unwrap()];
    let _placements = fill(&instances, dir).await;
    back_up(&instances[0], dir).await;
    instances[0].shutdown().await.unwrap();

    let dir = Path::new("cluster");
    let instances = start_cluster(|addresses, number| clustered(dir, addresses, number)).await;
    let _placements = fill(&instances, dir).await;
    back_up(&instances[0], dir).await;
    // The others leave their leases and grants behind, and a log that has to be replayed.
    instances[2].shutdown().await.unwrap();
    join_all(instances.iter().map(Instance::kill)).await;
    println!("recorded");
}

async fn back_up(instance: &Instance, dir: &Path) {
    set_last_timer(instance).await;
    instance.backup(dir.join("backup")).await.unwrap();
    assert_last_timer_is_pending(instance).await;
}
