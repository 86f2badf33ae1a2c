//! An executor: pods of the runtime class `function` are functions of this program.
//!
//! Shows: `FnExecutor`; a pod's log; a `Job`, which returns its output and exit status. The pages
//! `docs/extending/writing-an-executor.md` and `docs/workloads/jobs.md` explain it.

#![allow(clippy::print_stdout, reason = "an example speaks to a person")]

use quorate::agent::LogOptions;
use quorate::executor::{Call, FnExecutor, Job};
use quorate::kinds::Pod;
use quorate::prelude::*;
use std::error::Error;
use tokio::io::AsyncWriteExt;

/// Takes the arguments of the container, and returns its exit code.
async fn greet(mut call: Call) -> Result<i32, Box<dyn Error + Send + Sync>> {
    if call.task.args.is_empty() {
        return Err("nobody to greet".into());
    }
    let greeting = format!("hello, {}\n", call.task.args.join(" and "));
    call.stdout.write_all(greeting.as_bytes()).await?;
    Ok(0)
}

#[quorate::main]
async fn main() -> quorate::Result<()> {
    let cluster = Cluster::builder()
        .data_dir("data")
        .agents(1)
        .executor(|_node| Ok(FnExecutor::new("function", greet)))
        .start()
        .await?;
    let pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": { "name": "greeting" },
        "spec": {
            "runtimeClassName": "function",
            "restartPolicy": "Never",
            "containers": [{ "name": "main", "image": "greet", "args": ["Ada", "Grace"] }],
        },
    });
    cluster.load("greeting.json", &pod.to_string()).await?;

    let greeting = ObjectKey::namespaced("default", "greeting");
    let ended = cluster.until(Duration::from_secs(60), |objects| {
        let phase = objects.get::<Pod>(&greeting)?.status.as_ref()?.phase.clone()?;
        ["Succeeded", "Failed"].contains(&phase.as_str()).then_some(phase)
    });
    println!("{}", ended.await.unwrap_or_default());
    print!("{}", cluster.logs(&greeting, "main", &LogOptions::default()).await?);

    let output = Job::new("greet").runtime_class("function").output(&cluster).await?;
    print!("{}, {}", output.status, String::from_utf8_lossy(&output.stderr));
    cluster.shutdown().await
}
