//! The first program: a cluster that runs `app.yaml` and answers kubectl.
//!
//! Shows: a node in this process, a pod whose image is a file, waiting for objects. The page
//! `docs/getting-started/first-program.md` explains it; its files are in `06_first_program/`.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::ServeOptions;
use quorate::kinds::Deployment;
use quorate::prelude::*;

#[tokio::main]
async fn main() -> quorate::Result<()> {
    let cluster = Cluster::builder()
        .data_dir("data") // the store, logs and volumes
        .images("images") // the image `hello` is the program images/hello/latest
        .agents(1) // nodes that run pods, in this process
        .stop_pods_on_shutdown(true) // or they outlive the program
        .serve(ServeOptions::new("127.0.0.1:0").tls()) // the Kubernetes API, on a free port
        .start()
        .await?;
    cluster.load_file("app.yaml").await?;

    let hello = ObjectKey::namespaced("default", "hello");
    let ready = cluster.until(Duration::from_secs(60), |objects| {
        let status = objects.get::<Deployment>(&hello)?.status.clone()?;
        status.ready_replicas.filter(|pods| *pods == 2)
    });
    println!("{} pods are ready", ready.await.unwrap_or(0));
    println!("try: KUBECONFIG=data/kubeconfig kubectl get pods");
    cluster.run_until_signal().await
}
