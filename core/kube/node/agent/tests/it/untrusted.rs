//! What a pod's author can and cannot make the node do.

use crate::world::{World, key, object, run_once, task, with_main};
use quorate_agent::Error;
use quorate_executor::TaskId;
use quorate_seams::{Task, spawn};
use serde_json::json;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// The address of the first pod of a world.
const POD_IP: &str = "127.10.0.2";

/// A server that counts its connections and gives each the same answer.
struct Server {
    port: u16,
    calls: Arc<AtomicUsize>,
    _task: Task<()>,
}

impl Server {
    async fn start(ip: &str, head: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).await.unwrap();
        let (port, calls) = (listener.local_addr().unwrap().port(), Arc::<AtomicUsize>::default());
        let answer = format!("HTTP/1.1 {head}\r\ncontent-length: 7\r\n\r\nprivate");
        let counted = Arc::clone(&calls);
        let task = spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                counted.fetch_add(1, Ordering::SeqCst);
                let _ = stream.read(&mut [0; 4096]).await;
                let _ = stream.write_all(answer.as_bytes()).await;
            }
        });
        Self { port, calls, _task: task }
    }

    fn calls(&self) -> usize {
        self.calls.load(Ordering::SeqCst)
    }
}

/// Creates the Secret `keys`, whose key `token` has this value in base64.
async fn secret(world: &World, value: &str) {
    world.create(object("Secret", "keys", json!({"data": {"token": value}}))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn variables_that_double_fail_only_their_pod() {
    let (world, _agent) = World::with_agent().await;
    let env = (0..60).map(|at| match at {
        0 => json!({"name": "V0", "value": "0123456789abcdef"}),
        _ => json!({"name": format!("V{at}"), "value": format!("$(V{})", at - 1).repeat(2)}),
    });
    world.pod("bomb", with_main(json!({"env": env.collect::<Vec<_>>()}))).await;
    let message = world.waiting("bomb", "CreateContainerConfigError").await;
    assert!(message.contains("env \"V17\": variables, command and arguments expand"), "{message}");
    world.run_simple_pod("web").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pod_has_at_most_256_containers() {
    let (world, _agent) = World::with_agent().await;
    for (name, count) in [("full", 256), ("more", 257)] {
        let containers = (0..count).map(|at| json!({"name": format!("c{at}"), "image": "app"}));
        world.pod(name, json!({"containers": containers.collect::<Vec<_>>()})).await;
    }
    let status = world.in_phase("more", "Failed").await;
    assert_eq!(status.reason.as_deref(), Some("TooManyContainers"));
    world.running("full").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_largest_times_overflow_nothing() {
    let (world, _agent) = World::with_agent().await;
    world.executor.state().codes.insert("/bin/dead".into(), 1);
    let probe = json!({
        "exec": {"command": ["/bin/dead"]}, "periodSeconds": i32::MAX, "timeoutSeconds": i32::MAX,
        "failureThreshold": 1,
    });
    let hook = json!({"preStop": {"exec": {"command": ["/bin/true"]}}});
    let mut spec = with_main(json!({"livenessProbe": probe, "lifecycle": hook}));
    spec["terminationGracePeriodSeconds"] = i64::MAX.into();
    spec["activeDeadlineSeconds"] = i32::MAX.into();
    world.pod("web", spec).await;
    world.waiting("web", "CrashLoopBackOff").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_are_short_and_cannot_control_a_terminal() {
    let (world, _agent) = World::with_agent().await;
    let path = format!("/\u{1b}[2J{}", "x".repeat(50_000));
    let server = Server::start(POD_IP, "404 Not Found").await;
    let probe = json!({"httpGet": {"port": server.port, "path": path}});
    world.pod("web", with_main(json!({"livenessProbe": probe}))).await;
    let message = world.event("Unhealthy").await;
    assert!(message.len() <= 4096 && message.contains("/?[2Jxxx"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_container_gets_only_its_own_variables() {
    let (world, _agent) = World::with_agent().await;
    // "marker"
    secret(&world, "bWFya2Vy").await;
    let first =
        json!({"name": "main", "image": "app", "envFrom": [{"secretRef": {"name": "keys"}}]});
    let second = json!({"name": "other", "image": "app", "args": ["$(token)"]});
    let uid = world.run_pod("web", json!({"containers": [first, second]})).await;
    let neighbour = world.run_simple_pod("neighbour").await;
    let other = TaskId { name: "other".into(), ..task(&uid, 0) };
    let has_it = [task(&uid, 0), other, task(&neighbour, 0)].map(|task| {
        let spec = world.executor.state().specs[&task].clone();
        spec.env.iter().map(|(_, value)| value).chain(&spec.args).any(|it| it.contains("marker"))
    });
    assert_eq!(has_it, [true, false, false]);
}

/// The contents of all files below a directory.
fn contents(dir: &Path) -> String {
    let read = |path: &Path| match path.is_dir() {
        true => contents(path),
        false => std::fs::read_to_string(path).unwrap_or_default(),
    };
    std::fs::read_dir(dir).unwrap().flatten().map(|entry| read(&entry.path())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_record_has_the_value_of_a_secret_that_an_executor_quotes() {
    let (world, _agent) = World::with_agent().await;
    // "/bin/none", which the executor cannot start.
    secret(&world, "L2Jpbi9ub25l").await;
    let from = json!([{"secretRef": {"name": "keys"}}]);
    world.pod("web", with_main(json!({"envFrom": from, "command": ["$(token)"]}))).await;
    assert_eq!(world.waiting("web", "RunContainerError").await, "[redacted]: no such file");
    assert!(world.event("Failed").await.contains("[redacted]"));
    let files = contents(world.dir.path());
    assert!(files.contains("[redacted]") && !files.contains("/bin/none"), "{files}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_confined_pod_makes_the_node_call_no_other_host() {
    let world = World::new().await;
    let other = Server::start("127.10.0.200", "200 OK").await;
    let target = json!({"host": "127.10.0.200", "port": other.port});
    let get = json!({"httpGet": target});
    world.pod("start", with_main(json!({"lifecycle": {"postStart": get}}))).await;
    world.pod("stop", with_main(json!({"lifecycle": {"preStop": get}}))).await;
    world.pod("probe", with_main(json!({"livenessProbe": {"tcpSocket": target}}))).await;
    world.confine().await;
    let _agent = world.agent().await;
    world.running("stop").await;
    world.delete_pod("stop").await;
    for reason in ["FailedPostStartHook", "FailedPreStopHook", "Unhealthy"] {
        let message = world.event(reason).await;
        let cause = "the host is not the pod, and namespace \"shop\" enforces baseline";
        assert!(message.ends_with(cause), "{message}");
    }
    assert_eq!(other.calls(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn loopback_means_the_pod_itself_whatever_it_claims_to_be() {
    let world = World::new().await;
    let node = Server::start("127.0.0.1", "200 OK").await;
    let get = json!({"httpGet": {"host": "127.0.0.1", "port": node.port}});
    world.pod("web", with_main(json!({"lifecycle": {"postStart": get}}))).await;
    let mut pod = world.stored_pod("web").await;
    pod.metadata.annotations.insert("kubernetes.io/config.source".into(), "file".into());
    let mut pod = world.objects.update(pod).await.unwrap();
    pod.body["status"] = json!({"podIP": "127.0.0.1", "podIPs": [{"ip": "127.0.0.1"}]});
    world.objects.update_status(pod).await.unwrap();
    world.confine().await;
    let agent = world.agent().await;
    world.event("FailedPostStartHook").await;
    assert!(agent.connect(&key("web"), node.port).await.is_err());
    assert_eq!(node.calls(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stored_probe_of_loopback_reaches_the_pod_and_follows_no_redirect_away() {
    let world = World::new().await;
    let node = Server::start("127.0.0.1", "200 OK").await;
    let away = format!("302 Found\r\nlocation: http://127.0.0.1:{}/", node.port);
    let own = Server::start(POD_IP, &away).await;
    let plain = json!({"httpGet": {"port": own.port}});
    let stored = json!({"httpGet": {"host": "127.0.0.1", "port": own.port}, "failureThreshold": 1});
    world.pod("web", with_main(json!({"startupProbe": plain, "livenessProbe": stored}))).await;
    world.confine().await;
    let _agent = world.agent().await;
    // The first redirect is not followed, and the second leads to a closed port of the pod.
    let message = world.event("Unhealthy").await;
    assert!(message.contains(&format!("connect to 127.0.0.1:{}", node.port)), "{message}");
    assert_eq!((own.calls(), node.calls()), (2, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hooks_reach_other_hosts_from_an_open_namespace_and_quote_no_body() {
    let (world, _agent) = World::with_agent().await;
    let other = Server::start("127.10.0.200", "500 No").await;
    let get = json!({"httpGet": {"host": "127.10.0.200", "port": other.port}});
    world.pod("web", with_main(json!({"lifecycle": {"postStart": get}}))).await;
    let message = world.event("FailedPostStartHook").await;
    assert!(message.ends_with("status 500") && other.calls() == 1, "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forwarded_port_reaches_only_the_pod_while_it_runs() {
    let world = World::new().await;
    let (own, machine) =
        (Server::start(POD_IP, "200 OK").await, Server::start("0.0.0.0", "200 OK").await);
    let uid = world.pod("web", run_once()).await;
    world.confine().await;
    let agent = world.agent().await;
    world.running("web").await;
    agent.connect(&key("web"), own.port).await.unwrap();
    let refused = agent.connect(&key("web"), machine.port).await.unwrap_err().to_string();
    assert!(refused.contains("belongs to a program of the machine"), "{refused}");
    world.executor.exit(&task(&uid, 0), Some(0), None);
    world.in_phase("web", "Succeeded").await;
    let refused = agent.connect(&key("web"), own.port).await.unwrap_err().to_string();
    assert!(refused.ends_with("the pod does not run"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_status_adds_no_container_to_a_pod() {
    let world = World::new().await;
    world.simple_pod("web").await;
    let mut pod = world.stored_pod("web").await;
    let name = "../../other/logs/main";
    let made_up = json!({
        "name": name, "image": "app", "imageID": "", "ready": false, "restartCount": 0,
        "state": {"terminated": {"exitCode": 0}},
    });
    pod.body["status"] = json!({"containerStatuses": [made_up]});
    world.objects.update_status(pod).await.unwrap();
    world.status("web", "made up", |status| status.container_statuses.clone()).await;
    let agent = world.agent().await;
    world.running("web").await;
    let refused = agent.attach(&key("web"), name, false).await.map(drop);
    assert!(matches!(refused, Err(Error::NoRun { .. })), "{refused:?}");
}
