//! An agent with real processes.

mod damage;
mod fs_group;
mod pod_limits;
mod stop_pods;

use crate::world::{NODE, condition, key, object};
use quorate_agent::{Agent, AgentOptions, LogOptions, StopMode};
use quorate_executor::SharedExecutor;
use quorate_kinds::{Pod, PodStatus};
use quorate_process::{ProcessExecutor, ProcessOptions, ShimCommand};
use quorate_reconcile::Cache;
use quorate_resources::{DeleteOptions, Objects};
use quorate_seams::{Seams, SharedClock};
use quorate_store::MemoryStore;
use quorate_test_support::{Need, built, eventually, require};
use quorate_types::GroupKind;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

/// Requires `CAP_SYS_ADMIN`.
fn may_mount() -> Option<()> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let effective = status.lines().find_map(|line| line.strip_prefix("CapEff:")).unwrap();
    let has_it = u64::from_str_radix(effective.trim(), 16).unwrap() >> 21 & 1 == 1;
    require(Need::Privilege("CAP_SYS_ADMIN, for mounts"), has_it)
}

struct Machine {
    objects: Objects,
    cache: Arc<Cache>,
    clock: SharedClock,
    dir: tempfile::TempDir,
    shim: PathBuf,
}

impl Machine {
    /// Requires the shim.
    async fn new() -> Option<Self> {
        let shim = built("quorate-shim")?;
        let seams = Seams::system();
        let clock = seams.clock.clone();
        let store = MemoryStore::new(clock.clone());
        let objects = Objects::new(store, Arc::new(quorate_kinds::registry()), seams);
        let cache = Cache::start(objects.clone()).await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let machine = Self { objects, cache, clock, dir, shim };
        machine.create(object("Namespace", "shop", json!({}))).await;
        Some(machine)
    }

    async fn create(&self, object: Value) {
        self.objects.create(serde_json::from_value(object).unwrap()).await.unwrap();
    }

    fn options(&self) -> AgentOptions {
        let mut options = ProcessOptions::new(self.dir.path().join("run"));
        options.shim = ShimCommand::Program(self.shim.clone());
        let executor = ProcessExecutor::new(options, self.objects.seams().clone()).unwrap();
        AgentOptions::new(NODE, self.dir.path()).executor(executor as SharedExecutor)
    }

    fn uid(&self, name: &str) -> String {
        let pod = self.cache.snapshot().get::<Pod>(&key(name)).unwrap();
        pod.object.metadata.uid.as_ref().unwrap().to_string()
    }

    async fn agent(&self) -> Agent {
        let options = self.options();
        Agent::start(self.objects.clone(), self.cache.clone(), options).await.unwrap()
    }

    async fn pod(&self, name: &str, script: &str) {
        self.pod_with(name, script, json!({}), json!({})).await;
    }

    /// Creates a pod with additional fields in its container and in its spec.
    async fn pod_with(&self, name: &str, script: &str, container: Value, pod: Value) {
        let mut main = json!({"name": "main", "image": "file:///bin/sh", "command": ["/bin/sh", "-c", script]});
        main.as_object_mut().unwrap().extend(container.as_object().unwrap().clone());
        let mut spec = json!({
            "nodeName": NODE, "terminationGracePeriodSeconds": 2, "containers": [main],
        });
        spec.as_object_mut().unwrap().extend(pod.as_object().unwrap().clone());
        self.create(object("Pod", name, json!({"spec": spec}))).await;
    }

    async fn status<T>(&self, name: &str, mut f: impl FnMut(&PodStatus) -> Option<T>) -> T {
        let mut last = None;
        let found = self.cache.until(&self.clock, LIMIT, |snapshot| {
            last = snapshot.get::<Pod>(&key(name))?.value.status.clone();
            f(last.as_ref()?)
        });
        let found = found.await;
        found.unwrap_or_else(|| panic!("{name}: {last:#?}"))
    }

    /// Deletes a pod if it exists, and waits until it is gone. A terminated pod is deleted
    /// immediately.
    async fn delete(&self, name: &str) {
        let kind = GroupKind::new("", "Pod");
        if let Err(error) = self.objects.delete(&kind, &key(name), DeleteOptions::default()).await {
            assert!(error.is_not_found(), "{error}");
        }
        let gone = self.cache.until(&self.clock, LIMIT, |snapshot| {
            snapshot.get::<Pod>(&key(name)).is_none().then_some(())
        });
        gone.await.unwrap();
    }

