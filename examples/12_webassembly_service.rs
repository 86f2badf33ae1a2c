//! A service as WebAssembly: a component that answers requests, without a process or a container.
//!
//! Shows: pods with `runtimeClassName: wasm` behind a Service. The component is in text format here, so that no
//! toolchain has to be installed; `wasm/hello.rs` is one in Rust. The page `docs/workloads/webassembly.md` says what else can be a
//! pod.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]
#![allow(clippy::disallowed_methods, reason = "a client waits in real time")]

use quorate::kinds::{Deployment, Service};
use quorate::prelude::*;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use tokio::time::{Instant, sleep};

const COMPONENT: &str = include_str!("../executors/wasm/tests/it/service.wat");

const HELLO: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: hello}
spec:
  replicas: 3
  selector: {matchLabels: {app: hello}}
  template:
    metadata: {labels: {app: hello}}
    spec:
      runtimeClassName: wasm
      containers:
        - {name: hello, image: 'file://COMPONENT', ports: [{containerPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: hello}
spec: {selector: {app: hello}, ports: [{port: 8080}]}
";

#[quorate::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let component = std::env::current_dir()?.join("hello.wasm");
    std::fs::write(&component, wat::parse_str(COMPONENT)?)?;
    let cluster = Cluster::builder().data_dir("data").agents(1).start().await?;
    let manifest = HELLO.replace("COMPONENT", &component.display().to_string());
    cluster.load("hello.yaml", &manifest).await?;

    let hello = ObjectKey::namespaced("default", "hello");
    let address = cluster.until(Duration::from_secs(60), |objects| {
        let ready = objects.get::<Deployment>(&hello)?.status.as_ref()?.ready_replicas;
        let service = objects.get::<Service>(&hello)?;
        ready.filter(|pods| *pods == 3).and(service.spec.as_ref()?.cluster_ip.clone())
    });
    let address = address.await.ok_or("no pods")?;
    // As in Kubernetes, the proxy learns of pods a moment after they are ready.
    let deadline = Instant::now() + Duration::from_secs(30);
    let answer = loop {
        match get(&address) {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(50)).await,
            answer => break answer?,
        }
    };
    println!("one of 3 pods answers: {answer}");
    Ok(cluster.shutdown().await?)
}

/// The last line of the response.
fn get(address: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect((address, 8080))?;
    stream.write_all(b"GET / HTTP/1.0\r\nhost: hello\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response.lines().last().ok_or(io::ErrorKind::UnexpectedEof)?.to_owned())
}
