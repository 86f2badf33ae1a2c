//! Pods that answer HTTP requests as WebAssembly, beside `wasmtime compile` and `wasmtime serve`.
//!
//! The agent and a control plane in memory run in this process, and their cost is included.

use super::agent::create;
use super::wasm::{SERVICE, requests_per_second};
use crate::Outcome;
use crate::figure::Figure;
use crate::usage::{cpu_seconds, resident_mib};
use quorate::agent::{Agent, AgentOptions, StopMode};
use quorate::reconcile::Cache;
use quorate::resources::{Object, Objects};
use quorate::seams::{Seams, unused_loopback};
use quorate::store::MemoryStore;
use quorate::types::GroupKind;
use quorate_wasm::{WasmExecutor, WasmOptions};
use serde_json::json;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::sleep;

const BUILD_GUEST: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../executors/wasm/tests/guests/build");
const NODE: &str = "bench";
const PORT: u16 = 18080;
const FURTHER_PODS: u32 = 50;
/// Without optimization, the compiler needs minutes.
const TIMEOUT: Duration = Duration::from_secs(1800);

struct Node {
    objects: Objects,
    cache: Arc<Cache>,
    seams: Seams,
}

pub(crate) async fn run() -> Outcome<()> {
    print!("beside {}", output(Command::new("wasmtime").arg("--version")).await?);
    let (dir, seams) = (tempfile::tempdir()?, Seams::system());
    let [smallest, python] = ["smallest", "python"].map(|name| dir.path().join(name));
    std::fs::write(&smallest, wat::parse_str(SERVICE)?)?;
    output(Command::new(BUILD_GUEST).arg("hello.py").arg(&python)).await?;
    let store = MemoryStore::new(seams.clock.clone());
    let objects = Objects::new(store, Arc::new(quorate::kinds::registry()), seams.clone());
    let cache = Cache::start(objects.clone()).await?;
    create(&objects, json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}))
        .await?;
    let executor = WasmExecutor::open(WasmOptions::new(dir.path().join("wasm")), seams.clone())?;
    let options = AgentOptions::new(NODE, dir.path().join("agent")).executor(executor);
    let agent = Agent::builder(objects.clone(), Arc::clone(&cache), options).start().await?;
    let node = Node { objects, cache, seams };
    Figure::heading();
    let measured = async {
        node.measure("smallest", &smallest, "<= 5 ms").await?;
        node.measure("python", &python, "<= 10 ms").await
    };
    let measured = measured.await;
    agent.stop(StopMode::StopTasks { grace: Duration::ZERO }).await?;
    agent.kill_workloads().await?;
    measured
}

impl Node {
    async fn measure(&self, guest: &str, file: &Path, cpu_target: &'static str) -> Outcome<()> {
        let print = |name: &str, unit, target, value| {
            Figure { name: format!("{guest}: {name}").leak(), unit, target, values: vec![value] }
                .print();
        };
        let begin = Instant::now();
        let compiled = compile(file).await?;
        print("wasmtime compile", "ms", "", begin.elapsed().as_secs_f64() * 1e3);
        let begin = Instant::now();
        self.pod(guest, file, 1).await?;
        print("first pod", "ms", "", begin.elapsed().as_secs_f64() * 1e3);

        for (kind, requests) in [("new", 1), ("reused", 1000)] {
            let pod = self.pod(&format!("{guest}-{kind}"), file, requests).await?;
            let (ours, theirs) =
                (requests_per_second(pod).await?, serve(&compiled, requests).await?);
            print(&format!("requests, {kind} instances"), "/s", "", ours);
            print(&format!("wasmtime serve, {kind} instances"), "/s", "", theirs);
            print(&format!("ratio, {kind} instances"), "%", ">= 100 %", ours / theirs * 100.0);
        }

        // Last, because the allocator takes a while to give back what the compiler has freed.
        let (this, pods) = ([std::process::id()], f64::from(FURTHER_PODS));
        let (cpu, memory) = (cpu_seconds(&this)?, resident_mib(&this)?);
        for number in 0..FURTHER_PODS {
            self.pod(&format!("{guest}-{number}"), file, 1).await?;
        }
        print("further pod, CPU", "ms", cpu_target, (cpu_seconds(&this)? - cpu) * 1e3 / pods);
        let memory = (resident_mib(&this)? - memory) * 1024.0 / pods;
        print("further pod, memory", "KiB", "<= 1024 KiB", memory);
        Ok(())
    }

    /// Creates a pod with this many requests per instance. Returns its address when it is ready.
    async fn pod(&self, name: &str, file: &Path, requests: u32) -> Outcome<SocketAddr> {
        let container = json!({
            "name": "main",
            "image": format!("file://{}", file.display()),
            "ports": [{"containerPort": PORT}],
            "env": [{"name": "QUORATE_REQUESTS_PER_INSTANCE", "value": requests.to_string()}],
        });
        let spec = json!({"nodeName": NODE, "runtimeClassName": "wasm", "containers": [container]});
        let metadata = json!({"name": name, "namespace": "a"});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        create(&self.objects, pod).await?;
        let ready = self.cache.until(&self.seams.clock, TIMEOUT, |snapshot| {
            let kind = GroupKind::new("", "Pod");
            let pod = snapshot.objects(&kind).find(|pod| pod.metadata.name == name)?;
            address_if_ready(&pod)
        });
        Ok(ready.await.ok_or_else(|| format!("the pod {name} does not become ready"))?)
    }
}

fn address_if_ready(pod: &Object) -> Option<SocketAddr> {
    let ip = pod.pointer("/status/podIP")?.as_str()?.parse().ok()?;
    let is_ready = pod.pointer("/status/containerStatuses/0/ready")?.as_bool()?;
    is_ready.then_some(SocketAddr::new(ip, PORT))
}

async fn compile(file: &Path) -> Outcome<PathBuf> {
    let compiled = file.with_extension("cwasm");
    output(Command::new("wasmtime").arg("compile").arg(file).arg("-o").arg(&compiled)).await?;
    Ok(compiled)
}

/// Requests per second of `wasmtime serve`, with this many for each instance.
async fn serve(compiled: &Path, requests: u32) -> Outcome<f64> {
    let address = unused_loopback(1)?.remove(0);
    let mut command = Command::new("wasmtime");
    command.args(["serve", "-Scli", "--allow-precompiled", &format!("--addr={address}")]);
    command.arg(format!("--max-instance-reuse-count={requests}")).arg(compiled);
    let mut server = command.stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    while TcpStream::connect(address).await.is_err() {
        if let Some(status) = server.try_wait()? {
            return Err(format!("{:?}: {status}", command.as_std()).into());
        }
        sleep(Duration::from_millis(10)).await;
    }
    requests_per_second(address).await
}

async fn output(command: &mut Command) -> Outcome<String> {
    let shown = format!("{:?}", command.as_std());
    let output = command.output().await.map_err(|error| format!("{shown}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{shown}: {}", String::from_utf8_lossy(&output.stderr)).into());
    }
    Ok(String::from_utf8(output.stdout)?)
}
