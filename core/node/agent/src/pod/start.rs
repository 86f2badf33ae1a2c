//! Starts a run of a container: resolves its specification, sets up volumes, pulls the image,
//! creates and starts the task.
//!
//! Invariants: each step succeeds if it was done before, so a start that was interrupted by a crash
//! of the agent is repeated under the same identity. Reading the sources of volumes and pulling the
//! image can be cancelled. A create or start in progress always runs to its end, because its outcome
//! must be known.

use super::CachedSources;
use super::containers::find;
use super::failover::StartGate;
use super::former_runs::remove_former_run;
use super::plan::enforceable;
use super::ports::tell_taken;
use super::pull::pull;
use super::resources::{cpu_request, limits_in, oom_score};
use super::security::security;
use super::volume_manager::VolumeManager;
use super::worker::on_host_network;
use crate::env::resolve;
use crate::hooks::Hook;
use crate::machine::{PULL_FAILED, Trouble};
use crate::node::Node;
use crate::probe::Subject;
use quorate_executor::{
    Console, Error, Pull, SharedExecutor, Started, Stop, TaskExtras, TaskId, TaskSpec,
    signal_number,
};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::watch;

/// The waiting reason of a container whose `postStart` hook has failed.
pub(super) const POST_START_FAILED: &str = "PostStartHookError";

/// The outcome of a start.
#[derive(Debug)]
pub(super) enum StartOutcome {
    /// The container is running.
    Started(Started),
    /// The start failed, or its outcome is unknown. The task has to be observed.
    Failed(Trouble),
    /// Cancelled before the task was started.
    Cancelled,
}

/// A run of a container that is to be started.
#[derive(Clone, Debug)]
pub(super) struct ContainerStart {
    pub(super) node: Arc<Node>,
    pub(super) executor: SharedExecutor,
    pub(super) volumes: VolumeManager,
    pub(super) pod: Arc<Pod>,
    pub(super) task: TaskId,
    pub(super) pod_ip: IpAddr,
    pub(super) cancel: watch::Receiver<bool>,
    pub(super) post_start: Option<Hook>,
    /// Another task whose processes this one can see.
    pub(super) target: Option<TaskId>,
    /// Set if the pod asks for failover.
    pub(super) gate: Option<StartGate>,
}

impl ContainerStart {
    pub(super) async fn run(mut self) -> (TaskId, StartOutcome) {
        let task = self.task.clone();
        let outcome = self.steps().await.unwrap_or_else(|outcome| outcome);
        (task, outcome)
    }

    async fn steps(&mut self) -> Result<StartOutcome, StartOutcome> {
        let Order { spec, mut extras, pull } =
            self.resolve().await.map_err(|message| match *self.cancel.borrow() {
                true => StartOutcome::Cancelled,
                false => {
                    StartOutcome::Failed(Trouble { reason: "CreateContainerConfigError", message })
                }
            })?;
        tokio::select! {
            biased;
            () = cancelled(&mut self.cancel) => return Err(StartOutcome::Cancelled),
            prepared = self.executor.pull(&spec.image, &pull) => prepared.map_err(not_pulled)?,
        }
        remove_former_run(&self.node, &self.task).await;
        extras.sandbox = self.connect(extras.host_name.as_deref()).await?;
        if !extras.sandbox {
            tell_taken(&self.node, &spec);
        }
        self.executor.create_with(&spec, &extras).await.map_err(failed)?;
        let Self { node, executor, task, cancel, gate, .. } = self;
        let started = match gate {
            Some(gate) => gate.start(executor, task, &*node.seams.clock, cancel).await,
            None => Some(executor.start(task).await),
        };
        let started = started.ok_or(StartOutcome::Cancelled)?.map_err(failed)?;
        self.after_start().await?;
        Ok(StartOutcome::Started(started))
    }

