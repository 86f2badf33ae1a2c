//! The cost of an agent whose tasks are idle.

use crate::Outcome;
use crate::figure::print;
use crate::usage::{cpu_seconds, resident_mib};
use quorate::agent::{Agent, AgentOptions, StopMode};
use quorate::process::{ProcessExecutor, ProcessOptions};
use quorate::reconcile::Cache;
use quorate::resources::{Object, Objects};
use quorate::seams::Seams;
use quorate::store::MemoryStore;
use quorate::types::GroupKind;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const TASKS: usize = 300;
const NODE: &str = "bench";
const TIMEOUT: Duration = Duration::from_secs(60);
const SETTLE_TIME: Duration = Duration::from_secs(10);
const MEASURED: Duration = Duration::from_secs(30);

/// Measures an agent with plain processes. The control plane is in this process's memory.
pub(crate) async fn run() -> Outcome<()> {
    let (dir, seams) = (tempfile::tempdir()?, Seams::system());
    let store = MemoryStore::new(seams.clock.clone());
    let objects = Objects::new(store, Arc::new(quorate::kinds::registry()), seams.clone());
    let cache = Cache::start(objects.clone()).await?;
    create(&objects, json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}))
        .await?;
    let processes = ProcessOptions::new(dir.path().join("run"));
    let options = AgentOptions::new(NODE, dir.path().join("agent"))
        .executor(ProcessExecutor::new(processes, seams.clone())?);
    let agent = Agent::builder(objects.clone(), Arc::clone(&cache), options).start().await?;
    let measured = measure(&objects, &cache, &seams).await;
    // End the tasks even if measuring has failed.
    agent.stop(StopMode::StopTasks { grace: Duration::ZERO }).await?;
    agent.kill_workloads().await?;
    let (share, memory) = measured?;
    print("idle agent with 300 tasks: CPU", "%", [share]);
    print("idle agent with 300 tasks: memory", "MiB", [memory]);
    Ok(())
}

/// The CPU use of an agent with idle tasks in percent of a core, and its memory in MiB.
async fn measure(objects: &Objects, cache: &Cache, seams: &Seams) -> Outcome<(f64, f64)> {
    for number in 0..TASKS {
        let container = json!({"name": "main", "image": "file:///bin/sleep", "args": ["100000"]});
        let metadata = json!({"name": format!("idle-{number}"), "namespace": "a"});
        // A node does not have enough pod addresses for all of them.
        let spec = json!({"nodeName": NODE, "hostNetwork": true, "containers": [container]});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        create(objects, pod).await?;
    }
    let running = cache.until(&seams.clock, TIMEOUT, |snapshot| {
        let pods = snapshot.objects(&GroupKind::new("", "Pod"));
        let runs = |pod: &Arc<Object>| pod.pointer("/status/phase") == Some(&"Running".into());
        (pods.filter(runs).count() == TASKS).then_some(())
    });
    running.await.ok_or("not all pods run")?;
    sleep(SETTLE_TIME).await;
    let before = cpu_seconds(std::process::id())?;
    sleep(MEASURED).await;
    let share = (cpu_seconds(std::process::id())? - before) / MEASURED.as_secs_f64() * 100.0;
    Ok((share, resident_mib(std::process::id())?))
}

async fn create(objects: &Objects, object: Value) -> Outcome<()> {
    objects.create(serde_json::from_value(object)?).await?;
    Ok(())
}
