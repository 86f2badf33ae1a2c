//! Starts a run of a container: resolves its specification, sets up volumes, pulls the image,
//! creates and starts the task.
//!
//! Invariants: each step succeeds if it was done before, so a start that was interrupted by a crash
//! of the agent is repeated under the same identity. Reading the sources of volumes and pulling the
//! image can be cancelled. A create or start in progress always runs to its end, because its outcome
//! must be known.

use super::Managers;
use super::containers::find;
use super::failover::StartGate;
use super::former_runs::remove_former_run;
use super::isolation::{ipc_namespace, pid_namespace, set_propagation};
use super::plan::enforceable;
use super::pod_volumes::PodVolumes;
use super::ports::warn_if_port_taken;
use super::probe_paths::probe_paths;
use super::pull::pull;
use super::reach::objection;
use super::relabel::relabel;
use super::resources::{cpu_request_in, limits_in, oom_score, unenforced};
use super::security::{security, unmasked_proc};
use super::security_modules::SecurityModules;
use super::{span, start_on_attach};
use crate::base::error::BoxError;
use crate::base::gate::Gate;
use crate::base::pod_logs;
use crate::base::pod_spec::{host_name, on_host_network};
use crate::context::NodeContext;
use crate::lifecycle::env::{CachedSources, resolve};
use crate::lifecycle::status::{ContainerEvent, is_terminal};
use crate::logins::docker_config;
use crate::network::dns;
use crate::volumes::env_files;
use quorate_executor::{
    Console, Error, Login, Pull, PullPolicy, SeLinux, SharedExecutor, Started, Stop, TaskConfig,
    TaskId, signal_number,
};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use quorate_kinds::restore::{HELD, UNCONFIRMED};
use quorate_seams::spawn_blocking;
use quorate_supervisor::hooks::Hook;
use quorate_supervisor::journal::Launch;
use quorate_supervisor::machine::{PULL_FAILED, StartFailure};
use quorate_supervisor::probe::Subject;
use quorate_types::{ContextError, ErrorContext, GroupKind, ObjectKey};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::watch;
use tracing::{Instrument, Span};

/// The waiting reason of a container whose `postStart` hook has failed.
pub(super) const POST_START_FAILED: &str = "PostStartHookError";

/// The processes and threads that a container may have where a Pod Security Standard is enforced.
const DEFAULT_PIDS_LIMIT: u64 = 4096;
/// The label by which a namespace sets another limit.
const PIDS_LIMIT_LABEL: &str = "quorate.dev/pids-limit";
/// Below the most that the kernel accepts, since an executor may add a process of its own.
const MAX_PIDS_LIMIT: u64 = 4_000_000;

/// The outcome of a start.
#[derive(Debug)]
pub(super) enum StartOutcome {
    /// The container is running, perhaps with a known digest of its image.
    Started(Started, Option<String>),
    /// The start failed, or its outcome is unknown. The task has to be observed.
    Failed(StartFailure),
    /// Cancelled before the task was started.
    Cancelled,
}

impl StartOutcome {
    pub(super) fn failed(reason: &'static str, error: impl ToString) -> Self {
        Self::Failed(StartFailure { reason, message: error.to_string() })
    }
}

/// A run of a container that is to be started.
#[derive(Clone, Debug)]
pub(super) struct ContainerStart {
    pub(super) node: Arc<NodeContext>,
    pub(super) managers: Arc<Managers>,
    pub(super) executor: SharedExecutor,
    pub(super) volumes: PodVolumes,
    pub(super) pod: Arc<Pod>,
    pub(super) task: TaskId,
    pub(super) pod_ip: IpAddr,
    /// Decides what the node connects to for the pod.
    pub(super) connections: Gate,
    pub(super) cancel: watch::Receiver<bool>,
    pub(super) post_start: Option<(Hook, Gate)>,
    /// Another task whose processes this one can see.
    pub(super) target: Option<TaskId>,
    /// Set if the pod asks for failover.
    pub(super) gate: Option<StartGate>,
    /// Set if the run must not be repeated.
    pub(super) launch: Option<Box<Launch>>,
    /// Whether the limits of the pod as a whole are in force.
    pub(super) pod_limits: Result<(), ContextError>,
}

