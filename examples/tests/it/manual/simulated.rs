//! A cluster with simulated nodes, as in `scale.md`.

use super::LIMIT;
use quorate::kinds::{Node, Pod};
use quorate::prelude::*;
use quorate::simulated::PodBehavior;

/// Pods of Jobs take a minute, all others run.
fn behavior(pod: &Pod) -> PodBehavior {
    match PodBehavior::usual(pod) {
        PodBehavior::Ends { code, .. } => {
            PodBehavior::Ends { after: Duration::from_secs(60), code }
        }
        other => other,
    }
}

async fn start(nodes: u32) -> quorate::Result<Cluster> {
    Cluster::builder().simulated_nodes(nodes).simulated_pods(behavior).start().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_runs_on_one_of_many_simulated_nodes() {
    let cluster = start(200).await.unwrap();
    cluster.ready(LIMIT).await.unwrap();
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: web, image: web}]}}";
    cluster.load("pod.yaml", pod).await.unwrap();
    let running = cluster.until(LIMIT, |all| {
        let runs = all.list::<Pod>().next()?.status.as_ref()?.phase.as_deref() == Some("Running");
        (runs && all.list::<Node>().count() == 200).then_some(())
    });
    running.await.expect("all nodes are there, and the pod runs");
    cluster.shutdown().await.unwrap();
}
