//! A cluster whose API is reachable from pods, with one node that runs processes.

use crate::{CLUSTER_LOCK, TIMEOUT, key, low_ports};
use quorate::Cluster;
use quorate::agent::{Agent, AgentOptions, LogOptions, PodAddresses, StopMode};
use quorate::kinds::{Pod, Service, ServiceAccount};
use quorate::process::{ProcessExecutor, ProcessOptions, ShimCommand};
use quorate::resources::Object;
use quorate_test_support::{Need, built, require};
use serde_json::{Value, json};
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::sync::MutexGuard;

const NODE: &str = "node-1";

pub(crate) struct Machine {
    pub(crate) cluster: Cluster,
    agent: Agent,
    dir: tempfile::TempDir,
    _lock: MutexGuard<'static, ()>,
}

impl Machine {
    /// Requires the shim, and the rights to mount files into processes and to bind low ports.
    pub(crate) async fn start() -> Option<Self> {
        low_ports()?;
        let (shim, _lock) = (built("quorate-shim")?, CLUSTER_LOCK.lock().await);
        let dir = tempfile::tempdir().unwrap();
        let cluster = Cluster::builder().data_dir(dir.path().join("data")).start().await.unwrap();
        let mut options = ProcessOptions::new(dir.path().join("run"));
        options.shim = ShimCommand::Program(shim);
        let executor = ProcessExecutor::new(options, cluster.objects().seams().clone()).unwrap();
        let mut options = AgentOptions::new(NODE, dir.path().join(NODE)).executor(executor);
        let can_mount = options.executors[0].capabilities().file_mounts;
        if require(Need::Privilege("CAP_SYS_ADMIN, for mounts"), can_mount).is_none() {
            cluster.shutdown().await.unwrap();
            return None;
        }
        // Each cluster assigns its Services loopback addresses from a range of its own; the pods use the same range.
        let service = json!({"kind": "Service", "metadata": {"name": "range"}, "spec": {"ports": [{"port": 80}]}});
        let service = create(&cluster, service).await;
        let address = service.pointer("/spec/clusterIP").unwrap().as_str().unwrap();
        let [_, range, ..] = address.parse::<Ipv4Addr>().unwrap().octets();
        options.pod_addresses = PodAddresses::loopback(range, 1);
        let agent = Agent::start(cluster.agent_control_plane(), cluster.cache().clone(), options);
        let agent = agent.await.unwrap();
        let account =
            |s: &quorate::reconcile::Snapshot| s.get::<ServiceAccount>(&key("default")).map(drop);
        cluster.until(TIMEOUT, account).await.expect("the namespace has its account");
        Some(Self { cluster, agent, dir, _lock })
    }

    /// Creates a Service and waits until it is in the node's cache, so that pods started now get its variables.
    pub(crate) async fn service(&self, name: &str, spec: Value) {
        let service = json!({"kind": "Service", "metadata": {"name": name}, "spec": spec});
        create(&self.cluster, service).await;
        let known = |s: &quorate::reconcile::Snapshot| s.get::<Service>(&key(name)).map(drop);
        self.cluster.until(TIMEOUT, known).await.unwrap();
    }

    /// Creates a pod with one container. `container` and `pod` add fields to the container and to the pod's spec.
    pub(crate) async fn pod(&self, name: &str, container: Value, pod: Value) {
        let mut main = json!({"name": "main", "image": "file:///bin/sh"});
        main.as_object_mut().unwrap().extend(container.as_object().unwrap().clone());
        let mut spec = json!({"nodeName": NODE, "restartPolicy": "Never", "terminationGracePeriodSeconds": 1,
            "containers": [main]});
        spec.as_object_mut().unwrap().extend(pod.as_object().unwrap().clone());
        create(&self.cluster, json!({"kind": "Pod", "metadata": {"name": name}, "spec": spec}))
            .await;
    }

    /// Runs a shell script in a pod and returns its output. Panics if the script fails.
    pub(crate) async fn run(&self, name: &str, script: &str, pod: Value) -> String {
        self.pod(name, json!({"args": ["-ec", script]}), pod).await;
        let ended = self.cluster.until(TIMEOUT, |snapshot| {
            let status = snapshot.get::<Pod>(&key(name))?.status.clone()?;
            let phase = status.phase.clone()?;
            matches!(&*phase, "Succeeded" | "Failed").then_some((phase, status))
        });
        let (phase, status) = ended.await.unwrap_or_else(|| panic!("{name} does not end"));
        let log = self.log(name).await;
        assert_eq!(phase, "Succeeded", "{log}\n{:?}", status.container_statuses);
        log
    }

    pub(crate) async fn log(&self, name: &str) -> String {
        self.agent.logs(&key(name), None, LogOptions::default()).await.unwrap_or_default()
    }

    pub(crate) async fn stop(self) {
        let mode = StopMode::StopTasks { grace: Duration::from_secs(1) };
        self.agent.stop(mode).await.unwrap();
        self.agent.kill_workloads().await.unwrap();
        self.cluster.shutdown().await.unwrap();
        drop(self.dir);
    }
}

/// Creates an object of the core group.
pub(crate) async fn create(cluster: &Cluster, mut object: Value) -> Object {
    object["apiVersion"] = "v1".into();
    object["metadata"]["namespace"] = "default".into();
    cluster.objects().create(Object::from_value(object).unwrap()).await.unwrap()
}
