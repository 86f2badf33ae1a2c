//! State that all pod workers share, the Node object, and the node's lease.

mod backends;
mod event_recorder;
mod eviction;
mod heartbeat;
mod images;
mod lease;
mod network;
mod object;
mod pods;
mod policies;
mod pressure;
mod shutdown;
mod storage;
mod throttle;
mod usage;

pub(crate) use event_recorder::EventRecorder;
pub(crate) use heartbeat::Heartbeat;
pub(crate) use network::Networks;
pub(crate) use usage::UsageReporter;

use crate::address::AddressPool;
use crate::capacity::Amounts;
use crate::env::Facts;
use crate::guard::Panics;
use crate::journal::Journal;
use crate::status_manager::StatusManager;
use crate::volumes::{Drivers, remove, unmount_all};
use crate::{AgentOptions, AgentStatus, ControlPlane, NodeResources, PodAddresses};
use lease::NodeLease;
use network::Connections;
use object::Registration;
use pods::Pods;
use pressure::Pressure;
use quorate_executor::{SharedExecutor, TaskId};
use quorate_kinds::k8s_openapi::api::core::v1::ContainerImage;
use quorate_reconcile::SyncingCache;
use quorate_seams::sync::Mutex;
use quorate_seams::{Seams, spawn_blocking};
use quorate_types::{Quantity, Uid};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::watch;

/// State that all parts of the agent share.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) options: AgentOptions,
    pub(crate) objects: Arc<dyn ControlPlane>,
    pub(crate) cache: SyncingCache,
    pub(crate) seams: Seams,
    pub(crate) journal: Journal,
    pub(crate) status_manager: Arc<StatusManager>,
    pub(crate) events: EventRecorder,
    /// Panics of executors and volume drivers.
    pub(crate) panics: Panics,
    pub(crate) addresses: Mutex<AddressPool>,
    connections: Connections,
    registration: Registration,
    /// Conditions for tasks that the node performs besides running pods: the reason why such a task
    /// fails, or `None`.
    extra_conditions: Mutex<BTreeMap<&'static str, Option<String>>>,
    /// Third-party volume drivers.
    pub(crate) drivers: Drivers,
    /// Held while volumes are written.
    pub(crate) filling: Arc<Mutex<()>>,
    pub(crate) status: watch::Sender<AgentStatus>,
    pods: Pods,
    /// The images of the executors, once they are known.
    images: Mutex<Option<Vec<ContainerImage>>>,
    pub(crate) lease: NodeLease,
    under_pressure: watch::Sender<Pressure>,
    /// The capacity and the allocatable amounts of the node.
    amounts: (Amounts, Amounts),
    /// The kernel's boot ID; empty if unknown.
    pub(crate) boot: String,
}

impl Node {
    pub(crate) fn new(
        options: AgentOptions,
        objects: Arc<dyn ControlPlane>,
        cache: SyncingCache,
        journal: Journal,
        events: EventRecorder,
    ) -> Self {
        let panics = Panics::default();
        let executors = options.executors.iter().map(|executor| panics.guard(executor)).collect();
        let options = AgentOptions { executors, ..options };
        let addresses = Mutex::new(AddressPool::new(options.pod_addresses));
        Self {
            lease: NodeLease::default(),
            under_pressure: watch::Sender::default(),
            amounts: amounts(&options, &NodeResources::default()),
            boot: boot(&options),
            seams: objects.seams().clone(),
            status_manager: Arc::default(),
            status: watch::Sender::default(),
            connections: Connections::default(),
            registration: Registration::default(),
            extra_conditions: Mutex::default(),
            pods: Pods::default(),
            images: Mutex::default(),
            options,
            objects,
            cache,
            journal,
            events,
            panics,
            addresses,
            drivers: Drivers::default(),
            filling: Arc::default(),
        }
    }

    /// Sets the reserved and the extended resources.
    pub(crate) fn with_resources(self, resources: &NodeResources) -> Self {
        Self { amounts: amounts(&self.options, resources), ..self }
    }

    /// The node's values for the downward API.
    pub(crate) fn facts(&self, pod_ip: IpAddr) -> Facts {
        let allocatable = |name: &str| self.amounts.1.get(name).copied().unwrap_or(Quantity::ZERO);
        let (cpu, memory) = (allocatable("cpu"), allocatable("memory"));
        Facts { cpu, memory, ..self.options.facts(pod_ip) }
    }

    /// The allocatable ephemeral storage.
    pub(crate) fn storage(&self) -> Quantity {
        self.amounts.1.get("ephemeral-storage").copied().unwrap_or(Quantity::ZERO)
    }

