//! A test runs pods as any program does: without a call in `main`, and without the program `quorate-shim`.

use crate::support::says;
use quorate::Cluster;
use quorate::kinds::Pod;
use quorate::types::ObjectKey;
use std::time::Duration;

/// Succeeds if its parent, which the shim has forked, is the program in `$0`.
const POD: &str = r#"
apiVersion: v1
kind: Pod
metadata: { name: check }
spec:
  restartPolicy: Never
  containers:
    - name: main
      image: file:///bin/sh
      args: ["-c", 'test "/proc/$PPID/exe" -ef "$0"', "PROGRAM"]
"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_test_is_its_own_shim() {
    // The call is harmless even in a runtime that has threads already.
    quorate::maybe_shim();
    let (dir, program) = (tempfile::tempdir().unwrap(), std::env::current_exe().unwrap());
    let cluster = Cluster::builder().data_dir(dir.path()).agents(1).start().await.unwrap();
    cluster.load("pod.yaml", &POD.replace("PROGRAM", program.to_str().unwrap())).await.unwrap();
    let key = ObjectKey::namespaced("default", "check");
    let ended = cluster.until(Duration::from_secs(120), |objects| {
        let phase = objects.get::<Pod>(&key)?.status.as_ref()?.phase.clone();
        phase.filter(|phase| phase == "Succeeded" || phase == "Failed")
    });
    assert_eq!(ended.await.as_deref(), Some("Succeeded"));
    cluster.shutdown().await.unwrap();
    Cluster::builder().data_dir(dir.path()).offline().stop_pods().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_stops_pods_only_if_asked_to() {
    let dir = tempfile::tempdir().unwrap();
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: idle}, \
               spec: {containers: [{name: main, image: 'file:///bin/sleep', args: ['600']}]}}";
    let key = ObjectKey::namespaced("default", "idle");
    for stop in [false, true] {
        let builder = Cluster::builder().data_dir(dir.path()).agents(1);
        let cluster = builder.stop_pods_on_shutdown(stop).start().await.unwrap();
        cluster.load("pod.yaml", pod).await.unwrap();
        let process = cluster.until(Duration::from_secs(120), |objects| {
            let pod = objects.get::<Pod>(&key)?;
            let status = pod.status.as_ref()?.container_statuses.as_ref()?.first()?;
            Some(status.container_id.as_ref()?.replace("process://", "/proc/"))
        });
        let process = process.await.expect("the pod runs");
        cluster.shutdown().await.unwrap();
        assert_eq!(std::fs::exists(process).unwrap(), !stop);
    }
    let without_nodes = Cluster::builder().stop_pods_on_shutdown(true).start().await.unwrap();
    without_nodes.shutdown().await.unwrap();
}

#[tokio::test]
async fn a_program_that_is_no_shim_is_an_error_before_anything_begins() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = Cluster::builder().data_dir(dir.path().join("data")).agents(1);
    says(
        nodes.nodes(|nodes| nodes.shim("/bin/true")).start().await.unwrap_err(),
        "/bin/true does not become a shim",
    );
    assert!(!dir.path().join("data").exists(), "nothing was begun");
}
