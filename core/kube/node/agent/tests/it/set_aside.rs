//! Pods over which the node's process dies.

use crate::world::{World, condition, run_once, task};
use quorate_agent::Agent;
use quorate_types::Uid;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

const CONDITION: &str = "quorate.dev/SetAside";

fn file(world: &World, pod: &Uid) -> PathBuf {
    world.dir.path().join("crashes").join(pod.as_str())
}

fn record(world: &World, pod: &Uid) -> Value {
    serde_json::from_slice(&fs::read(file(world, pod)).unwrap_or_default()).unwrap_or_default()
}

fn is_marked(world: &World, pod: &Uid) -> bool {
    record(world, pod)["mark"].is_object()
}

/// A pod whose start lasts as long as the test wants.
async fn held_pod(world: &World, name: &str) -> Uid {
    world.executor.state().held = true;
    world.pod(name, json!({"containers": [{"name": "main", "image": "held"}]})).await
}

async fn marked(world: &World, pod: &Uid) {
    world.pass_until("it is worked on", || is_marked(world, pod)).await;
}

/// Ends an agent, and leaves the files of these pods as the death of its process would.
async fn die(world: &World, agent: Agent, pods: &[&Uid]) {
    let records: Vec<Value> = pods.iter().map(|pod| record(world, pod)).collect();
    agent.stop(quorate_agent::StopMode::LeaveTasks).await.unwrap();
    for (pod, mut record) in pods.iter().zip(records) {
        if record["mark"].is_object() {
            record["mark"]["process"] = 1.into();
        }
        fs::write(file(world, pod), record.to_string()).unwrap();
    }
}