impl ContainerStart {
    pub(super) async fn run(mut self, span: Span) -> (TaskId, StartOutcome) {
        let task = self.task.clone();
        let outcome = self.steps().instrument(span.clone()).await.unwrap_or_else(|outcome| outcome);
        span::record_start(&span, &outcome);
        (task, outcome)
    }

    async fn steps(&mut self) -> Result<StartOutcome, StartOutcome> {
        self.pod_limits
            .as_ref()
            .map_err(|why| StartOutcome::failed("CreatePodSandboxError", why))?;
        self.check_not_terminal()?;
        self.check_not_held()?;
        self.check_attached()?;
        Box::pin(self.provide_images()).await?;
        let (mut spec, pull, secrets_warning) =
            self.resolve().await.map_err(|error| match *self.cancel.borrow() {
                true => StartOutcome::Cancelled,
                false => StartOutcome::failed("CreateContainerConfigError", error),
            })?;
        let image_id = self.pull(&spec, pull, secrets_warning).await?;
        remove_former_run(&self.node, &self.task).await;
        spec.sandbox = self.connect(spec.host_name.as_deref()).await?;
        if let Some(pod) = &self.pod.spec {
            (spec.pid_namespace, spec.ipc_namespace) =
                (pid_namespace(pod), ipc_namespace(pod, spec.sandbox));
            spec.user_namespace = pod.host_users == Some(false);
        }
        if !spec.sandbox {
            warn_if_port_taken(&self.node, &spec);
        }
        self.executor.create_task(&spec).await.map_err(failed)?;
        self.report(&spec, "Created", format!("Created container: {}", spec.id.name));
        if *self.cancel.borrow() {
            return Err(StartOutcome::Cancelled);
        }
        self.managers.first_sessions.connect(&self.task, &self.executor).await.map_err(failed)?;
        if let Some(launch) = &self.launch {
            let written = self.managers.journal.write_launch(launch).await;
            written.map_err(|error| {
                StartOutcome::failed(
                    "CreateContainerError",
                    format!("cannot write the journal: {error}"),
                )
            })?;
        }
        let Self { node, executor, task, cancel, gate, .. } = self;
        let started = match gate {
            Some(gate) => gate.start(executor, task, &*node.seams.clock, cancel).await,
            None => Some(executor.start(task).await),
        };
        let started = started.ok_or(StartOutcome::Cancelled)?.map_err(failed)?;
        self.report(&spec, "Started", format!("Started container {}", spec.id.name));
        if let Err(error) = pod_logs::link(&spec, &started) {
            tracing::debug!(task = %spec.id, %error, "cannot link a log for collectors");
        }
        self.after_start().await?;
        Ok(StartOutcome::Started(started, image_id))
    }

