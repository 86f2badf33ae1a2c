//! Probes of a real server on a local port.

use crate::world::{World, condition, ready, restarts, task, with_main};
use quorate_executor::Stop;
use quorate_seams::{Task, spawn};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// A server that answers each request with the same status.
struct Server {
    port: u16,
    status: Arc<AtomicU16>,
    _task: Task<()>,
}

impl Server {
    async fn start(status: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let status = Arc::new(AtomicU16::new(status));
        let answer = status.clone();
        let task = spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = vec![0; 4096];
                let read = stream.read(&mut request).await.unwrap_or(0);
                let request = String::from_utf8_lossy(&request[..read]).into_owned();
                let known = request.starts_with("GET /healthz?full=1 HTTP/1.1\r\n");
                let status = if known { answer.load(Ordering::SeqCst) } else { 404 };
                // With status 307, the server redirects to itself endlessly.
                let to = match status {
                    307 => "/healthz?full=1",
                    308 => "http://login.example.test/",
                    _ => "/none",
                };
                let head = format!("HTTP/1.1 {status} X\r\nlocation: {to}\r\n");
                let response = format!("{head}content-length: 0\r\n\r\n");
                // A probe that has timed out needs no response.
                let _ = stream.write_all(response.as_bytes()).await;
            }
        });
        Self { port, status, _task: task }
    }

    fn probe(&self) -> serde_json::Value {
        let get = json!({"host": "127.0.0.1", "port": "http", "path": "/healthz?full=1"});
        json!({"httpGet": get, "periodSeconds": 1, "failureThreshold": 2})
    }

    fn container(&self, mut probes: serde_json::Value) -> serde_json::Value {
        probes["ports"] = json!([{"name": "http", "containerPort": self.port}]);
        let mut spec = with_main(probes);
        spec["terminationGracePeriodSeconds"] = 4.into();
        spec
    }
}

