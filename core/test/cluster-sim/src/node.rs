//! A node: a machine with its disk and its tasks, and the agent that runs on it.
//!
//! The agent's journal is on a simulated disk. The directories of pods are real ones, which lose nothing.

use crate::client::Client;
use crate::cluster::{BoxError, Cluster};
use crate::executor::{FakeExecutor, Task};
use crate::history::node_of;
use crate::plan::{CPUS, Choices, HEARTBEAT, LEASE};
use crate::reflector::Reflector;
use futures::future::pending;
use quorate_agent::{Agent, AgentOptions, MemoryPressure, NodeResources, PodAddresses};
use quorate_executor::{ExitCause, ExitRecord, Hints, Observed, TaskId};
use quorate_reconcile::Cache;
use quorate_resources::Object;
use quorate_resources::incarnation::Fence;
use quorate_seams::{Crash, Host, SimDisk, TaskSet};
use quorate_types::{GroupKind, Quantity, Uid};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// The kinds that an agent follows.
const KINDS: [(&str, &str); 4] =
    [("", "Pod"), ("", "Node"), ("", "Service"), ("discovery.k8s.io", "EndpointSlice")];

/// What outlives an agent.
pub(crate) struct Machine {
    /// The name of its node.
    pub(crate) name: String,
    pub(crate) dir: PathBuf,
    pub(crate) disk: SimDisk,
    pub(crate) tasks: BTreeMap<TaskId, Task>,
    pub(crate) hints: Hints,
    /// The pods that have run since the machine was switched on.
    pub(crate) ran: BTreeSet<Uid>,
    /// The pods that had run before, but were still pending in the store when the machine was switched on again.
    pub(crate) unreported: BTreeSet<Uid>,
    /// The latest incarnation that has acknowledged a request of its agents.
    pub(crate) incarnation: usize,
    pub(crate) has_stalled_watches: bool,
    boots: u64,
}

impl Machine {
    pub(crate) fn new(host: Host, scratch: &Path) -> Self {
        let name = format!("node-{}", host.0);
        Self {
            dir: scratch.join(&name),
            name,
            disk: SimDisk::new(),
            tasks: BTreeMap::new(),
            hints: Hints::default(),
            ran: BTreeSet::new(),
            unreported: BTreeSet::new(),
            incarnation: 0,
            has_stalled_watches: false,
            boots: 0,
        }
    }

    /// The agent's options. It reads the boot id from a stand-in for `/proc`, which reports no shortages.
    fn options(&self, host: Host) -> io::Result<AgentOptions> {
        let kernel = self.dir.join("proc");
        fs::create_dir_all(kernel.join("sys/kernel/random"))?;
        fs::write(kernel.join("sys/kernel/random/boot_id"), format!("boot-{}", self.boots))?;
        let cpu = Quantity::from_units(CPUS.try_into().unwrap_or_default());
        let mut options = AgentOptions::new(&self.name, &self.dir);
        let gibibyte = Quantity::from_units(1 << 30);
        // Otherwise the agent reports the real machine and its disk.
        options.resources = NodeResources::default()
            .offer("cpu", cpu)
            .offer("memory", gibibyte)
            .offer("ephemeral-storage", gibibyte);
        options.pod_addresses = PodAddresses::loopback(10, host.0.try_into().unwrap_or_default());
        options.memory_pressure = Some(MemoryPressure { kernel, ..MemoryPressure::default() });
        (options.heartbeat, options.lease_duration) = (HEARTBEAT, LEASE);
        Ok(options)
    }
}

/// Starts an agent with an empty cache.
pub(crate) fn start_agent(cluster: &Arc<Cluster>, host: Host) {
    cluster.state().note_reported(host);
    let shared = Arc::clone(cluster);
    drop(cluster.control.spawn_on(host, async move {
        if let Err(error) = run_agent(&shared, host).await {
            shared.state().violation(&format!("the agent of {host:?} cannot start: {error}"));
        }
    }));
}

async fn run_agent(cluster: &Arc<Cluster>, host: Host) -> Result<(), BoxError> {
    let options = cluster.state().machine(host).options(host)?;
    let disk = cluster.state().machine(host).disk.shared();
    let fence = Arc::new(Fence::default());
    disk.create_dir_all(&options.dir)?;
    fence.persist(disk.clone(), &options.dir, "authority");
    let client =
        || Client::new(cluster, host, cluster.seams(host, Arc::clone(&disk)), fence.clone());
    let kinds = KINDS.map(|(group, kind)| GroupKind::new(group, kind));
    let (cache, feeder) = Cache::builder().syncing(Arc::clone(&cluster.registry), kinds);
    let (feeder, reflectors) = (Arc::new(feeder), TaskSet::new());
    for (group, kind) in KINDS {
        let node = options.node_name.clone();
        let selects = Box::new(move |object: &Object| match kind {
            "Pod" => node_of(object) == Some(node.as_str()),
            "Node" => object.metadata.name == node,
            _ => true,
        });
        let (kind, feeder) = (GroupKind::new(group, kind), Arc::clone(&feeder));
        reflectors.spawn(Reflector { client: client(), feeder, kind, selects }.run());
    }
    let options = options.executor(Arc::new(FakeExecutor::new(cluster, host)));
    let _agent = Agent::start_syncing(client(), cache, options).await?;
    pending().await
}

/// Kills the agent; its tasks run on. `crash` decides what happens to data that is not durable.
pub(crate) fn kill_agent(cluster: &Cluster, host: Host, crash: Crash) {
    // The disk is detached first, so that no destructor can write to it.
    let disk = cluster.state().machine(host).disk.crash(crash, cluster.random.next_u64());
    cluster.state().machine(host).disk = disk;
    cluster.control.crash(host);
}

/// Cuts the power of a machine. Afterwards its executor either knows that the tasks are lost, or knows nothing of them.
pub(crate) fn power_off(cluster: &Cluster, host: Host) {
    kill_agent(cluster, host, cluster.random.pick(&[Crash::LoseAll, Crash::Prefix, Crash::Tear]));
    let now_ms = cluster.control.clock(host).wall().as_millis();
    let mut state = cluster.state();
    let machine = state.machine(host);
    machine.boots += 1;
    machine.unreported.append(&mut machine.ran);
    if cluster.random.chance(50) {
        machine.tasks.clear();
    }
    for task in machine.tasks.values_mut() {
        if let Observed::Running(started) = &task.observed {
            let exit = ExitRecord::ended(ExitCause::ExecutorLost, started.started_ms, now_ms);
            task.observed = Observed::Exited(exit);
        }
    }
}
