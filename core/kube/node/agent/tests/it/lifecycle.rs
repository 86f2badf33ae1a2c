//! Starts, exits, back-off, failed starts.

use crate::world::{
    NODE, World, condition, message, object, restarts, run_once, task, with_fields, with_main,
};
use quorate_agent::{AgentOptions, LeaseState, StopMode};
use quorate_executor::{Observed, TaskConfig, Usage};
use quorate_kinds::NodeUsage;
use quorate_seams::timeout;
use quorate_types::ObjectKey;
use serde_json::json;
use std::time::Duration;

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bound_pod_runs_with_its_environment_and_its_own_address() {
    let world = World::new().await;
    world.create(object("ConfigMap", "settings", json!({"data": {"greeting": "hello"}}))).await;
    let _agent = world.agent().await;
    let field = |path: &str| json!({"fieldRef": {"fieldPath": path}});
    let main = json!({
        "name": "main", "image": "app",
        "command": ["/bin/app"], "args": ["--listen=$(POD_IP):80"],
        "env": [
            {"name": "POD_IP", "valueFrom": field("status.podIP")},
            {"name": "POD", "valueFrom": field("metadata.name")},
        ],
        "envFrom": [{"configMapRef": {"name": "settings"}}],
        "resources": {"limits": {"cpu": "250m", "memory": "64Mi"}},
        "volumeMounts": [{"name": "conf", "mountPath": "/etc/app"}],
        "lifecycle": {"stopSignal": "SIGUSR1"},
    });
    let volumes = json!([{"name": "conf", "configMap": {"name": "settings"}}]);
    let web = json!({"containers": [main], "volumes": volumes, "os": {"name": "linux"}});
    let uid = world.pod("web", web).await;
    world.simple_pod("other").await;
    let status = world.running("web").await;
    let other = world.running("other").await;
    let ip = status.pod_ip.unwrap();
    assert!(ip.starts_with("127.10.0.") && Some(&ip) != other.pod_ip.as_ref());
    assert_eq!(status.host_ip.as_deref(), Some("127.10.0.1"));
    let spec = world.executor.state().specs[&task(&uid, 0)].clone();
    assert_eq!(spec.args, [format!("--listen={ip}:80")]);
    let env = |k: &str, v: &str| (k.to_owned(), v.to_owned());
    assert_eq!(spec.env, [env("greeting", "hello"), env("POD_IP", &ip), env("POD", "web")]);
    assert_eq!(spec.resources.cpu_milli, Some(250));
    assert_eq!(spec.resources.memory_bytes, Some(64 << 20));
    assert_eq!(world.executor.state().specs[&task(&uid, 0)].stop_signal, Some(10));
    let file = spec.mounts[0].unchecked_path().join("greeting");
    assert_eq!(std::fs::read_to_string(file).unwrap(), "hello");
    assert!(spec.log_path.starts_with(&spec.pod_dir));
    let hosts = std::fs::read_to_string(spec.pod_dir.join(TaskConfig::HOSTS)).unwrap();
    assert!(hosts.ends_with(&format!("\n{ip}\tweb\n")), "{hosts}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crashing_container_is_restarted_after_growing_waits() {
    let (world, _agent) = World::with_agent().await;
    let uid = world.run_simple_pod("web").await;
    for (attempt, wait) in [(0, 1), (1, 2), (2, 4)] {
        world.executor.exit(&task(&uid, attempt), Some(7), None);
        world.waiting("web", "CrashLoopBackOff").await;
        world.pass(secs(wait) - Duration::from_millis(50)).await;
        assert!(!world.executor.state().tasks.contains_key(&task(&uid, attempt + 1)), "too early");
        world.clock.advance(Duration::from_millis(100));
        let attempt = i32::try_from(attempt).unwrap() + 1;
        let status = world.restarted("web", attempt).await;
        let last = status.container_statuses.unwrap()[0].last_state.clone().unwrap();
        assert_eq!(last.terminated.unwrap().exit_code, 7);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_shares_its_nodes_network_says_that_its_port_is_taken() {
    let taken = std::net::TcpListener::bind("0.0.0.0:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let (world, _agent) = World::with_agent().await;
    world.pod("web", with_main(json!({"ports": [{"containerPort": port}]}))).await;
    let told = world.event("PortInUse").await;
    assert!(told.contains(&format!(":{port}, probably at 0.0.0.0")), "{told}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_executor_that_panics_is_an_event_of_its_pods_and_is_asked_again() {
    let world = World::new().await;
    let is_buggy = |calls: &[&'static str]| {
        world.executor.state().buggy = calls.iter().copied().collect();
    };
    let told = async |reason: &'static str, call: &str| {
        let panicked = format!("panicked in {call}: the executor has a bug");
        let told = world
            .event_that(call, |it| it.body["reason"] == reason && message(it).contains(&panicked));
        world.passing(told).await;
    };
    is_buggy(&["adopt", "events"]);
    let agent = world.agent_with(AgentOptions { measure_every: secs(1), ..world.options() }).await;
    let uid = world.simple_pod("web").await;
    told("FailedSync", "adopt").await;
    is_buggy(&["usage"]);
    world.passing(world.running("web")).await;
    told("FailedMeasurement", "usage").await;
    is_buggy(&["observe"]);
    world.executor.exit(&task(&uid, 0), Some(1), None);
    told("FailedSync", "observe").await;
    is_buggy(&[]);
    world.passing(world.restarted("web", 1)).await;
    let usage = Usage { cpu_us: 5, memory_bytes: 4096, pids: 1 };
    world.executor.state().usage.insert(uid, usage);
    let measured = world.until("it is measured again", |snapshot| {
        let usage = snapshot.get::<NodeUsage>(&ObjectKey::cluster(NODE))?;
        (!usage.value.pods.is_empty()).then_some(())
    });
    world.passing(measured).await;
    for call in ["adopt", "events", "usage", "observe"] {
        assert!(agent.panics()[&("fake".to_owned(), call)] > 0, "{call}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_outlives_a_panic_of_its_control_plane() {
    let (world, _agent) = World::with_faults().await;
    world.run_simple_pod("web").await;
    world.control_plane.break_deletion();
    world.delete_pod("web").await;
    world.passing(world.gone("web")).await;
    assert!(world.control_plane.has_panicked());
    assert!(world.executor.state().tasks.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_whose_status_is_refused_holds_up_no_other() {
    let (world, _agent) = World::with_faults().await;
    world.control_plane.refuse(Some(("Pod", "refused")));
    world.simple_pod("refused").await;
    let runs = || !world.executor.state().starts.is_empty();
    world.eventually("it runs, and nobody hears of that", runs).await;
    let names = ["a", "b", "c", "d", "e", "f"];
    for name in names {
        world.simple_pod(name).await;
    }
    for name in names {
        world.passing(world.running(name)).await;
    }
    world.control_plane.refuse(None);
    world.passing(world.running("refused")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_that_stops_waits_for_no_image_and_no_hook() {
    let (world, agent) = World::with_agent().await;
    world.pod("pulling", json!({"containers": [{"name": "main", "image": "endless"}]})).await;
    let hooks = json!({"postStart": {"sleep": {"seconds": 100_000}}});
    let warm = json!({"name": "main", "image": "app", "lifecycle": hooks});
    let spec = json!({"containers": [warm], "terminationGracePeriodSeconds": 100_000});
    let uid = world.pod("warming", spec).await;
    let began = || world.executor.state().starts.contains_key(&task(&uid, 0));
    world.eventually("its hook runs", began).await;
    let stopped = timeout(&*world.real, secs(60), agent.stop(StopMode::LeaveTasks)).await;
    stopped.expect("it waits for ever").unwrap();
    let _agent = world.agent().await;
    world.running("warming").await;
    assert_eq!(world.executor.state().starts[&task(&uid, 0)], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_never_restarts_succeeds_or_fails_and_frees_its_executor() {
    let (world, _agent) = World::with_agent().await;
    for (name, code, phase) in [("good", 0, "Succeeded"), ("bad", 3, "Failed")] {
        let uid = world.run_pod(name, run_once()).await;
        world.executor.exit(&task(&uid, 0), Some(code), None);
        world.in_phase(name, phase).await;
        world.eventually("freed", || world.executor.state().freed.contains(&uid)).await;
        let started: Vec<_> = world.executor.state().starts.values().copied().collect();
        assert!(started.iter().all(|times| *times == 1), "{started:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn init_containers_run_to_success_first() {
    let (world, _agent) = World::with_agent().await;
    let init = json!([{"name": "setup", "image": "app"}]);
    let uid = world.pod("web", with_fields(json!({"initContainers": init}))).await;
    let mut setup = task(&uid, 0);
    setup.name = "setup".into();
    world.eventually("setup runs", || world.executor.state().starts.contains_key(&setup)).await;
    assert!(!world.executor.state().tasks.contains_key(&task(&uid, 0)));
    world.executor.exit(&setup, Some(0), None);
    world.running("web").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_that_cannot_start_report_why_while_others_run() {
    let (world, _agent) = World::with_agent().await;
    world.simple_pod("fine").await;
    world.pod("no-image", json!({"containers": [{"name": "main", "image": "missing"}]})).await;
    world.pod("no-command", with_main(json!({"command": ["/bin/none"]}))).await;
    let far = json!([{"name": "far", "cinder": {"volumeID": "a"}}]);
    world.pod("no-volume", with_fields(json!({"volumes": far}))).await;
    let spec = with_fields(json!({"runtimeClassName": "docker"}));
    world.pod("no-docker", spec).await;
    let message = world.waiting("no-image", "ErrImagePull").await;
    assert!(message.contains("image \"missing\""), "{message}");
    let message = world.waiting("no-command", "RunContainerError").await;
    assert!(message.contains("/bin/none: no such file"), "{message}");
    let message = world.waiting("no-volume", "CreateContainerConfigError").await;
    assert!(message.contains("volume \"far\": this kind is not supported"), "{message}");
    let message = world.waiting("no-docker", "CreateContainerConfigError").await;
    assert!(message.contains("\"docker\" is not offered by node node-1"), "{message}");
    world.running("fine").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recursive_read_only_mount_is_refused_unless_it_is_optional() {
    let (world, _agent) = World::with_agent().await;
    for (name, mode) in [("required", "Enabled"), ("optional", "IfPossible")] {
        let mount = json!({"name": "data", "mountPath": "/data", "readOnly": true, "recursiveReadOnly": mode});
        let mut spec = with_main(json!({"volumeMounts": [mount]}));
        spec["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
        world.pod(name, spec).await;
    }
    let message = world.waiting("required", "CreateContainerConfigError").await;
    assert!(message.contains("recursiveReadOnly: Enabled is not supported"), "{message}");
    world.running("optional").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_that_waits_for_a_config_map_starts_as_soon_as_there_is_one() {
    let (world, _agent) = World::with_agent().await;
    let from = json!([{"configMapRef": {"name": "late"}}]);
    world.pod("web", with_main(json!({"envFrom": from}))).await;
    let message = world.waiting("web", "CreateContainerConfigError").await;
    assert!(message.contains("ConfigMap \"late\" does not exist"), "{message}");
    world.create(object("ConfigMap", "late", json!({}))).await;
    world.running("web").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreachable_executor_restarts_nothing_and_heals_without_a_trace() {
    let (world, _agent) = World::with_agent().await;
    let uid = world.run_simple_pod("web").await;
    world.executor.cut(true);
    let cut = |status: &_| condition(status, "quorate.dev/Reachable");
    assert_eq!(world.status("web", "unreachable", cut).await, "False");
    world.pass(secs(600)).await;
    assert_eq!(world.executor.state().starts.len(), 1);
    world.executor.cut(false);
    let healed = |status: &_| cut(status).is_none().then(|| restarts(status));
    assert_eq!(world.status("web", "healed", healed).await, 0);
    assert!(matches!(world.executor.state().tasks[&task(&uid, 0)], Observed::Running(_)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_run_while_the_store_is_away_and_are_reported_afterwards() {
    let (world, _agent) = World::with_agent().await;
    let uid = world.run_simple_pod("web").await;
    for _ in 0..3 {
        world.store.fail_next(quorate_store::Error::Timeout);
    }
    world.executor.exit(&task(&uid, 0), Some(1), None);
    let exists = |attempt| world.executor.state().tasks.contains_key(&task(&uid, attempt));
    world.eventually("removed", || !exists(0)).await;
    world.pass(secs(2)).await;
    world.eventually("restarted", || exists(1)).await;
    world.pass(secs(10)).await;
    world.restarted("web", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_go_on_for_an_hour_without_a_control_plane() {
    let (world, agent) = World::with_faults().await;
    let [kept, gone] = world.run_pods(["kept", "gone"], with_main(json!({}))).await;
    world.control_plane.cut(true);
    for attempt in 0..3 {
        world.executor.exit(&task(&kept, attempt), Some(1), None);
        let again = || world.executor.state().tasks.contains_key(&task(&kept, attempt + 1));
        world.pass_until("it runs again", again).await;
    }
    world.delete_pod("gone").await;
    let has_ended = || !world.executor.state().tasks.keys().any(|task| task.pod == gone);
    world.eventually("it has ended", has_ended).await;
    for _ in 0..60 {
        world.pass(secs(60)).await;
    }
    assert_eq!(agent.status().lease, LeaseState::Lost);
    let state = world.executor.state().tasks[&task(&kept, 3)].clone();
    assert!(matches!(state, Observed::Running(_)), "{state:?}");
    world.control_plane.cut(false);
    world.passing(world.restarted("kept", 3)).await;
    world.passing(world.gone("gone")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_that_have_ended_leave_their_addresses_to_others() {
    // Enough for five pods.
    let (world, _agent) =
        World::with_options(|it| it.pod_addresses = "127.10.0.0/29".parse().unwrap()).await;
    for name in ["a", "b", "c", "d", "e"] {
        let uid = world.run_pod(name, run_once()).await;
        if name == "a" {
            world.executor.exit(&task(&uid, 0), Some(0), None);
            world.eventually("freed", || world.executor.state().freed.contains(&uid)).await;
        }
    }
    world.simple_pod("later").await;
    world.passing(world.running("later")).await;
    world.simple_pod("last").await;
    let why = world.passing(world.waiting("last", "CreateContainerConfigError")).await;
    assert!(why.contains("every address of 127.10.0.0/29 is in use"), "{why}");
    world.remove_pod("b").await;
    world.passing(world.running("last")).await;
}

#[tokio::test]
async fn a_start_that_hangs_holds_up_no_other_pod_and_is_repeated() {
    let (world, _agent) = World::with_agent().await;
    world.executor.state().hanging.insert(("start", "stuck"));
    world.simple_pod("stuck").await;
    world.eventually("it hangs", || world.executor.state().hung == 1).await;
    world.run_simple_pod("fine").await;
    world.executor.state().hanging.clear();
    world.clock.advance(secs(120));
    world.passing(world.running("stuck")).await;
}

#[tokio::test]
async fn calls_that_hang_keep_neither_the_agent_nor_other_tasks_from_stopping() {
    let (world, agent) = World::with_agent().await;
    world.executor.state().hanging = [("start", "stuck"), ("stop", "a"), ("stop", "b")].into();
    let fine = world.simple_pod("fine").await;
    for name in ["stuck", "a", "b"] {
        world.simple_pod(name).await;
    }
    for name in ["fine", "a", "b"] {
        world.running(name).await;
    }
    world.eventually("it hangs", || world.executor.state().hung == 1).await;
    let began = quorate_seams::Clock::now(&*world.clock);
    world.passing(agent.stop(StopMode::StopTasks { grace: secs(1) })).await.unwrap_err();
    assert!(quorate_seams::Clock::now(&*world.clock) - began < secs(100));
    let state = world.executor.state();
    assert!(matches!(state.tasks[&task(&fine, 0)], Observed::Exited(_)) && state.hung == 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_restarts_all_containers_and_a_condition_shows_it() {
    let (world, _agent) = World::with_agent().await;
    let codes = json!({"operator": "In", "values": [88]});
    let rules = json!([{"action": "RestartAllContainers", "exitCodes": codes}]);
    let main = json!({"name": "main", "image": "app", "restartPolicy": "Never", "restartPolicyRules": rules});
    let spec =
        json!({"restartPolicy": "Never", "containers": [main, {"name": "other", "image": "app"}]});
    let uid = world.run_pod("job", spec).await;
    let status = world.running("job").await;
    assert_eq!(condition(&status, "AllContainersRestarting").as_deref(), Some("False"));
    world.executor.exit(&task(&uid, 0), Some(88), None);
    world.waiting("job", "RestartingAllContainers").await;
    let status = world.in_phase("job", "Running").await;
    assert_eq!(condition(&status, "AllContainersRestarting").as_deref(), Some("True"));
    let status = world.passing(world.restarted("job", 1)).await;
    assert_eq!(condition(&status, "AllContainersRestarting").as_deref(), Some("False"));
    assert_eq!(status.container_statuses.unwrap()[1].restart_count, 1);
}
