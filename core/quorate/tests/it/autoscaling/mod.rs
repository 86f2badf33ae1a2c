//! A Deployment of process pods that scales with its load: up while clients send many requests, and down afterwards, to
//! zero if that is allowed.

mod clients;
mod fast_clock;
mod worker;

use crate::support::scales_to;
use clients::Clients;
use fast_clock::FastClock;
use quorate::Cluster;
use quorate::kinds::{HorizontalPodAutoscaler, Service};
use quorate::seams::{Seams, spawn};
use quorate::types::ObjectKey;
use quorate_test_support::built;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// In time of the cluster's clock.
const LIMIT: Duration = Duration::from_secs(3600);

/// The Service and the Deployment. Each pod requests a hundredth of a CPU.
const WEB: &str = "
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 8000, targetPort: 8080}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      runtimeClassName: process
      containers:
        - name: web
          image: file://PROGRAM
          args: [autoscaling::worker::serve, --exact, --ignored, --nocapture]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          resources: {requests: {cpu: 10m}}
";

/// Scales with the CPU usage of the pods.
const BY_USE: &str = "
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  minReplicas: 1
  maxReplicas: 8
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  metrics:
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}
  behavior:
    scaleUp: {policies: [{type: Pods, value: 8, periodSeconds: 15}]}
    scaleDown: {stabilizationWindowSeconds: 0}
";

/// Scales with the number of waiting clients, down to zero.
const BY_DEMAND: &str = "
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  minReplicas: 0
  maxReplicas: 8
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  metrics:
    - type: External
      external: {metric: {name: waiting-clients}, target: {type: AverageValue, averageValue: '1'}}
  behavior:
    scaleDown: {stabilizationWindowSeconds: 0}
";

/// Waits until there are this many pods, all of them running.
async fn pods(cluster: &Cluster, wanted: usize) {
    let there = scales_to(cluster, wanted).await;
    let key = ObjectKey::namespaced("default", "web");
    let scaler = || cluster.snapshot().get::<HorizontalPodAutoscaler>(&key);
    assert!(there, "{wanted} pods: {:?}", scaler().map(|it| it.status.clone()));
}

async fn service(cluster: &Cluster) -> SocketAddr {
    let key = ObjectKey::namespaced("default", "web");
    let address = cluster.until(LIMIT, |snapshot| {
        snapshot.get::<Service>(&key)?.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok()
    });
    SocketAddr::new(address.await.expect("the Service has an address"), 8000)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn processes_follow_their_load_from_one_to_eight_to_none_and_back() {
    let Some(shim) = built("quorate-shim") else { return };
    let dir = tempfile::tempdir().unwrap();
    let seams = Seams { clock: FastClock::shared(), ..Seams::system() };
    let clients = Clients::new(seams.clock.clone());
    let builder = Cluster::builder()
        .data_dir(dir.path())
        .agents(1)
        .nodes(|nodes| nodes.shim(&shim))
        .seams(seams);
    let cluster = builder.metrics(clients.clone()).start().await.unwrap();
    cluster.ready(LIMIT).await.unwrap();
    let program = std::env::current_exe().unwrap();
    let manifest = WEB.replace("PROGRAM", program.to_str().unwrap());
    cluster.load("web.yaml", &manifest).await.unwrap();
    cluster.load("by-use.yaml", BY_USE).await.unwrap();
    let address = service(&cluster).await;
    pods(&cluster, 1).await;

    let busy = clients.clone();
    let load = spawn(async move { busy.keep_asking(address).await });
    pods(&cluster, 8).await;
    clients.served_by(8).await;
    drop(load);
    pods(&cluster, 1).await;

    cluster.load("by-demand.yaml", BY_DEMAND).await.unwrap();
    pods(&cluster, 0).await;
    let answer = clients.ask(address).await;
    assert!(answer.parse::<IpAddr>().is_ok(), "{answer}");
    pods(&cluster, 0).await;
    cluster.shutdown().await.unwrap();
}