    /// Connects the pod unless it uses the node's network. Returns whether the pod is in a sandbox.
    async fn connect(&self, host_name: Option<&str>) -> Result<bool, StartOutcome> {
        if on_host_network(&self.pod) {
            return Ok(false);
        }
        let (pod, executor) = (&self.task.pod, &self.executor);
        let connected = self.node.connect(pod, executor, self.pod_ip, host_name).await;
        connected.map_err(|message| {
            StartOutcome::Failed(Trouble { reason: "CreatePodSandboxError", message })
        })
    }

    /// Runs the `postStart` hook. If it fails, the container is killed.
    async fn after_start(&mut self) -> Result<(), StartOutcome> {
        let Some(hook) = &self.post_start else { return Ok(()) };
        let (task, executor) = (self.task.clone(), Some(self.executor.clone()));
        let subject = Subject { ip: self.pod_ip, task, executor };
        let done = tokio::select! {
            biased;
            // The container is running and will be stopped like any other.
            () = cancelled(&mut self.cancel) => return Ok(()),
            done = hook.run(&subject, &self.node.seams.clock) => done,
        };
        let Err(message) = done else { return Ok(()) };
        self.executor.stop(&self.task, Stop::Kill).await.map_err(failed)?;
        Err(StartOutcome::Failed(Trouble { reason: POST_START_FAILED, message }))
    }

    /// Resolves the specification for the executor, and creates the directories and volumes that it
    /// needs.
    async fn resolve(&self) -> Result<Order, String> {
        let (snapshot, options) = (self.node.cache.snapshot(), &self.node.options);
        let namespace = self.pod.metadata.namespace.as_deref().unwrap_or_default();
        let storage = self.node.storage();
        let sources = CachedSources { snapshot: &snapshot, namespace, storage };
        let spec = self.pod.spec.as_ref().ok_or("pod has no spec")?;
        let found = find(spec, &self.task.name).ok_or("no such container")?;
        let container = &*found;
        enforceable(spec, container, self.executor.capabilities())?;
        let facts = self.node.facts(self.pod_ip);
        let resolved =
            resolve(&self.pod, container, &facts, &sources).map_err(|error| error.to_string())?;
        let mut task = TaskSpec {
            id: self.task.clone(),
            namespace: namespace.to_owned(),
            pod_name: self.pod.metadata.name.clone().unwrap_or_default(),
            node: options.node_name.clone(),
            image: container.image.clone().unwrap_or_default(),
            command: resolved.command,
            args: resolved.args,
            env: resolved.env,
            working_dir: container.working_dir.clone().map(Into::into),
            console: console(container),
            serves: serves(container, self.pod_ip),
            resources: limits_in(spec, container)?,
            security: security(spec, container, &options.dir.join("seccomp"))?,
            mounts: Vec::new(),
            log_path: self.node.log_path(&self.task),
            pod_dir: self.node.pod_dir(&self.task.pod),
        };
        let pull = pull(spec, container, &sources);
        self.volumes.sync(&self.pod, self.pod_ip, self.cancel.clone()).await?;
        task.mounts = self.volumes.mounts(&self.pod, container, &task.env).await?;
        let mut extras = TaskExtras::default();
        extras.cpu_request_milli = Some(cpu_request(container));
        extras.oom_score = Some(oom_score(&self.pod, container, facts.memory));
        extras.host_name = host_name(&self.pod)?;
        extras.target.clone_from(&self.target);
        extras.stop_signal = stop_signal(container);
        let capabilities = self.executor.capabilities();
        if capabilities.file_mounts || capabilities.names {
            let (task_id, mounted) = (&self.task, capabilities.file_mounts);
            let host = extras.host_name.clone().map(|name| (self.pod_ip, name));
            let own =
                self.volumes.managed_files(task_id, &self.pod, container, host, mounted).await?;
            task.mounts.extend(own.mounts);
            extras.termination_log = own.termination_log;
        }
        Ok(Order { spec: task, extras, pull })
    }
}

/// The arguments for the executor.
struct Order {
    spec: TaskSpec,
    extras: TaskExtras,
    pull: Pull,
}

