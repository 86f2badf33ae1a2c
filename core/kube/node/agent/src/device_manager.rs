//! Publishes the devices of plugins as resources of the node, and assigns them to containers.
//!
//! Invariants: a resource that has had a plugin is remembered, so that its pods wait for that instead of starting without
//! devices. A plugin that hangs holds up only the pods that need new devices of it.

mod assignments;

use crate::context::NodeContext;
use crate::context::lease::NodeLease;
use crate::context::pod_manager::PodManager;
use crate::devices::{Allocation, DevicePlugin, Result};
use assignments::Assignment;
use quorate_executor::cdi::Edits;
use quorate_executor::{Capabilities, Mount, TaskConfig, TaskId, record};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec};
use quorate_metrics::guard::Call;
use quorate_resources::pod::is_extended_resource;
use quorate_seams::sync::Mutex;
use quorate_seams::{OsDisk, disk, spawn_blocking};
use quorate_types::{ContextError, ErrorContext, Quantity};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex as AsyncMutex;

/// The file in the node's directory with the number of devices by resource.
const KNOWN: &str = "devices.json";
const LIST_INTERVAL: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const PANICKED: &str = "see the agent's log";

#[derive(Debug)]
pub(crate) struct DeviceManager {
    node: Arc<NodeContext>,
    pods: Arc<PodManager>,
    lease: Arc<NodeLease>,
    cdi_dirs: Vec<PathBuf>,
    resources: Mutex<BTreeMap<String, Resource>>,
    /// [`KNOWN`] could not be read, so any extended resource may have had a plugin.
    is_damaged: bool,
    /// Held while [`KNOWN`] is written.
    writing: Arc<AsyncMutex<()>>,
}

#[derive(Clone, Debug, Default)]
struct Resource {
    plugin: Option<Arc<dyn DevicePlugin>>,
    /// Held from the choice of devices until it is recorded.
    turn: Arc<AsyncMutex<()>>,
}

impl DeviceManager {
    pub(crate) fn new(
        node: Arc<NodeContext>,
        pods: Arc<PodManager>,
        lease: Arc<NodeLease>,
        cdi_dirs: Vec<PathBuf>,
    ) -> Self {
        let path = node.options.dir.join(KNOWN);
        let known = record::read(&path).unwrap_or_else(|error| {
            tracing::warn!(path = %path.display(), %error, "cannot read the resources of device plugins");
            None
        });
        let is_damaged = known.is_none() && path.exists();
        let mut known: BTreeMap<String, u32> = known.unwrap_or_default();
        known.retain(|name, _| !node.capacity.contains_key(name));
        let resources =
            Mutex::new(known.keys().map(|name| (name.clone(), Resource::default())).collect());
        node.devices.lock().extend(known.into_iter().map(|(name, count)| (name, [count, 0])));
        Self { node, pods, lease, cdi_dirs, resources, is_damaged, writing: Arc::default() }
    }

    pub(crate) fn check_name(resource: &str) -> std::result::Result<(), ContextError> {
        let is_plain =
            resource.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_./".contains(&it));
        match is_plain && resource.len() < 200 && is_extended_resource(resource) {
            true => Ok(()),
            false => {
                Err(format!("{resource:?} is no extended resource, such as example.com/gpu").into())
            }
        }
    }

    /// Makes a plugin that of its resource. The future publishes its devices until it is dropped.
    pub(crate) fn offer(
        self: &Arc<Self>,
        plugin: Arc<dyn DevicePlugin>,
    ) -> impl Future<Output = ()> + use<> {
        let (this, name) = (Arc::clone(self), plugin.resource_name().to_owned());
        self.resources.lock().entry(name.clone()).or_default().plugin = Some(plugin.clone());
        async move {
            loop {
                let listed = this.ask(&name, "ListAndWatch", plugin.list()).await;
                let before = this.node.devices.lock().get(&name).copied();
                let now = listed.as_ref().map_or([before.unwrap_or_default()[0], 0], |all| {
                    let healthy = all.iter().filter(|it| it.healthy).count();
                    [all.len(), healthy].map(|count| u32::try_from(count).unwrap_or(u32::MAX))
                });
                if before != Some(now) {
                    let error = listed.err().map(|it| it.to_string());
                    tracing::info!(
                        resource = name,
                        all = now[0],
                        healthy = now[1],
                        error,
                        "devices have changed"
                    );
                    this.publish(&name, now).await;
                }
                this.node.seams.clock.tick(LIST_INTERVAL).await;
            }
        }
    }

    /// Records a resource before the node offers it.
    async fn publish(&self, resource: &str, counts: [u32; 2]) {
        let writing = self.writing.clone().lock_owned().await;
        let all = self.node.devices.lock().clone();
        let mut known: BTreeMap<_, _> = all.into_iter().map(|(name, it)| (name, it[0])).collect();
        let is_new = known.insert(resource.to_owned(), counts[0]) != Some(counts[0]);
        let path = self.node.options.dir.join(KNOWN);
        let _writing = spawn_blocking(move || {
            let write = || disk::replace(&OsDisk, &path, &record::encode(&known)?);
            if is_new && let Err(error) = write() {
                tracing::warn!(%error, "cannot record the resources of device plugins");
            }
            writing
        })
        .await;
        self.node.devices.lock().insert(resource.to_owned(), counts);
        self.pods.notify_of_plugin();
        self.lease.request_heartbeat();
    }