    /// Returns the digest of the image, if the executor knows any.
    async fn pull(
        &self,
        task: &TaskConfig,
        mut how: Pull,
        secrets_warning: Option<String>,
    ) -> Result<Option<String>, StartOutcome> {
        let (image, mut cancel, clock) = (&task.image, self.cancel.clone(), &self.node.seams.clock);
        let report = async {
            self.executor.compiling(image).await;
            self.report(task, "Compiling", format!("Compiling image {image:?}"));
            std::future::pending().await
        };
        let pulled = async {
            let (mut id, began) = (self.executor.image_id(image).await, clock.now());
            let fetches = matches!(
                (&id, how.policy),
                (Ok(None), PullPolicy::IfMissing) | (Ok(_), PullPolicy::Always)
            );
            // A restart from an image that the node has needs no login.
            if (fetches || task.id.attempt == 0)
                && let Some(message) = secrets_warning
            {
                let reason = "FailedToRetrieveImagePullSecret";
                self.record(task, ContainerEvent::warning("", reason, message));
            }
            if fetches {
                self.report(task, "Pulling", format!("Pulling image {image:?}"));
            }
            let access = self.image_access(&self.executor, task, &how);
            if fetches || (id.is_err() && how.policy != PullPolicy::Never) {
                let may_have = !fetches && how.policy == PullPolicy::IfMissing;
                how.logins.extend(Box::pin(self.node_logins(task, may_have)).await);
            }
            let present = Pull { policy: PullPolicy::Never, logins: Vec::new() };
            let is_present = async { self.executor.pull(image, &present).await.is_ok() };
            let pull = async { self.executor.pull(image, &how).await };
            Box::pin(access.pull(is_present, pull)).instrument(span::pull(image)).await?;
            let has_asked = Box::pin(access.check()).await?;
            if fetches || has_asked || matches!(id, Ok(None)) {
                id = self.executor.image_id(image).await;
            }
            let message = match (fetches, &id) {
                (true, _) => format!(
                    "Successfully pulled image {image:?} in {:.3}s",
                    (clock.now() - began).as_secs_f64()
                ),
                (false, Ok(_)) => format!("Container image {image:?} already present on machine"),
                (false, Err(_)) => format!("Container image {image:?} is available on machine"),
            };
            self.report(task, "Pulled", message);
            self.executor.compile(task).await;
            Ok(id.ok().flatten().filter(|id| !id.is_empty()))
        };
        tokio::select! {
            biased;
            () = cancelled(&mut cancel) => Err(StartOutcome::Cancelled),
            never = report => never,
            pulled = pulled => pulled.map_err(not_pulled),
        }
    }

    /// The logins of the node itself. If it `may_have` the image, the executor is asked for that first: a container
    /// that needs no registry must not wait for a credential provider.
    pub(super) async fn node_logins(&self, task: &TaskConfig, may_have: bool) -> Vec<Login> {
        let (image, providers, seams) =
            (&task.image, &self.managers.credential_providers, &self.node.seams);
        let files = self.managers.login_files.iter();
        let mut logins: Vec<_> =
            files.flat_map(|file| docker_config::read(&*seams.disk, file)).collect();
        let present = Pull { policy: PullPolicy::Never, logins: Vec::new() };
        if providers.matches(image)
            && !(may_have && self.executor.pull(image, &present).await.is_ok())
        {
            for outcome in providers.provide(image, &*seams.clock).await {
                match outcome {
                    Ok(provided) => logins.extend(provided),
                    Err(error) => {
                        tracing::warn!(task = %task.id, %error, "pulling without a provider's login");
                        let reason = "FailedToRetrieveImagePullCredentials";
                        self.record(
                            task,
                            ContainerEvent::warning(&task.id.name, reason, error.to_string()),
                        );
                    }
                }
            }
        }
        Login::sort(&mut logins);
        logins
    }

    /// Controllers replace a pod in a terminal phase without waiting for its node.
    fn check_not_terminal(&self) -> Result<(), StartOutcome> {
        if self.pod.status.as_ref().is_some_and(is_terminal) {
            return Err(StartOutcome::failed("PodTerminated", "the pod is in a terminal phase"));
        }
        Ok(())
    }

    /// The start is tried again as soon as the pod's annotations change.
    fn check_not_held(&self) -> Result<(), StartOutcome> {
        if self.pod.metadata.annotations.as_ref().is_none_or(|all| !all.contains_key(HELD)) {
            return Ok(());
        }
        let message = format!(
            "the cluster was restored, and this pod may still run on a node with the annotation {UNCONFIRMED}: start \
             that node, or, if its machine is off, run `kubectl delete node`"
        );
        Err(StartOutcome::failed("HeldAfterRestore", message))
    }

