//! A new agent adopts the tasks of the previous one.

use crate::world::{
    World, condition, key, ready, restarts, run_once, task, with_fields, with_main,
};
use quorate_agent::{Agent, PodAddresses, StopMode};
use quorate_executor::{Executor, Observed, Resources, TaskId, record};
use quorate_resources::Objects;
use quorate_seams::{Crash, Seams, SimDisk, spawn};
use quorate_types::{GroupKind, Uid};
use serde_json::{Value, json};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_tasks_are_adopted_with_their_attempt_and_never_restarted() {
    let (world, agent) = World::with_agent().await;
    let (kept, ended) = (world.simple_pod("kept").await, world.simple_pod("ended").await);
    let address = world.running("kept").await.pod_ip;
    world.running("ended").await;
    world.executor.exit(&task(&kept, 0), Some(1), None);
    world.waiting("kept", "CrashLoopBackOff").await;
    world.passing(world.restarted("kept", 1)).await;
    world.crash(agent).await;
    world.executor.exit(&task(&ended, 0), Some(42), None);
    let late = world.simple_pod("late").await;
    let _agent = world.agent().await;
    let exit_code = |status: &quorate_kinds::PodStatus| {
        let last = status.container_statuses.as_ref()?[0].last_state.clone()?;
        Some(last.terminated?.exit_code)
    };
    assert_eq!(world.status("ended", "reported as ended", exit_code).await, 42);
    assert_eq!(world.running("late").await.phase.as_deref(), Some("Running"));
    let status = world.running("kept").await;
    assert_eq!((restarts(&status), status.pod_ip), (1, address));
    let state = world.executor.state();
    assert!(matches!(state.tasks[&task(&kept, 1)], Observed::Running(_)));
    assert!(state.starts.values().all(|starts| *starts == 1), "{:?}", state.starts);
    assert!(state.starts.contains_key(&task(&late, 0)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_are_restarted_when_the_node_gets_other_addresses() {
    let (world, agent) = World::with_agent().await;
    let uid = world.simple_pod("web").await;
    assert_eq!(world.running("web").await.pod_ip.as_deref(), Some("127.10.0.2"));
    let moved = async |attempt: i32, address: &str| {
        // The restart may have to wait for its back-off.
        for _ in 0..100 {
            world.pass(Duration::from_secs(1)).await;
            let pod = world.cache.snapshot().get::<quorate_kinds::Pod>(&key("web")).unwrap();
            let status = pod.status.clone().unwrap();
            if restarts(&status) == attempt && ready(&status) {
                assert_eq!(status.pod_ip.as_deref(), Some(address));
                return;
            }
        }
        panic!("never in run {attempt}: {:#?}", world.executor.state());
    };
    agent.set_pod_addresses(PodAddresses::loopback(20, 0));
    moved(1, "127.20.0.2").await;
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    let mut options = world.options();
    options.pod_addresses = PodAddresses::loopback(30, 0);
    let _agent = world.agent_with(options).await;
    moved(2, "127.30.0.2").await;
    let state = world.executor.state();
    assert!(state.starts.values().all(|starts| *starts == 1), "{:?}", state.starts);
    assert_eq!(state.tasks.keys().collect::<Vec<_>>(), [&task(&uid, 2)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_are_adopted_even_without_the_journal() {
    let (world, agent) = World::with_agent().await;
    let uid = world.simple_pod("web").await;
    let before = world.running("web").await;
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    std::fs::remove_dir_all(world.dir.path().join("journal")).unwrap();
    world.pass(Duration::from_secs(10)).await;
    let _agent = world.agent().await;
    world.executor.exit(&task(&uid, 0), Some(1), None);
    world.waiting("web", "CrashLoopBackOff").await;
    let status = world.passing(world.restarted("web", 1)).await;
    assert_eq!((status.pod_ip, status.start_time), (before.pod_ip, before.start_time));
    assert_eq!(world.executor.state().starts[&task(&uid, 0)], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_does_not_run_again_because_a_power_failure_has_set_the_journal_back() {
    let (world, agent) = World::with_agent().await;
    let uid = world.run_pod("once", run_once()).await;
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    let path = world.dir.path().join(format!("journal/{uid}.json"));
    let mut entry: Value = record::decode(&std::fs::read(&path).unwrap()).unwrap();
    assert!(!entry["containers"]["main"]["started"].take().is_null());
    std::fs::write(&path, record::encode(&entry).unwrap()).unwrap();
    world.executor.state().tasks.clear();
    let _agent = world.agent().await;
    world.in_phase("once", "Failed").await;
    assert_eq!(world.executor.state().starts.values().sum::<u32>(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_has_ended_does_not_run_again_after_a_power_failure() {
    let (world, disk) = (World::new().await, SimDisk::new());
    let agent = agent_on(&world, &disk).await;
    let uid = world.run_pod("once", run_once()).await;
    world.executor.exit(&task(&uid, 0), Some(0), None);
    world.in_phase("once", "Succeeded").await;
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    world.executor.state().tasks.clear();
    // As if no report had arrived yet.
    let mut pod = world.stored_pod("once").await;
    pod.body.insert("status".to_owned(), json!({"phase": "Pending"}));
    world.objects.update_status(pod).await.unwrap();
    world.in_phase("once", "Pending").await;
    let _agent = agent_on(&world, &disk.crash(Crash::LoseAll, 0)).await;
    world.in_phase("once", "Succeeded").await;
    assert_eq!(world.executor.state().starts.values().sum::<u32>(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_terminal_phase_that_a_former_agent_reports_late_is_final() {
    let (world, _agent) = World::with_agent().await;
    let uid = world.run_pod("once", run_once()).await;
    let report = async || {
        let mut pod = world.objects.get(&GroupKind::new("", "Pod"), &key("once")).await?;
        pod.body["status"]["phase"] = json!("Succeeded");
        pod.body["status"]["containerStatuses"][0]["state"] =
            json!({"terminated": {"exitCode": 0}});
        world.objects.update_status(pod).await
    };
    while let Err(error) = report().await {
        assert!(error.is_conflict(), "{error}");
    }
    world.eventually("the pod is freed", || world.executor.state().freed.contains(&uid)).await;
    world.in_phase("once", "Succeeded").await;
    assert_eq!(world.executor.state().starts.values().sum::<u32>(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_in_a_terminal_phase_does_not_start() {
    let world = World::new().await;
    world.simple_pod("web").await;
    let mut pod = world.stored_pod("web").await;
    pod.body.insert("status".to_owned(), json!({"phase": "Failed"}));
    world.objects.update_status(pod).await.unwrap();
    world.in_phase("web", "Failed").await;
    let _agent = world.agent().await;
    let message = world.passing(world.event("Failed")).await;
    assert!(message.contains("terminal phase"), "{message}");
    assert!(world.executor.state().starts.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_of_pods_that_are_gone_are_stopped_and_removed() {
    let (world, agent) = World::with_agent().await;
    let [gone, kept] = world.run_pods(["gone", "kept"], with_main(json!({}))).await;
    let pod_dir = world.pod_dir(&gone);
    world.crash(agent).await;
    world.force_delete_pod(&key("gone")).await;
    let foreign = Uid::from_stored("11111111-2222-4333-8444-555555555555");
    let mut spec = world.executor.state().specs[&task(&kept, 0)].clone();
    spec.console = Default::default();
    spec.resources = Resources::default();
    spec.id = task(&foreign, 3);
    world.executor.create_task(&spec).await.unwrap();
    world.executor.start(&spec.id).await.unwrap();
    world.gone("gone").await;
    let _agent = world.agent().await;
    let is_freed = |pod| world.executor.state().freed.contains(pod);
    world.eventually("orphans are freed", || is_freed(&gone) && is_freed(&foreign)).await;
    world.eventually("their directory is gone", || !pod_dir.exists()).await;
    let state = world.executor.state();
    assert_eq!(state.tasks.keys().collect::<Vec<_>>(), [&task(&kept, 0)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn orphaned_pod_directories_are_removed() {
    let (world, agent) = World::with_agent().await;
    let uid = world.run_simple_pod("kept").await;
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    let pods = world.dir.path().join("pods");
    let left = pods.join("11111111-2222-4333-8444-555555555555");
    std::fs::create_dir_all(left.join("volumes/cache")).unwrap();
    std::fs::create_dir(pods.join("of-somebody-else")).unwrap();
    let _agent = world.agent().await;
    world.eventually("it is removed", || !left.exists()).await;
    assert!(pods.join(uid.as_str()).exists() && pods.join("of-somebody-else").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_pod_is_touched_before_the_executor_has_listed_its_tasks() {
    let world = World::new().await;
    world.executor.state().mute = true;
    let agent = world.agent().await;
    world.simple_pod("web").await;
    world.pass(Duration::from_secs(20)).await;
    assert!(world.executor.state().specs.is_empty() && agent.status().executors.is_empty());
    let why = world.passing(world.node_condition("ExecutorsAnswer", "False")).await;
    assert!(why.contains("runtime class fake"), "{why}");
    world.executor.state().mute = false;
    world.passing(world.running("web")).await;
    world.passing(world.node_condition("ExecutorsAnswer", "True")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_shows_an_unhealthy_executor_until_it_recovers() {
    let (world, _agent) = World::with_agent().await;
    for (cut, status, label) in [(true, "False", Some("default")), (false, "True", None)] {
        world.executor.state().cut = cut;
        let why = world.passing(world.node_condition("ExecutorsHealthy", status)).await;
        assert_eq!(why.contains("cut by the test"), cut, "{why}");
        let is_shown = |snapshot: &quorate_reconcile::Snapshot| {
            let node = snapshot.list::<quorate_kinds::Node>().next()?;
            (node.metadata().labels.get("quorate.dev/unhealthy-fake").map(String::as_str) == label)
                .then_some(())
        };
        world.passing(world.until("the label follows", is_shown)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_with_tasks_ends_them_and_a_kill_takes_them_away() {
    let (world, agent) = World::with_agent().await;
    world.run_simple_pod("web").await;
    assert!(agent.kill_workloads().await.is_err(), "a running agent would start them again");
    let grace = Duration::from_secs(5);
    agent.stop(StopMode::StopTasks { grace }).await.unwrap();
    let ended = |observed: &Observed| matches!(observed, Observed::Exited(_));
    assert!(world.executor.state().tasks.values().all(ended));
    // The journal was written before `stop` returned. The cache follows shortly afterwards.
    world.node_condition("Ready", "False").await;
    agent.kill_workloads().await.unwrap();
    assert!(world.executor.state().tasks.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_is_initialized_again_when_its_machine_has_restarted() {
    let world = World::new().await;
    world.boot("first");
    let agent = world.agent().await;
    let one = |name: &str| json!([{"name": name, "image": "app"}]);
    let uid =
        world.pod("web", json!({"initContainers": one("first"), "containers": one("main")})).await;
    let run = |name: &str, attempt| TaskId { pod: uid.clone(), name: name.to_owned(), attempt };
    world.eventually("it is being initialized", || world.runs(&run("first", 0))).await;
    world.executor.exit(&run("first", 0), Some(0), None);
    world.running("web").await;
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    world.executor.exit(&run("main", 0), None, Some(9));
    world.boot("second");
    let _agent = world.agent().await;
    world.pass_until("it is initialized again", || world.runs(&run("first", 1))).await;
    world.pass(Duration::from_secs(10)).await;
    assert!(!world.runs(&run("main", 1)), "it waits for that");
    world.executor.exit(&run("first", 1), Some(0), None);
    world.pass_until("it runs again", || world.runs(&run("main", 1))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_that_ends_because_its_agent_stops_has_not_succeeded() {
    let (world, agent) = World::with_agent().await;
    let spec = with_fields(json!({"restartPolicy": "OnFailure"}));
    let uid = world.run_pod("job", spec).await;
    world.executor.state().stubborn = true;
    let mode = StopMode::StopTasks { grace: Duration::from_secs(5) };
    let stopping = spawn(async move { agent.stop(mode).await });
    world.asked_to_stop(&uid).await;
    world.executor.exit(&task(&uid, 0), Some(0), None);
    world.passing(stopping.join()).await.unwrap().unwrap();
    let _agent = world.agent().await;
    world.passing(world.restarted("job", 1)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_agent_leaves_the_conditions_of_others_to_them() {
    const GATE: &str = "example.test/lb";
    let (world, agent) = World::with_agent().await;
    let gates = json!([{"conditionType": GATE}]);
    let spec = with_fields(json!({"readinessGates": gates}));
    let uid = world.pod("web", spec).await;
    let set_gate = async |value: &str| loop {
        let mut pod = world.stored_pod("web").await;
        let conditions = pod.body["status"]["conditions"].as_array_mut().unwrap();
        conditions.retain(|condition| condition["type"] != GATE);
        conditions.push(json!({"type": GATE, "status": value}));
        match world.objects.update_status(pod).await {
            Err(error) if error.is_conflict() => {}
            updated => return updated.unwrap(),
        }
    };
    let runs = |status: &quorate_kinds::PodStatus, attempt| {
        let has_started = condition(status, "ContainersReady").as_deref() == Some("True");
        (has_started && restarts(status) == attempt).then_some(())
    };
    world.status("web", "running", |status| runs(status, 0)).await;
    set_gate("False").await;
    world.status("web", "known to have its gate", |status| condition(status, GATE)).await;
    agent.stop(StopMode::LeaveTasks).await.unwrap();
    world.executor.exit(&task(&uid, 0), Some(1), None);
    let _agent = world.agent().await;
    world.passing(world.status("web", "reported by it", |status| runs(status, 1))).await;
    set_gate("True").await;
    let is_open = |status: &quorate_kinds::PodStatus| {
        (ready(status) && condition(status, GATE).as_deref() == Some("True")).then_some(())
    };
    world.status("web", "ready with its gate open", is_open).await;
}

async fn agent_on(world: &World, disk: &SimDisk) -> Agent {
    let seams = Seams { disk: disk.shared(), ..world.objects.seams().clone() };
    let objects = Objects::new(world.store.clone(), world.objects.registry().clone(), seams);
    Agent::start(objects, world.cache.clone(), world.options()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreported_run_with_the_policy_never_is_not_repeated_after_a_power_failure() {
    for is_task_kept in [false, true] {
        let world = World::new().await;
        let disk = SimDisk::new();
        world.boot("first");
        let agent = agent_on(&world, &disk).await;
        let uid = world.run_pod("once", run_once()).await;
        agent.stop(StopMode::LeaveTasks).await.unwrap();
        world.executor.state().tasks.clear();
        if is_task_kept {
            world.executor.state().tasks.insert(task(&uid, 0), Observed::Created);
        }
        let mut pod = world.stored_pod("once").await;
        pod.body.insert("status".to_owned(), json!({"phase": "Pending"}));
        world.objects.update_status(pod).await.unwrap();
        world.in_phase("once", "Pending").await;
        world.boot("second");
        let _agent = agent_on(&world, &disk.crash(Crash::LoseAll, 0)).await;
        world.in_phase("once", "Failed").await;
        assert_eq!(world.executor.state().starts.values().sum::<u32>(), 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_end_of_a_pod_is_reported_only_once_a_sync_has_succeeded() {
    let world = World::new().await;
    let disk = SimDisk::new();
    let _agent = agent_on(&world, &disk).await;
    let uid = world.run_pod("once", run_once()).await;
    disk.fail_sync_after(0);
    world.executor.exit(&task(&uid, 0), Some(0), None);
    world.passing(world.in_phase("once", "Succeeded")).await;
    let path = world.dir.path().join(format!("journal/{uid}.json"));
    let bytes = quorate_seams::disk::read(&disk.survivor(Crash::LoseAll, 0), &path).unwrap();
    let entry: Value = record::decode(&bytes).unwrap();
    assert!(entry["containers"]["main"]["ended"].is_object(), "{entry}");
}
