//! The program in the README of commit 90ea89c9. Everything below the attribute is unchanged, and stays so.

#![allow(deprecated, reason = "the program knows no other names")]

use quorate::Cluster;

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let cluster = Cluster::builder()
        .data_dir("data") // the store, and what pods write
        .agents(3) // nodes in this process
        .serve("127.0.0.1:8001") // the Kubernetes API
        .start()
        .await?;
    cluster.apply_file("app.yaml").await?;
    cluster.run_until_signal().await
}