    /// The start is tried again as soon as a client attaches. That one sees no events, so limits that cannot be enforced
    /// are an error.
    fn check_attached(&self) -> Result<(), StartOutcome> {
        if !start_on_attach::is_asked(&self.pod, &self.task) {
            return Ok(());
        }
        let capabilities = self.executor.capabilities();
        let container = self.pod.spec.as_ref().and_then(|spec| find(spec, &self.task.name));
        let lacking = if !capabilities.attach_before_start {
            "attach before a container's start"
        } else if container.is_some_and(|it| unenforced(&it, capabilities).is_some()) {
            "enforce the container's limits on this node"
        } else {
            let Managers { first_sessions, pods, .. } = &*self.managers;
            return first_sessions
                .check(&self.task, pods, &self.node.seams.clock)
                .map_err(StartOutcome::Failed);
        };
        Err(StartOutcome::failed(
            "CreateContainerConfigError",
            format!("its executor cannot {lacking}"),
        ))
    }

    /// Adds the restrictions that are not part of [`TaskConfig::security`], or refuses them. Only a start is refused for
    /// these, so that an upgrade ends no container that an earlier release runs without them.
    fn confine(
        &self,
        spec: &PodSpec,
        container: &Container,
        task: &mut TaskConfig,
    ) -> Result<(), BoxError> {
        let capabilities = self.executor.capabilities();
        if spec.host_users == Some(false) && !capabilities.user_namespaces {
            return Err("hostUsers: the executor has no user namespaces; leave it out, or use the runtime class oci".into());
        }
        task.unmasked_proc = unmasked_proc(container, capabilities)?;
        let mut mounts = container.volume_mounts.iter().flatten();
        if let Some(mount) = mounts.find(|it| it.recursive_read_only.as_deref() == Some("Enabled"))
        {
            let name = &mount.name;
            return Err(format!(
                "volumeMount {name:?}: recursiveReadOnly: Enabled is not supported, use IfPossible"
            )
            .into());
        }
        let modules = SecurityModules::of(spec, container, capabilities, SeLinux::is_enabled)?;
        if modules.lacks_level && task.id.attempt == 0 {
            let message = "SELinux is not enabled on this node: seLinuxOptions.level has no effect"
                .to_owned();
            self.record(
                task,
                ContainerEvent::warning(&task.id.name, "FieldsWithoutEffect", message),
            );
        }
        task.app_armor = modules.app_armor;
        task.se_linux = modules.se_linux;
        let policy =
            spec.security_context.as_ref().and_then(|it| it.supplemental_groups_policy.as_deref());
        task.strict_groups = policy == Some("Strict");
        Ok(())
    }

    /// Connects the pod unless it uses the node's network. Returns whether the pod is in a sandbox.
    async fn connect(&self, host_name: Option<&str>) -> Result<bool, StartOutcome> {
        if on_host_network(&self.pod) {
            return Ok(false);
        }
        let (pod, executor) = (&self.task.pod, &self.executor);
        let connected = self.managers.network.connect(pod, executor, self.pod_ip, host_name).await;
        connected.map_err(|error| StartOutcome::failed("CreatePodSandboxError", error))
    }

    /// Runs the `postStart` hook. If it fails, the container is killed.
    async fn after_start(&mut self) -> Result<(), StartOutcome> {
        let Some((hook, gate)) = &self.post_start else { return Ok(()) };
        let (task, executor) = (self.task.clone(), Some(self.executor.clone()));
        let subject = Subject { ip: self.pod_ip, task, executor };
        let done = tokio::select! {
            biased;
            // The container is running and will be stopped like any other.
            () = cancelled(&mut self.cancel) => return Ok(()),
            done = hook.run(gate, &subject, &self.node.seams.clock) => done,
        };
        let Err(message) = done else { return Ok(()) };
        self.executor.stop(&self.task, Stop::Kill).await.map_err(failed)?;
        Err(StartOutcome::failed(POST_START_FAILED, message))
    }

