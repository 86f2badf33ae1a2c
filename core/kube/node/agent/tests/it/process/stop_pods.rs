//! Pods are stopped while no agent is running.

use super::{Machine, end};
use crate::world::NODE;
use quorate_agent::{AgentOptions, StopMode, stop_pods};
use quorate_test_support::eventually;
use serde_json::json;
use std::fs;
use std::path::Path;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_pod_has_its_grace_period_and_the_next_agent_knows_how_it_ended() {
    let Some(machine) = Machine::new().await else { return };
    let (agent, dir) = (machine.agent().await, machine.dir.path());
    for (name, policy, grace, trap) in [
        ("slow", "OnFailure", 600, "sleep 2; touch saved; exit 0"),
        ("stubborn", "Never", 1, ""),
        ("job", "OnFailure", 600, "exit 1"),
    ] {
        let wait = format!("until [ -e {name}.go ]; do sleep 0.05; done");
        let script = format!("trap '{trap}' TERM; echo run >>{name}.runs; {wait}");
        let pod = json!({"restartPolicy": policy, "terminationGracePeriodSeconds": grace});
        machine.pod_with(name, &script, json!({"workingDir": dir}), pod).await;
        machine.ready(name).await;
        eventually("it has started", async || dir.join(format!("{name}.runs")).exists()).await;
    }
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    fs::write(dir.join("job.go"), "").unwrap();
    let exit = dir.join("run").join(machine.uid("job")).join("main.0.exit");
    eventually("the job has ended", async || exit.exists()).await;

    let seams = machine.objects.seams();
    let error = stop_pods(&AgentOptions::new(NODE, dir), seams).await.unwrap_err().to_string();
    assert!(error.contains("pod shop/") && error.contains("runtime class process"), "{error}");
    assert_eq!(stop_pods(&machine.options(), seams).await.unwrap(), 2);
    assert!(dir.join("saved").exists());
    let left = fs::read_dir(dir.join("run")).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(left.collect::<Vec<_>>(), [Path::new(".images")], "no shim is left");

    let _agent = machine.agent().await;
    assert_eq!(machine.status("job", end).await.0, "Completed");
    assert_eq!(machine.status("stubborn", end).await.0, "Error");
    let runs = |name: &str| fs::read_to_string(dir.join(format!("{name}.runs"))).unwrap();
    eventually("it runs again", async || runs("slow") == "run\nrun\n").await;
    assert_eq!(runs("job"), "run\n");
    for name in ["slow", "stubborn", "job"] {
        machine.delete(name).await;
    }
}