    /// The executor of this kind.
    pub(crate) fn executor(&self, kind: &str) -> Option<&SharedExecutor> {
        self.options.executors.iter().find(|executor| executor.kind() == kind)
    }

    /// The reason why pods with this runtime class cannot run here.
    pub(crate) fn no_executor(&self, kind: &str) -> String {
        let here: Vec<&str> =
            self.options.executors.iter().map(|executor| executor.kind()).collect();
        let node = &self.options.node_name;
        format!("runtimeClassName {kind:?} is not offered by node {node}, which offers {here:?}")
    }

    /// The current range of pod addresses.
    pub(crate) fn pod_addresses(&self) -> PodAddresses {
        self.addresses.lock().range()
    }

    /// Changes the range of pod addresses.
    pub(crate) fn set_pod_addresses(&self, range: PodAddresses) {
        let range = self.reconnect(range);
        self.addresses.lock().move_to(range);
        self.connections.range_changed.send_replace(());
        self.notify_all();
    }

    /// The directory of a pod.
    pub(crate) fn pod_dir(&self, pod: &Uid) -> PathBuf {
        self.options.dir.join("pods").join(pod.as_str())
    }

    /// The log file of one run.
    pub(crate) fn log_path(&self, task: &TaskId) -> PathBuf {
        let name = format!("{}-{}.log", task.name, task.attempt);
        self.pod_dir(&task.pod).join("logs").join(name)
    }

    /// The pods that have directories on the disk.
    pub(crate) async fn pods_on_disk(&self) -> BTreeSet<Uid> {
        let places = ["pods", "csi/pods"].map(|place| self.options.dir.join(place));
        let list = move || {
            let entries = places.iter().filter_map(|place| std::fs::read_dir(place).ok());
            let names = entries.flatten().flatten().map(|entry| entry.file_name());
            names.filter_map(|name| pod_of(name.to_str()?)).collect()
        };
        spawn_blocking(list).await.unwrap_or_default()
    }

    /// Removes the directory of a pod, if there is one.
    pub(crate) async fn remove_pod_dir(&self, pod: &Uid) -> io::Result<()> {
        self.remove_with_volumes(pod, self.pod_dir(pod)).await
    }

    /// Removes the volumes of a pod that has terminated, which may occupy memory and a lot of disk
    /// space. Its output stays.
    pub(crate) async fn remove_volumes(&self, pod: &Uid) -> io::Result<()> {
        self.remove_with_volumes(pod, self.pod_dir(pod).join("volumes")).await
    }

    /// Removes a directory that contains volumes, after drivers have unpublished theirs.
    async fn remove_with_volumes(&self, pod: &Uid, directory: PathBuf) -> io::Result<()> {
        self.unpublish(pod).await.map_err(io::Error::other)?;
        let pod_dir = self.pod_dir(pod);
        let removed = move || {
            unmount_all(&pod_dir)?;
            remove(&directory)
        };
        let panicked = || Err(io::Error::other("the thread that removed it panicked"));
        match spawn_blocking(removed).await.unwrap_or_else(panicked) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Drops all state of a pod that is gone.
    pub(crate) fn forget(&self, pod: &Uid) {
        self.pods.forget(pod);
        self.addresses.lock().free(pod);
        self.connections.rules.forget(pod);
        self.status_manager.remove_pod(pod);
    }
}

/// The pod whose directory has this name; `None` if the agent did not create the directory.
fn pod_of(name: &str) -> Option<Uid> {
    let bits = u128::from_str_radix(&name.replace('-', ""), 16).ok()?;
    Some(Uid::from_random(bits)).filter(|uid| uid.as_str() == name)
}

/// The kernel's boot ID.
fn boot(options: &AgentOptions) -> String {
    let kernel = options.memory_pressure.as_ref().map(|limits| limits.kernel.as_path());
    let file = kernel.unwrap_or(Path::new("/proc")).join("sys/kernel/random/boot_id");
    std::fs::read_to_string(file).unwrap_or_default().trim().to_owned()
}

/// The capacity and the allocatable amounts of a node.
fn amounts(options: &AgentOptions, resources: &NodeResources) -> (Amounts, Amounts) {
    let kept_free = options.memory_pressure.as_ref().map(|limits| limits.least_available_bytes);
    let (mut all, mut left) = resources.amounts(&options.capacity, kept_free.unwrap_or_default());
    let (disk, free) = pressure::disk_bytes(&options.dir);
    for (amounts, bytes) in [(&mut all, disk), (&mut left, free)] {
        let bytes = Quantity::from_units(i64::try_from(bytes).unwrap_or(i64::MAX));
        amounts.entry("ephemeral-storage".to_owned()).or_insert(bytes);
    }
    (all, left)
}
