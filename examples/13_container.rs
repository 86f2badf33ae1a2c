//! Containers: pods that the Docker Engine of this machine runs.
//!
//! Shows: a cluster that uses the engine, and pods that are deleted with their Deployment. `13_container/prepare` makes
//! the image; any other image works in the same way. The page `docs/workloads/images.md` says what else can be a pod.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::kinds::{Deployment, Pod};
use quorate::prelude::*;
use quorate::resources::DeleteOptions;

const HELLO: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: hello}
spec:
  replicas: 2
  selector: {matchLabels: {app: hello}}
  template:
    metadata: {labels: {app: hello}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: hello
          image: quorate-hello:1.0
          args: [--listen, '$(POD_IP):8080']
          env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
          readinessProbe: {httpGet: {path: /readyz, port: 8080}, periodSeconds: 1}
";

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let builder = Cluster::builder().data_dir("data").agents(1).docker("/var/run/docker.sock");
    let cluster = builder.start().await?;
    cluster.load("hello.yaml", HELLO).await?;
    let hello = ObjectKey::namespaced("default", "hello");
    let ready = cluster.until(Duration::from_secs(60), |objects| {
        let status = objects.get::<Deployment>(&hello)?.status.clone()?;
        status.ready_replicas.filter(|pods| *pods == 2)
    });
    println!("{} containers answer", ready.await.unwrap_or(0));

    // Pods outlive their cluster unless they are deleted.
    let deployments = Api::<Deployment>::new(cluster.objects().clone(), Some("default"));
    let _ = deployments.delete("hello", DeleteOptions::default()).await?;
    let gone = cluster.until(Duration::from_secs(60), |objects| {
        objects.list::<Pod>().next().is_none().then_some("they are gone")
    });
    println!("{}", gone.await.unwrap_or("they are still there"));
    cluster.shutdown().await
}
