//! Simulated nodes beside one with an agent.

use super::fake::FakeExecutor;
use crate::support::{LIMIT, is_running};
use quorate::Cluster;
use quorate::kinds::{Lease, Node, Pod};
use quorate::types::ObjectKey;
use std::collections::BTreeSet;

const MANIFEST: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 300
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      nodeSelector: {quorate.dev/simulated: 'true'}
      containers: [{name: web, image: web}]
---
apiVersion: v1
kind: Pod
metadata: {name: real}
spec: {nodeName: node-1, runtimeClassName: fake, containers: [{name: main, image: any}]}
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_run_on_hundreds_of_nodes_and_those_with_agents_are_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let executor = FakeExecutor::new();
    let own = executor.clone();
    let builder = Cluster::builder().data_dir(dir.path()).agents(1).simulated_nodes(300);
    let cluster = builder.executor(move |_| Ok(own.clone())).start().await.unwrap();
    cluster.ready(LIMIT).await.unwrap();
    let zone =
        |node: &Node| node.metadata.labels.as_ref()?.get("topology.kubernetes.io/zone").cloned();
    let zones: BTreeSet<_> =
        cluster.snapshot().list::<Node>().filter_map(|node| zone(&node)).collect();
    assert_eq!((cluster.snapshot().list::<Node>().count(), zones.len()), (301, 3));

    cluster.load("pods.yaml", MANIFEST).await.unwrap();
    let running = cluster.until(LIMIT, |snapshot| {
        let pods = snapshot.list::<Pod>().filter(is_running);
        let address = |pod: &Pod| pod.status.as_ref()?.pod_ip.clone();
        let addresses: BTreeSet<_> = pods.filter_map(|pod| address(&pod)).collect();
        (addresses.len() == 301).then_some(())
    });
    assert!(running.await.is_some(), "every pod has an address of its own");
    let real = cluster.snapshot().get::<Pod>(&ObjectKey::namespaced("default", "real")).unwrap();
    let uid = real.object.metadata.uid.clone().unwrap();
    assert!(executor.state().tasks.keys().any(|task| task.pod == uid), "the agent has run it");
    let leases =
        cluster.until(LIMIT, |snapshot| (snapshot.list::<Lease>().count() == 301).then_some(()));
    assert!(leases.await.is_some());
    cluster.shutdown().await.unwrap();

    // After a restart the nodes are the same, and further ones are added.
    let again = Cluster::builder().data_dir(dir.path()).simulated_nodes(400).start().await.unwrap();
    let snapshot = again.snapshot();
    let names = |prefix: &str| {
        let names = snapshot.list::<Node>().filter_map(|node| node.metadata.name.clone());
        names.filter(|name| name.starts_with(prefix)).count()
    };
    assert_eq!((names("simulated-"), names("node-")), (400, 1));
    again.shutdown().await.unwrap();
}