    async fn ready(&self, name: &str) -> PodStatus {
        let ready = |status: &PodStatus| condition(status, "Ready").as_deref() == Some("True");
        self.status(name, |status| ready(status).then(|| status.clone())).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_processes_start_outlive_the_agent_are_reported_and_leave_nothing() {
    let Some(machine) = Machine::new().await else { return };
    let agent = machine.agent().await;
    machine.pod("warm", "exec sleep 600").await;
    let before = machine.ready("warm").await;
    let mut took = Vec::new();
    for at in 0..10 {
        let (name, began) = (format!("web-{at}"), machine.clock.now());
        machine.pod(&name, "echo hello; exec sleep 600").await;
        machine.ready(&name).await;
        took.push(machine.clock.now() - began);
    }
    took.sort();
    println!("pod created to running written: p50 {:?}, max {:?}", took[5], took[9]);
    machine.pod("brief", "exit 7").await;
    let code = machine.status("brief", |status| {
        let last = status.container_statuses.as_ref()?[0].last_state.clone()?;
        Some(last.terminated?.exit_code)
    });
    assert_eq!(code.await, 7);
    let log = async || agent.logs(&key("web-0"), None, LogOptions::default()).await.unwrap();
    eventually("it has logged", async || !log().await.is_empty()).await;
    assert_eq!(log().await, "hello\n");
    agent.kill();
    let agent = machine.agent().await;
    machine.pod("late", "exec sleep 600").await;
    machine.ready("late").await;
    let after = machine.ready("warm").await;
    assert_eq!(after.container_statuses, before.container_statuses, "adopted, not restarted");
    for name in ["warm", "brief", "late"] {
        machine.delete(name).await;
    }
    agent.stop(StopMode::StopTasks { grace: Duration::from_secs(1) }).await.unwrap();
    agent.kill_workloads().await.unwrap();
    let left = std::fs::read_dir(machine.dir.path().join("run")).unwrap();
    let left: Vec<_> = left.map(|entry| entry.unwrap().file_name()).collect();
    // Programs from images stay for the next pod.
    assert_eq!(left, [".images"]);
}

/// How the only run of a pod that never restarts has ended: the reason and the message.
fn end(status: &PodStatus) -> Option<(String, String)> {
    let state = status.container_statuses.as_ref()?[0].state.clone()?;
    let end = state.terminated?;
    Some((end.reason?, end.message.unwrap_or_default()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn processes_get_termination_messages_and_host_aliases() {
    let Some(machine) = Machine::new().await else { return };
    let agent = machine.agent().await;
    let once = || json!({"restartPolicy": "Never"});
    let quotes = json!({"terminationMessagePolicy": "FallbackToLogsOnError"});
    machine.pod_with("quoted", "printf 'disk is full'; exit 4", quotes, once()).await;
    let said = machine.status("quoted", end).await;
    assert_eq!(said, ("Error".to_owned(), "disk is full".to_owned()));
    let text = agent.logs(&key("quoted"), None, LogOptions::default()).await.unwrap();
    assert_eq!(text, "disk is full", "its last line has no end");
    if may_mount().is_some() {
        let script = "echo no disk >/dev/termination-log; exit 4";
        machine.pod_with("writes", script, json!({}), once()).await;
        let said = machine.status("writes", end).await;
        assert_eq!(said, ("Error".to_owned(), "no disk\n".to_owned()));
        let mut pod = once();
        pod["hostAliases"] = json!([{"ip": "10.1.2.3", "hostnames": ["legacy.example.test"]}]);
        let script = "grep -q legacy.example.test /etc/hosts && test \"$HOSTNAME\" = named";
        machine.pod_with("named", script, json!({}), pod).await;
        assert_eq!(machine.status("named", end).await.0, "Completed");
    }
    for name in ["quoted", "writes", "named"] {
        machine.delete(name).await;
    }
    agent.stop(StopMode::StopTasks { grace: Duration::from_secs(1) }).await.unwrap();
    agent.kill_workloads().await.unwrap();
}