/// The host name of a pod, truncated to the length that the kernel accepts; `None` for pods on the
/// node's network, which use the node's.
pub(crate) fn host_name(pod: &Pod) -> Result<Option<String>, String> {
    const LONGEST: usize = 63;
    let Some(spec) = pod.spec.as_ref().filter(|_| !on_host_network(pod)) else { return Ok(None) };
    let given =
        spec.hostname.as_ref().filter(|name| !name.is_empty()).or(pod.metadata.name.as_ref());
    let Some(given) = given else { return Ok(None) };
    let name: String = given.chars().take(LONGEST).collect();
    let name = name.trim_end_matches(['-', '.']).to_owned();
    let domain = spec.subdomain.as_deref().filter(|domain| !domain.is_empty());
    let Some(domain) = domain.filter(|_| spec.set_hostname_as_fqdn == Some(true)) else {
        return Ok(Some(name));
    };
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let full = format!("{name}.{domain}.{namespace}.svc.cluster.local");
    if full.len() > LONGEST + 1 {
        return Err(format!(
            "setHostnameAsFQDN: {full} is longer than the {} characters of a host name",
            LONGEST + 1
        ));
    }
    Ok(Some(full))
}

/// Waits for the cancellation of a start or of an update of volumes.
pub(super) async fn cancelled(cancel: &mut watch::Receiver<bool>) {
    // The sender lives as long as the worker, which also owns this future.
    let _ = cancel.wait_for(|cancelled| *cancelled).await;
}

fn console(container: &Container) -> Console {
    Console {
        stdin: container.stdin == Some(true),
        stdin_once: container.stdin_once == Some(true),
        tty: container.tty == Some(true),
    }
}

/// The container's own stop signal, if it has one.
fn stop_signal(container: &Container) -> Option<i32> {
    signal_number(container.lifecycle.as_ref()?.stop_signal.as_deref()?)
}

/// The addresses of the TCP ports that a container declares.
fn serves(container: &Container, ip: IpAddr) -> Vec<SocketAddr> {
    let ports = container.ports.iter().flatten();
    let tcp = ports.filter(|port| port.protocol.as_deref().is_none_or(|name| name == "TCP"));
    let numbers = tcp.filter_map(|port| u16::try_from(port.container_port).ok());
    numbers.map(|port| SocketAddr::new(ip, port)).collect()
}

/// Converts an error of a pull to the container's waiting reason. This also covers executors that
/// do not fetch images.
fn not_pulled(error: Error) -> StartOutcome {
    match error {
        Error::Unreachable { .. } => failed(error),
        other => {
            let message = other.to_string();
            StartOutcome::Failed(Trouble { reason: PULL_FAILED, message })
        }
    }
}

/// Converts an error of the executor to the container's waiting reason.
fn failed(error: Error) -> StartOutcome {
    let reason = match &error {
        Error::Artifact { .. } | Error::Pull { .. } => PULL_FAILED,
        Error::Start { .. } => "RunContainerError",
        _ => "CreateContainerError",
    };
    StartOutcome::Failed(Trouble { reason, message: error.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn named(spec: Value) -> Result<Option<String>, String> {
        let mut spec = spec;
        spec["containers"] = json!([]);
        let metadata = json!({ "name": "web-0", "namespace": "shop" });
        host_name(&serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap())
    }

    #[test]
    fn a_pod_is_called_as_it_asks_for_and_otherwise_by_its_name() {
        let name = |text: &str| Ok(Some(text.to_owned()));
        assert_eq!(named(json!({})), name("web-0"));
        assert_eq!(named(json!({ "hostname": "db", "subdomain": "pair" })), name("db"));
        assert_eq!(named(json!({ "hostNetwork": true })), Ok(None));
        let full = |domain: &str| json!({ "subdomain": domain, "setHostnameAsFQDN": true });
        assert_eq!(named(full("pair")), name("web-0.pair.shop.svc.cluster.local"));
        assert!(named(full(&"x".repeat(40))).unwrap_err().contains("longer than the 64"));
    }
}
