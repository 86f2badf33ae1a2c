//! The application's work at SIGTERM.

use quorate::prelude::*;
use quorate::store::Txn;
use std::process::Command;

const CHILD: &str = "QUORATE_TEST_DRAIN";

fn terminate_this_process() {
    assert!(Command::new("sh").args(["-c", "kill -TERM $PPID"]).status().unwrap().success());
}

#[tokio::test]
async fn work_drains_before_the_cluster_stops() {
    if std::env::var_os(CHILD).is_none() {
        // The signal must not reach other tests.
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", "drain::work_drains_before_the_cluster_stops"]).env(CHILD, "1");
        let output = child.output().unwrap();
        return assert!(String::from_utf8_lossy(&output.stdout).contains("1 passed"), "{output:?}");
    }
    let cluster = Cluster::builder().bare().start().await.unwrap();
    let (stop, store) = (cluster.shutdown_signal(Duration::from_secs(3600)), cluster.store());
    let work = async {
        terminate_this_process();
        stop.await;
        tokio::task::yield_now().await;
        store.txn(Txn::put("last", "request")).await.unwrap();
        Err("drained")
    };
    assert_eq!(cluster.run_until(work).await.unwrap_err().to_string(), "drained");

    // Work that never ends is dropped: at once, or after its grace period.
    for grace in [None, Some(Duration::from_millis(1))] {
        let cluster = Cluster::builder().bare().start().await.unwrap();
        let _stop = grace.map(|grace| cluster.shutdown_signal(grace));
        let work = async {
            terminate_this_process();
            std::future::pending::<quorate::Result<()>>().await
        };
        cluster.run_until(work).await.unwrap();
    }
}