    /// Resolves the specification for the executor, and creates the directories and volumes that it
    /// needs. The last value is a warning about unusable pull secrets.
    async fn resolve(&self) -> Result<(TaskConfig, Pull, Option<String>), BoxError> {
        let (snapshot, options) = (self.node.cache.snapshot(), &self.node.options);
        let namespace = self.pod.metadata.namespace.as_deref().unwrap_or_default();
        let storage = self.node.allocatable("ephemeral-storage");
        let sources = CachedSources { snapshot: &snapshot, namespace, storage };
        let spec = self.pod.spec.as_ref().ok_or("pod has no spec")?;
        let found = find(spec, &self.task.name).ok_or("no such container")?;
        let container = &*found;
        enforceable(spec, container, self.executor.capabilities())?;
        let facts = self.node.facts(self.pod_ip);
        let files = env_files(self.node.pod_dir(&self.task.pod), spec, container).await?;
        let resolved = resolve(&self.pod, container, &facts, &sources, &files)?;
        drop(files);
        let image = container.image.clone().unwrap_or_default();
        let mut task = TaskConfig::new(self.task.clone(), image, self.node.pod_dir(&self.task.pod));
        task.namespace = namespace.to_owned();
        task.pod_name = self.pod.metadata.name.clone().unwrap_or_default();
        task.node = options.node_name.clone();
        task.command = resolved.command;
        task.args = resolved.args;
        task.env = resolved.env;
        task.working_dir = container.working_dir.clone().map(Into::into);
        task.console = console(container);
        task.serves = serves(container, self.pod_ip);
        task.probe_paths = probe_paths(container);
        task.resources = limits_in(spec, container)?;
        task.security = security(spec, container, &options.dir.join("seccomp"))?;
        self.confine(spec, container, &mut task)?;
        task.log_path = self.prepare_log(namespace).await?;
        let own_server = || dns::nameserver(&self.node, &self.managers.network);
        let objection = objection(
            spec,
            &task,
            self.executor.kind(),
            self.executor.capabilities().names,
            own_server,
        );
        if let Some(objection) = objection {
            self.connections.overrule(&objection).await?;
        }
        let (pull, secrets_warning) = pull(spec, container, &sources);
        let synced = self
            .volumes
            .sync(&self.pod, self.pod_ip, self.cancel.clone())
            .instrument(span::volumes())
            .await;
        if let (Err(error), false) = (&synced, *self.cancel.borrow()) {
            let message = format!("MountVolume.SetUp failed for {error}");
            self.record(&task, ContainerEvent::warning("", "FailedMount", message));
        }
        synced?;
        task.mounts =
            self.unless_cancelled(self.volumes.mounts(&self.pod, container, &task.env)).await??;
        task.isolated = is_isolated(spec);
        task.cpu_request_milli = Some(cpu_request_in(spec, container));
        task.oom_score = Some(oom_score(&self.pod, container, facts.memory));
        task.host_name = host_name(&self.pod)?;
        task.target.clone_from(&self.target);
        task.stop_signal = stop_signal(container);
        // Static pods and those that an agent with other options has admitted are checked only here.
        task.sysctls = self.managers.admission.sysctls.of(spec)?;
        let capabilities = self.executor.capabilities();
        if capabilities.limits_pids {
            task.resources.pids = self.pids_limit(namespace).await;
        }
        if capabilities.mount_propagation {
            let mut mounts = std::mem::take(&mut task.mounts);
            set_propagation(spec, container, &mut mounts, |why| {
                let event = ContainerEvent::warning(&task.id.name, "FieldsWithoutEffect", why);
                self.record(&task, event);
            })?;
            task.mounts = mounts;
        }
        if capabilities.file_mounts || capabilities.names {
            let (task_id, mounted) = (&self.task, capabilities.file_mounts);
            let host = task.host_name.clone().map(|name| (self.pod_ip, name));
            let own =
                self.volumes.managed_files(task_id, &self.pod, container, host, mounted).await?;
            task.mounts.extend(own.mounts);
            task.termination_log = own.termination_log;
        }
        if capabilities.file_mounts {
            let kind = self.executor.kind();
            let created =
                self.volumes.create_mount_points(&self.pod, container, &task.mounts, kind);
            self.unless_cancelled(created).await?;
        }
        relabel(spec, container, &mut task, &options.dir);
        for allocation in self
            .unless_cancelled(self.managers.devices.allocate(&self.task, spec, container))
            .await??
        {
            self.managers.devices.apply(allocation, capabilities, &mut task).await?;
        }
        Ok((task, pull, secrets_warning))
    }

