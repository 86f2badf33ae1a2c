//! A cluster with a part that cannot start.

use super::fake::FakeExecutor;
use crate::support::LIMIT;
use quorate::{Cluster, Error};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_with_a_node_that_cannot_start_leaves_everything_as_after_a_shutdown() {
    let dir = tempfile::tempdir().unwrap();
    let start = |broken: &'static str| {
        let nodes = Cluster::builder().data_dir(dir.path()).agents(2).executor(move |node| {
            if node.name == broken {
                return Err(Error::other("no such machine"));
            }
            Ok(FakeExecutor::new())
        });
        nodes.start()
    };
    let error = start("node-2").await.unwrap_err().to_string();
    assert_eq!(error, "no such machine");
    let cluster = start("none").await.unwrap();
    cluster.ready(LIMIT).await.unwrap();
    cluster.shutdown().await.unwrap();
}

/// With a single thread, nothing that was dropped has stopped before the next start waits for something.
#[tokio::test]
async fn a_dropped_cluster_starts_again_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let start = || Cluster::builder().data_dir(dir.path()).bare().start();
    for _ in 0..2 {
        drop(start().await.unwrap());
    }
    start().await.unwrap().shutdown().await.unwrap();
}
