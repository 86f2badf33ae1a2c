//! The program in the README of commit c816afe. Everything below the attribute is unchanged, and stays so.

#![allow(deprecated, reason = "the program knows no other names")]

use quorate::Cluster;
use std::time::Duration;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    quorate::maybe_shim(); // pods are held by a copy of this program: first statement of main
    let cluster = Cluster::builder()
        .data_dir("/var/lib/my-app")
        .members(3) // Raft members; 1 for a single durable one
        .agents(2) // nodes that run pods
        .start()
        .await?;
    cluster.ready(Duration::from_secs(10)).await?;
    cluster.apply("app.yaml", &std::fs::read_to_string("app.yaml")?).await?;
    tokio::signal::ctrl_c().await?;
    cluster.shutdown().await?;
    Ok(())
}