/// Advances the clock until a pod's status is as wanted.
async fn pass_until(world: &World, name: &str, wanted: impl Fn(&quorate_kinds::PodStatus) -> bool) {
    for _ in 0..100 {
        let pod = world.cache.snapshot().get::<quorate_kinds::Pod>(&crate::world::key(name));
        if pod.and_then(|pod| pod.value.status.clone()).is_some_and(|status| wanted(&status)) {
            return;
        }
        world.pass(Duration::from_millis(500)).await;
        world.real.sleep(Duration::from_millis(20)).await;
    }
    panic!("pod {name} never got there");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readiness_follows_the_server_and_is_found_at_once() {
    let (world, _agent) = World::with_agent().await;
    let server = Server::start(200).await;
    world.pod("web", server.container(json!({"readinessProbe": server.probe()}))).await;
    // The clock does not advance, so the first probe alone makes the pod ready.
    world.running("web").await;
    server.status.store(503, Ordering::SeqCst);
    pass_until(&world, "web", |status| condition(status, "Ready").as_deref() == Some("False"))
        .await;
    let pod = world.cache.snapshot().get::<quorate_kinds::Pod>(&crate::world::key("web")).unwrap();
    let status = pod.value.status.clone().unwrap();
    assert_eq!((status.phase.as_deref(), restarts(&status)), (Some("Running"), 0));
    let ready_condition =
        status.conditions.unwrap().into_iter().find(|c| c.type_ == "Ready").unwrap();
    assert!(ready_condition.message.unwrap().contains("status 503"));
    server.status.store(204, Ordering::SeqCst);
    pass_until(&world, "web", ready).await;
    // The server redirects to a missing page, or endlessly.
    for status in [302, 307] {
        server.status.store(status, Ordering::SeqCst);
        let unready = |status: &_| condition(status, "Ready").as_deref() == Some("False");
        pass_until(&world, "web", unready).await;
        server.status.store(200, Ordering::SeqCst);
        pass_until(&world, "web", ready).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_liveness_probe_stops_the_container_and_it_runs_again() {
    let (world, _agent) = World::with_agent().await;
    let server = Server::start(200).await;
    let uid =
        world.run_pod("web", server.container(json!({"livenessProbe": server.probe()}))).await;
    server.status.store(500, Ordering::SeqCst);
    pass_until(&world, "web", |status| restarts(status) >= 1).await;
    let stop = world.executor.state().stops[&task(&uid, 0)];
    assert_eq!(stop, Stop::Graceful { grace: Duration::from_secs(4) });
    assert_eq!(world.event("Killing").await, "Container main failed its probe, will be restarted");
    server.status.store(200, Ordering::SeqCst);
    pass_until(&world, "web", ready).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sidecar_that_is_no_longer_needed_has_failed_no_probe() {
    let (world, _agent) = World::with_agent().await;
    let sidecar = json!({"name": "proxy", "image": "app", "restartPolicy": "Always"});
    let main = json!({"name": "main", "image": "app"});
    let spec = json!({"initContainers": [sidecar], "containers": [main], "restartPolicy": "Never"});
    let uid = world.run_pod("job", spec).await;
    world.executor.exit(&task(&uid, 0), Some(0), None);
    assert_eq!(world.event("Killing").await, "Stopping container proxy");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_probes_grace_period_overrides_the_pods() {
    let (world, _agent) = World::with_agent().await;
    let server = Server::start(200).await;
    for (name, seconds) in [("short", 2), ("long", 50)] {
        let mut probe = server.probe();
        probe["terminationGracePeriodSeconds"] = seconds.into();
        let uid = world.run_pod(name, server.container(json!({"livenessProbe": probe}))).await;
        server.status.store(500, Ordering::SeqCst);
        pass_until(&world, name, |status| restarts(status) >= 1).await;
        let stop = world.executor.state().stops[&task(&uid, 0)];
        assert_eq!(stop, Stop::Graceful { grace: Duration::from_secs(seconds) });
        server.status.store(200, Ordering::SeqCst);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_redirect_to_another_host_is_a_success_with_a_warning() {
    let (world, _agent) = World::with_agent().await;
    let server = Server::start(308).await;
    world.pod("web", server.container(json!({"readinessProbe": server.probe()}))).await;
    pass_until(&world, "web", ready).await;
    let told = world.event("ProbeWarning").await;
    assert!(
        told.starts_with("Readiness probe warning") && told.contains("login.example"),
        "{told}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_startup_probe_holds_back_readiness_and_liveness() {
    let (world, _agent) = World::with_agent().await;
    let server = Server::start(503).await;
    let startup = json!({
        "tcpSocket": {"host": "127.0.0.1", "port": 1}, "periodSeconds": 1, "failureThreshold": 100,
    });
    let closed = json!({"startupProbe": startup, "livenessProbe": server.probe(), "readinessProbe": server.probe()});
    world.pod("closed", server.container(closed)).await;
    world.in_phase("closed", "Running").await;
    world.pass(Duration::from_secs(5)).await;
    let state = |status: &quorate_kinds::PodStatus| {
        let container = &status.container_statuses.as_ref().unwrap()[0];
        (container.started, container.ready, container.restart_count)
    };
    let seen = world.status("closed", "there", |status| Some(state(status))).await;
    assert_eq!(seen, (Some(false), false, 0), "a failing liveness probe is not asked yet");
    server.status.store(200, Ordering::SeqCst);
    let tcp = json!({"tcpSocket": {"host": "127.0.0.1", "port": server.port}});
    let open = json!({"startupProbe": tcp, "readinessProbe": server.probe()});
    world.pod("open", server.container(open)).await;
    let status = world.running("open").await;
    assert_eq!(state(&status), (Some(true), true, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_in_the_container_decides_whether_it_is_ready() {
    let (world, _agent) = World::with_agent().await;
    world.executor.state().codes.insert("/bin/ready now".into(), 3);
    let probe = json!({"exec": {"command": ["/bin/ready", "now"]}, "periodSeconds": 1, "failureThreshold": 1});
    world.pod("web", with_main(json!({"readinessProbe": probe}))).await;
    pass_until(&world, "web", |status| {
        let conditions = status.conditions.iter().flatten();
        let mut told = conditions.filter_map(|condition| condition.message.as_deref());
        told.any(|message| message.contains("exit code 3: code 3"))
    })
    .await;
    let told = world.event("Unhealthy").await;
    assert!(told.starts_with("Readiness probe failed: ") && told.contains("code 3"), "{told}");
    world.executor.state().codes.clear();
    pass_until(&world, "web", ready).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_that_cannot_be_killed_neither_block_a_probe_nor_pile_up() {
    let (world, _agent) = World::with_agent().await;
    let probe = json!({"exec": {"command": ["/bin/hang"]}, "periodSeconds": 1});
    world.pod("web", with_main(json!({"readinessProbe": probe}))).await;
    let commands = || world.executor.state().commands.len();
    pass_until(&world, "web", |_| commands() >= 8).await;
    world.pass(Duration::from_secs(30)).await;
    assert_eq!(commands(), 8);
}