    /// The resource with this name, if it consists of devices.
    fn resource(&self, name: &str) -> Option<Resource> {
        let is_in_doubt =
            self.is_damaged && is_extended_resource(name) && !self.node.capacity.contains_key(name);
        self.resources.lock().get(name).cloned().or_else(|| is_in_doubt.then(Resource::default))
    }

    async fn ask<T>(
        &self,
        name: &str,
        call: &'static str,
        answer: impl Future<Output = Result<T>> + Send,
    ) -> Result<T> {
        let guarded = Call::new("device plugin", name, call);
        let answer = self.node.guard.within(CALL_TIMEOUT, guarded, answer).await?;
        Ok(answer.context(call)?)
    }

    /// The devices of a container that is about to start. Its pod's volumes have to be set up. Cancel-safe.
    pub(crate) async fn allocate(
        &self,
        task: &TaskId,
        pod: &PodSpec,
        container: &Container,
    ) -> Result<Vec<Allocation>> {
        let mut all = Vec::new();
        for (name, amount) in
            container.resources.iter().flat_map(|it| &it.limits).flatten().collect::<Vec<_>>()
        {
            let Some(resource) = self.resource(name) else { continue };
            let count @ 1.. = usize::try_from(amount.0.parse::<Quantity>()?.units())? else {
                continue;
            };
            let is_reusable = container.restart_policy.as_deref() != Some("Always")
                && pod.init_containers.iter().flatten().any(|it| it.name == container.name);
            let assigned = async {
                let Assignment { ids, allocation, .. } =
                    self.assign(task, name, &resource, count, is_reusable).await?;
                if let Some(plugin) = &resource.plugin {
                    self.ask(name, "PreStartContainer", plugin.pre_start_container(&ids)).await?;
                }
                Result::Ok(allocation)
            };
            all.push(assigned.await.with_context(|| format!("devices of {name}"))?);
        }
        Ok(all)
    }

    async fn assign(
        &self,
        task: &TaskId,
        name: &str,
        resource: &Resource,
        count: usize,
        is_reusable: bool,
    ) -> Result<Assignment> {
        let dir = self.node.pod_dir(&task.pod);
        if let Some(known) = assignments::read(&dir, name)?.remove(&task.name) {
            return Ok(known);
        }
        let plugin =
            resource.plugin.as_ref().ok_or("their plugin has not registered on this node")?;
        let turn = resource.turn.clone().lock_owned().await;
        let healthy = self
            .ask(name, "ListAndWatch", plugin.list())
            .await?
            .into_iter()
            .filter(|it| it.healthy);
        let (mut own, taken) = (assignments::read(&dir, name)?, assignments::taken(&dir, name)?);
        let mut free: BTreeSet<String> =
            healthy.map(|it| it.id).filter(|id| !taken.contains(id)).collect();
        if free.len() < count {
            return Err(format!(
                "the container needs {count}, but only {} are healthy and free",
                free.len()
            )
            .into());
        }
        // The scheduler has counted those of init containers only once.
        let mut ids: Vec<String> =
            own.values().flat_map(|it| &it.ids).filter_map(|id| free.take(id)).collect();
        if ids.len() < count {
            let available = Vec::from_iter(free.iter().cloned());
            let preferred = plugin.preferred_allocation(&available, count - ids.len());
            let preferred = self.ask(name, "GetPreferredAllocation", preferred).await?;
            ids.extend(preferred.iter().chain(&available).filter_map(|id| free.take(id)));
        }
        ids.truncate(count);
        let allocation = self.ask(name, "Allocate", plugin.allocate(&ids)).await?;
        let (assignment, name) = (Assignment { ids, is_reusable, allocation }, name.to_owned());
        own.insert(task.name.clone(), assignment.clone());
        spawn_blocking(move || (assignments::write(&dir, &name, &own), turn).0)
            .await
            .ok_or(PANICKED)??;
        Ok(assignment)
    }

    /// Adds an allocation to a task, in the form that its executor can follow.
    pub(crate) async fn apply(
        &self,
        allocation: Allocation,
        executor: Capabilities,
        task: &mut TaskConfig,
    ) -> Result<()> {
        let dirs = self.cdi_dirs.clone();
        let Allocation { mut envs, mut mounts, mut devices, cdi_devices, .. } = allocation;
        let found = spawn_blocking(move || Edits::find(&dirs, &cdi_devices)).await;
        let Edits { env, mounts: of_cdi, devices: nodes, hooks, groups } =
            found.ok_or(PANICKED)??;
        envs.extend(env);
        mounts.extend(of_cdi);
        devices.extend(nodes);
        task.env.retain(|(name, _)| !envs.contains_key(name));
        task.env.extend(envs);
        task.security.groups.extend(groups);
        task.hooks.extend(hooks);
        for device in devices {
            if executor.devices {
                task.devices.retain(|other| other.task_path != device.task_path);
                task.devices.push(device);
            } else if executor.mounts && executor.namespaces {
                mounts.push(Mount::new(device.host_path, device.task_path));
            } else if !executor.namespaces || device.host_path != device.task_path {
                return Err(format!(
                    "the executor cannot provide the device {}",
                    device.task_path.display()
                )
                .into());
            }
        }
        for mount in mounts {
            if task.mounts.iter().all(|other| other.task_path != mount.task_path) {
                task.mounts.push(mount.into());
            }
        }
        Ok(())
    }
}