fn oom_kills(world: &World, count: u32) {
    let kernel = world.options().memory_pressure.unwrap().kernel;
    fs::write(kernel.join("vmstat"), format!("pgfault 9\noom_kill {count}\n")).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_exhausts_the_memory_twice_is_set_aside_until_it_is_released() {
    let world = World::new().await;
    let pod = held_pod(&world, "bomb").await;
    for kills in 0..2 {
        oom_kills(&world, kills);
        let agent = world.agent().await;
        marked(&world, &pod).await;
        die(&world, agent, &[&pod]).await;
    }
    // Another pod was starting at that moment, as pods do after a restart of their node.
    fs::write(file(&world, &Uid::from_stored("other")), r#"{"mark":{"process":1}}"#).unwrap();
    oom_kills(&world, 2);
    world.executor.state().held = false;
    let _agent = world.agent().await;
    let message = world.waiting("bomb", "SetAside").await;
    assert!(message.contains("died 2 times") && message.contains("quorate.dev/retry"), "{message}");
    assert_eq!(world.event("SetAside").await, message);
    world.run_simple_pod("web").await;
    world.pass(Duration::from_secs(600)).await;
    assert!(!world.executor.state().starts.contains_key(&task(&pod, 0)));

    let mut object = world.stored_pod("bomb").await;
    object.metadata.annotations.insert("quorate.dev/retry".into(), "1".into());
    world.objects.update(object).await.unwrap();
    assert_eq!(condition(&world.running("bomb").await, CONDITION), None);
    world.pass_until("it is acquitted", || !file(&world, &pod).exists()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_deaths_of_unknown_cause_leave_one_more_trial() {
    let world = World::new().await;
    let pod = held_pod(&world, "bomb").await;
    for deaths in 0..3 {
        let agent = world.agent().await;
        if deaths == 2 {
            assert!(world.waiting("bomb", "SetAside").await.contains("tries once more"));
        }
        marked(&world, &pod).await;
        die(&world, agent, &[&pod]).await;
    }
    let _agent = world.agent().await;
    let is_final = |status: &quorate_kinds::PodStatus| {
        let mut messages = status.conditions.iter().flatten().filter_map(|it| it.message.as_ref());
        messages.any(|message| message.contains("died 3 times")).then_some(())
    };
    world.status("bomb", "set aside for good", is_final).await;
    world.remove_pod("bomb").await;
    assert!(!file(&world, &pod).exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_death_is_blamed_on_one_pod_at_a_time_and_not_on_one_that_only_waits() {
    let (world, agent) = World::with_agent().await;
    let pods = [&held_pod(&world, "a").await, &held_pod(&world, "b").await];
    let count = || pods.iter().filter(|pod| is_marked(&world, pod)).count();
    world.eventually("both are starting", || count() == 2).await;
    die(&world, agent, &pods).await;
    // However often the node dies right after its start, no pod is blamed for that.
    for _ in 0..3 {
        let agent = world.agent().await;
        world.pass(Duration::from_secs(1)).await;
        die(&world, agent, &pods).await;
    }
    let agent = world.agent().await;
    let mut tried = [false; 2];
    let have_waited = || {
        let marks = pods.map(|pod| is_marked(&world, pod));
        tried = [tried[0] || marks[0], tried[1] || marks[1]];
        tried == [true; 2] && marks == [false; 2]
    };
    let began = quorate_seams::Clock::now(&*world.clock);
    world.pass_until("both have waited", have_waited).await;
    let took = quorate_seams::Clock::now(&*world.clock) - began;
    assert!(took >= Duration::from_secs(20), "one trial follows the other: {took:?}");
    die(&world, agent, &pods).await;
    assert_eq!(pods.map(|pod| record(&world, pod)["deaths"].as_u64()), [Some(1); 2]);

    world.executor.state().held = false;
    let _agent = world.agent().await;
    let acquitted = || pods.iter().all(|pod| !file(&world, pod).exists());
    world.pass_until("both are acquitted", acquitted).await;
    world.running("a").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_whose_container_has_ended_after_its_trial_is_acquitted() {
    let world = World::new().await;
    let pod = world.pod("job", run_once()).await;
    fs::create_dir(world.dir.path().join("crashes")).unwrap();
    fs::write(file(&world, &pod), r#"{"deaths":1}"#).unwrap();
    let _agent = world.agent().await;
    world.clock.advance(Duration::from_secs(2));
    world.running("job").await;
    world.executor.exit(&task(&pod, 0), Some(0), None);
    world.in_phase("job", "Succeeded").await;
    assert!(file(&world, &pod).exists(), "its trial lasts until the clock moves");
    world.pass_until("it is acquitted", || !file(&world, &pod).exists()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_that_is_dropped_blames_no_pod() {
    let world = World::new().await;
    let pod = held_pod(&world, "web").await;
    for _ in 0..4 {
        let agent = world.agent().await;
        // The clock stands still, so the pod is not on trial.
        world.eventually("it is worked on", || is_marked(&world, &pod)).await;
        agent.kill();
        world.eventually("the mark is gone", || !file(&world, &pod).exists()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_pod_that_is_set_aside_runs_on() {
    let (world, agent) = World::with_agent().await;
    let pod = world.run_simple_pod("web").await;
    die(&world, agent, &[&pod]).await;
    fs::write(file(&world, &pod), r#"{"deaths":2,"is_final":true,"retry":"","mark":null}"#)
        .unwrap();
    let _agent = world.agent().await;
    world.status("web", "set aside", |status| condition(status, CONDITION)).await;
    world.running("web").await;
    assert!(world.executor.state().stops.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_container_inside_the_process_is_blamed_only_for_a_lack_of_memory() {
    for (kills, deaths) in [(0, None), (1, Some(1))] {
        let world = World::new().await;
        oom_kills(&world, 0);
        let pod = world.simple_pod("web").await;
        let agent = world.agent().await;
        world
            .eventually("it settles", || record(&world, &pod)["mark"]["is_settling"] == true)
            .await;
        die(&world, agent, &[&pod]).await;
        oom_kills(&world, kills);
        let _agent = world.agent().await;
        assert_eq!(record(&world, &pod)["deaths"].as_u64().filter(|it| *it > 0), deaths);
    }
}
