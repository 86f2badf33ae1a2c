//! What every part of the agent needs: the options, the API, the clock, and where to report.

pub(crate) mod events;
pub(crate) mod lease;
pub(crate) mod options;
pub(crate) mod pod_manager;

use crate::base::capacity::{Amounts, disk_bytes, taken_by_huge_pages};
use crate::base::counters::Counters;
use crate::base::huge_pages;
use crate::base::pod_logs;
use crate::context::events::EventQueue;
use crate::lifecycle::env::Facts;
use crate::{AgentOptions, AgentStatus, ControlPlane};
use quorate_executor::{SharedExecutor, TaskId};
use quorate_reconcile::SyncingCache;
use quorate_resources::Object;
use quorate_seams::Seams;
use quorate_seams::sync::Mutex;
use quorate_supervisor::guard::{Guard, Guarded};
use quorate_types::{GroupKind, ObjectKey, Quantity, Uid};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

/// The context in which the parts of the agent run. It knows none of them.
#[derive(Debug)]
pub(crate) struct NodeContext {
    pub(crate) options: AgentOptions,
    pub(crate) objects: Arc<dyn ControlPlane>,
    pub(crate) cache: SyncingCache,
    pub(crate) seams: Seams,
    pub(crate) events: EventQueue,
    /// For calls of executors, drivers and network backends.
    pub(crate) guard: Guard,
    pub(crate) counters: Arc<Counters>,
    pub(crate) status: watch::Sender<AgentStatus>,
    /// Conditions for tasks that the node performs besides running pods: the reason why such a task
    /// fails, or `None`.
    pub(crate) conditions: Mutex<BTreeMap<&'static str, Option<String>>>,
    /// The reasons, by the executor's kind.
    pub(crate) unhealthy_executors: Mutex<BTreeMap<&'static str, String>>,
    pub(crate) capacity: Amounts,
    pub(crate) allocatable: Amounts,
    /// For the resource of each device plugin, the number of all devices and that of the healthy ones.
    pub(crate) devices: Mutex<BTreeMap<String, [u32; 2]>>,
}

impl NodeContext {
    pub(crate) fn new(
        mut options: AgentOptions,
        objects: Arc<dyn ControlPlane>,
        cache: SyncingCache,
        events: EventQueue,
    ) -> Arc<Self> {
        let guard = Guard::new(objects.seams().clock.clone());
        let counters = Arc::new(Counters::new());
        for executor in &mut options.executors {
            *executor = Guarded::wrap(executor, &guard, Some(counters.clone()));
        }
        let (capacity, allocatable) = amounts(&options);
        Arc::new(Self {
            options,
            seams: objects.seams().clone(),
            status: watch::Sender::default(),
            conditions: Mutex::default(),
            unhealthy_executors: Mutex::default(),
            devices: Mutex::default(),
            counters,
            objects,
            cache,
            events,
            guard,
            capacity,
            allocatable,
        })
    }

    /// The kind and the key of the Node object.
    pub(crate) fn identity(&self) -> (GroupKind, ObjectKey) {
        (GroupKind::new("", "Node"), ObjectKey::cluster(&self.options.node_name))
    }

    /// The Node object, if the cache has it.
    pub(crate) fn cached_object(&self) -> Option<Arc<Object>> {
        let (kind, key) = self.identity();
        self.cache.snapshot()?.object(&kind, &key)
    }

    /// Sets the condition for a task that the node performs. `fault` says why it fails.
    pub(crate) fn set_condition(&self, type_: &'static str, fault: Option<String>) {
        self.conditions.lock().insert(type_, fault);
    }

    /// The node's values for the downward API.
    pub(crate) fn facts(&self, pod_ip: IpAddr) -> Facts {
        let (node, host_ip) = (self.options.node_name.clone(), self.options.host_ip());
        let (cpu, memory) = (self.allocatable("cpu"), self.allocatable("memory"));
        Facts { node, host_ip, pod_ip, cpu, memory }
    }

    /// The amount of a resource that the node has.
    pub(crate) fn capacity(&self, resource: &str) -> Quantity {
        self.capacity.get(resource).copied().unwrap_or(Quantity::ZERO)
    }

    /// The amount of a resource that is available to pods.
    pub(crate) fn allocatable(&self, resource: &str) -> Quantity {
        self.allocatable.get(resource).copied().unwrap_or(Quantity::ZERO)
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
        let remedy = match kind {
            "docker" => {
                "; give it a Docker Engine with --docker (mini-kube) or docker() (in a program)"
            }
            "oci" => "; install crun or runc there, and restart the node as root",
            _ => "",
        };
        format!(
            "runtimeClassName {kind:?} is not offered by node {node}, which offers {here:?}{remedy}"
        )
    }

    /// The directory of a pod.
    pub(crate) fn pod_dir(&self, pod: &Uid) -> PathBuf {
        self.options.dir.join("pods").join(pod.as_str())
    }

    /// The log file of one run.
    pub(crate) fn log_path(&self, task: &TaskId) -> PathBuf {
        pod_logs::file(&self.pod_dir(&task.pod), task)
    }
}

/// The capacity and the allocatable amounts of a node.
fn amounts(options: &AgentOptions) -> (Amounts, Amounts) {
    let resources = &options.resources;
    let kept_free = options.memory_pressure.as_ref().map(|limits| limits.least_available_bytes);
    let (mut all, mut left) = resources.amounts(kept_free.unwrap_or_default());
    let (disk, free) = disk_bytes(&options.dir);
    let bytes = |count: u64| Quantity::from_units(i64::try_from(count).unwrap_or(i64::MAX));
    let mut found = vec![("ephemeral-storage".to_owned(), bytes(disk), bytes(free))];
    let pools = huge_pages::read(options.kernel());
    let pages = pools.values().copied().fold(Quantity::ZERO, Quantity::plus);
    found.extend(pools.into_iter().map(|(name, amount)| (name, amount, amount)));
    for (name, amount, usable) in found {
        let reserved = resources.reserved.get(&name).copied().unwrap_or(Quantity::ZERO);
        left.entry(name.clone()).or_insert(usable.minus(reserved).max(Quantity::ZERO));
        all.entry(name).or_insert(amount);
    }
    if let Some((memory, machine)) =
        left.get_mut("memory").zip(quorate_executor::machine::total_memory())
    {
        let machine = Quantity::from_units(machine);
        let taken = taken_by_huge_pages(pages, all["memory"], machine);
        *memory = memory.minus(taken).max(Quantity::ZERO);
    }
    (all, left)
}