    /// How many processes and threads the container may have.
    async fn pids_limit(&self, namespace: &str) -> Option<u64> {
        let default = (!self.connections.is_entitled().await).then_some(DEFAULT_PIDS_LIMIT);
        let (kind, key) = (GroupKind::new("", "Namespace"), ObjectKey::cluster(namespace));
        let namespace =
            self.managers.gates.namespaces.snapshot().and_then(|all| all.object(&kind, &key));
        let own =
            namespace.and_then(|it| it.metadata.labels.get(PIDS_LIMIT_LABEL)?.parse::<u64>().ok());
        own.filter(|limit| *limit > 0).map(|limit| limit.min(MAX_PIDS_LIMIT)).or(default)
    }

    /// For steps that wait for a file server or a plugin.
    pub(super) async fn unless_cancelled<T>(
        &self,
        step: impl Future<Output = T>,
    ) -> Result<T, BoxError> {
        let mut cancel = self.cancel.clone();
        tokio::select! {
            biased;
            done = step => Ok(done),
            () = cancelled(&mut cancel) => Err("cancelled".into()),
        }
    }

    async fn prepare_log(&self, namespace: &str) -> Result<PathBuf, BoxError> {
        let (root, dir, task) =
            (self.managers.logs_dir.clone(), self.node.pod_dir(&self.task.pod), self.task.clone());
        let pod = format!("{namespace}_{}", self.pod.metadata.name.as_deref().unwrap_or_default());
        let prepared =
            spawn_blocking(move || pod_logs::prepare(root.as_deref(), &dir, &pod, &task)).await;
        Ok(prepared.ok_or("see the agent's log")?.context("the directory of the log")?)
    }

    fn report(&self, task: &TaskConfig, reason: &'static str, message: String) {
        self.record(task, ContainerEvent::normal(&task.id.name, reason, message));
    }

    pub(super) fn record(&self, task: &TaskConfig, event: ContainerEvent) {
        let pod = ObjectKey::namespaced(&task.namespace, &task.pod_name);
        self.node.events.record_of(&pod, &task.id.pod, event);
    }
}

/// Waits for the cancellation of a start or of an update of volumes.
pub(super) async fn cancelled(cancel: &mut watch::Receiver<bool>) {
    // The sender lives as long as the worker, which also owns this future.
    let _ = cancel.wait_for(|cancelled| *cancelled).await;
}

/// Whether a pod is one that a namespace with `quorate.dev/process-pods=unprivileged` accepts as a
/// process: it uses nothing of its node, and has only users and groups that the node does not have.
fn is_isolated(spec: &PodSpec) -> bool {
    let is_foreign = |id: Option<u32>| id.is_some_and(|id| id >= 100_000);
    // A container that cannot start must not end the isolation of the others.
    let has_no_rights = |container: &Container| {
        security(spec, container, Path::new("")).ok().is_none_or(|it| {
            is_foreign(it.user) && is_foreign(it.group) && it.no_new_privileges && !it.privileged
        })
    };
    let shares = [spec.host_pid, spec.host_ipc, spec.host_network].contains(&Some(true));
    let mounts = spec.volumes.iter().flatten().any(|volume| volume.host_path.is_some());
    let mut containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    !shares && !mounts && containers.all(has_no_rights)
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
        other => StartOutcome::failed(PULL_FAILED, other),
    }
}

/// Converts an error of the executor to the container's waiting reason.
fn failed(error: Error) -> StartOutcome {
    let reason = match &error {
        Error::Artifact { .. } | Error::Pull { .. } => PULL_FAILED,
        Error::Start { .. } => "RunContainerError",
        _ => "CreateContainerError",
    };
    StartOutcome::failed(reason, error)
}
