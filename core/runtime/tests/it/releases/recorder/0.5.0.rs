//! The program that `record` builds with release 0.5.0. It fills the folders `lone` and `cluster`, and waits to be killed.

#![allow(dead_code, clippy::unwrap_used, reason = "it shares modules with tests")]

mod api;
mod caseless;
mod fill;
mod keys;
mod programs;
mod shop;
mod tail;

use fill::{assert_last_timer_is_pending, fill, set_last_timer, start_cluster};
use programs::{Recorded, database, leap_day, report, supervised, web};
use quorate_runtime::Instance;
use quorate_runtime::workloads::{Workload, WorkloadState};
use quorate_test_support::soon;
use shop::{clustered, lone};
use std::collections::BTreeMap;
use std::path::Path;

#[tokio::main]
async fn main() {
    // The lone instance has all of its contents only in its log.
    let lone_dir = Path::new("lone");
    let alone = [supervised(lone(lone_dir), lone_dir, 0).start().await.unwrap()];
    begin_tail(&alone[0], &[&alone[0]]).await;
    let _placements = fill(&alone, lone_dir).await;
    deploy(&alone[0], &[web("hello"), web("welcome"), report(), leap_day()]).await;

    // Two voters of the cluster have flushed all but the last workloads and the last timer. The third has flushed nothing.
    let dir = Path::new("cluster");
    let builder =
        |addresses: &[String], number| supervised(clustered(dir, addresses, number), dir, number);
    let cluster = start_cluster(builder).await;
    let _placements = fill(&cluster, dir).await;
    deploy(&cluster[0], &[web("hello"), web("welcome"), leap_day()]).await;
    begin_tail(&cluster[0], &[&cluster[0], &cluster[2]]).await;
    deploy(&cluster[0], &[report(), database()]).await;

    for (instance, dir) in [(&alone[0], lone_dir), (&cluster[0], dir)] {
        write_workloads(instance, dir).await;
        set_last_timer(instance).await;
    }
    assert_last_timer_is_pending(&alone[0]).await;
    assert_last_timer_is_pending(&cluster[0]).await;
    println!("recorded");
    std::future::pending().await
}

/// Flushes the states of some voters between the two markers.
async fn begin_tail(writer: &Instance, flushing: &[&Instance]) {
    let markers = writer.map::<String>(tail::MAP);
    markers.insert("flushed", &tail::FLUSHED.to_owned()).await.unwrap();
    for instance in flushing {
        // The read returns once this voter has applied the marker.
        instance.map::<String>(tail::MAP).get("flushed").await.unwrap().unwrap();
        instance.maintenance().defragment().await.unwrap();
    }
    markers.insert("unflushed", &tail::UNFLUSHED.to_owned()).await.unwrap();
}

async fn deploy(instance: &Instance, all: &[Workload]) {
    let workloads = instance.workloads().await.unwrap();
    for workload in all {
        workloads.apply(workload).await.unwrap();
        let settled = workloads.wait_for(workload.name(), |status| {
            let mut programs = status.allocations.iter().map(|allocation| &allocation.program);
            matches!(status.state, WorkloadState::Ready | WorkloadState::Succeeded)
                && programs.all(|program| program.is_healthy || program.state.has_ended())
        });
        soon(settled).await.unwrap();
    }
}

async fn write_workloads(instance: &Instance, dir: &Path) {
    let statuses = instance.workloads().await.unwrap().statuses().unwrap();
    let mut allocations = statuses.iter().flat_map(|status| &status.allocations);
    assert!(allocations.all(|allocation| allocation.program.restarts == 0), "{statuses:#?}");
    let by_name = statuses.iter().map(|status| (&status.name, Recorded::of(status)));
    let json = serde_json::to_vec(&BTreeMap::from_iter(by_name)).unwrap();
    std::fs::write(dir.join("workloads.json"), json).unwrap();
}
