//! Workloads and their logs.

use crate::cluster::{Cluster, PROGRAM};
use quorate_process::{ProcessExecutor, ProcessOptions};
use quorate_runtime::Policy;
use quorate_runtime::executor::Job;
use quorate_runtime::seams::Seams;
use quorate_runtime::workloads::{SupervisorOptions, Workload};
use quorate_test_support::soon;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_of_a_workload_on_another_instance_is_read_and_followed() {
    let cluster = Cluster::new(1);
    let processes = ProcessExecutor::new(ProcessOptions::new(cluster.path("run")), Seams::system());
    let supervisor =
        SupervisorOptions::new(cluster.path("supervisor")).executor(processes.unwrap());
    let seed = cluster.builder(0).workloads(Policy::new()).start();
    let (seed, _worker) =
        tokio::try_join!(seed, cluster.builder(1).supervisor(supervisor).start()).unwrap();
    let go = cluster.path("go");
    let wait = format!("[ -e {} ] || [ ! -d {} ]", go.display(), cluster.path("").display());
    let script = format!("echo begun; until {wait}; do /bin/sleep 0.05; done; echo done");
    let report = Workload::batch("report", Job::new("/bin/sh").args(["-c", &script]).unconfined());
    seed.workloads().await.unwrap().apply(&report).await.unwrap();

    cluster.until("workloads report", 0, "healthy").await;
    assert_eq!(cluster.json("workloads report").await[0]["instance"], "n1");
    cluster.run("logs reports").await.expect(5, "there are: report");
    cluster.run("logs report --allocation 99999").await.expect(5, "no allocation");
    // Its rows may hold secrets.
    assert_eq!(cluster.json("tables").await, serde_json::json!([]));

    let mut command = cluster.command(PROGRAM);
    let mut follower =
        command.args(["logs", "report", "-f"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(follower.stdout.take().unwrap()).lines();
    assert_eq!(soon(lines.next_line()).await.unwrap().unwrap(), "begun");
    std::fs::write(go, "").unwrap();
    assert_eq!(soon(lines.next_line()).await.unwrap().unwrap(), "done");
    assert!(soon(follower.wait()).await.unwrap().success());
    assert_eq!(cluster.run("logs report --tail 1").await.expect(0, "").output, "done\n");
    cluster.until("workloads", 0, "succeeded").await;
}
