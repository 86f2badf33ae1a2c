//! Settings of an agent.

use crate::{Capacity, Error, PodAddresses, RestartBackOff};
use quorate_executor::SharedExecutor;
use quorate_types::name;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// When a node is under memory pressure and evicts pods, one at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemoryPressure {
    /// Minimum available memory in bytes; 100 MiB by default, as with a kubelet.
    pub least_available_bytes: u64,
    /// Maximum percentage of the last ten seconds during which all tasks of the node were stalled
    /// on memory (`full` in the kernel's pressure stall information); 30 by default.
    pub most_stalled_percent: u8,
    /// Time between two checks; 10 s by default.
    pub every: Duration,
    /// The directory with the kernel's statistics; `/proc` by default. The limits of a container are
    /// read from `sys/fs/cgroup` beside it.
    pub kernel: PathBuf,
}

impl Default for MemoryPressure {
    fn default() -> Self {
        Self {
            least_available_bytes: 100 << 20,
            most_stalled_percent: 30,
            every: Duration::from_secs(10),
            kernel: PathBuf::from("/proc"),
        }
    }
}

/// Settings of an [`Agent`](crate::Agent).
#[derive(Clone, Debug)]
pub struct AgentOptions {
    /// Name of the node, unique in the cluster; a DNS subdomain.
    pub node_name: String,
    /// The node's directory: `journal/`, `crashes/`, `pods/<uid>/` with logs and volumes, and `volumes/` for
    /// volumes that outlive their pods. No other program may use it.
    pub dir: PathBuf,
    /// Labels of the Node object, besides the well-known ones.
    pub labels: BTreeMap<String, String>,
    /// Annotations of the Node object.
    pub annotations: BTreeMap<String, String>,
    /// The node's capacity; by default that of the machine.
    pub capacity: Capacity,
    /// The range of pod addresses. Ranges of different nodes must not overlap.
    pub pod_addresses: PodAddresses,
    /// Address of the node; by default the first one of the pod range.
    pub host_ip: Option<IpAddr>,
    /// Port of the kubelet API at the node's address, published in the Node object.
    pub port: Option<u16>,
    /// Directories of this node that pods may mount by `hostPath`; none by default.
    /// PersistentVolumes are not restricted to them.
    pub host_paths: Vec<PathBuf>,
    /// Directory of manifests (YAML or JSON) of static pods, which this node runs even without a control
    /// plane. The API shows each as `<name>-<node>`. None by default.
    pub manifests: Option<PathBuf>,
    /// The executors. The first one runs pods without `runtimeClassName`.
    pub executors: Vec<SharedExecutor>,
    /// Time between renewals of the node's lease; 10 s by default.
    pub heartbeat: Duration,
    /// How long the lease is valid without renewal; 40 s by default.
    pub lease_duration: Duration,
    /// Back-off between runs of one container.
    pub restart_back_off: RestartBackOff,
    /// When pods are evicted because of memory pressure. With `None` there are no evictions, and
    /// the kernel kills tasks instead.
    pub memory_pressure: Option<MemoryPressure>,
    /// Time between two measurements of the pods' resource usage; 15 s by default.
    pub measure_every: Duration,
    /// How often each pod's tasks are observed even if the executor reports no change; 60 s by default.
    pub resync: Duration,
}

impl AgentOptions {
    /// Default settings, with the range 127.10.0.0/24 and without executors.
    pub fn new(node_name: impl Into<String>, dir: impl Into<PathBuf>) -> Self {
        Self {
            node_name: node_name.into(),
            dir: dir.into(),
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            capacity: Capacity::default(),
            pod_addresses: PodAddresses::loopback(10, 0),
            host_ip: None,
            port: None,
            host_paths: Vec::new(),
            manifests: None,
            executors: Vec::new(),
            heartbeat: Duration::from_secs(10),
            lease_duration: Duration::from_secs(40),
            restart_back_off: RestartBackOff::default(),
            memory_pressure: Some(MemoryPressure::default()),
            measure_every: Duration::from_secs(15),
            resync: Duration::from_secs(60),
        }
    }

    /// Adds an executor.
    #[must_use]
    pub fn executor(mut self, executor: SharedExecutor) -> Self {
        self.executors.push(executor);
        self
    }

    pub(crate) fn host_ip(&self) -> IpAddr {
        self.host_ip.unwrap_or(IpAddr::V4(self.pod_addresses.host()))
    }

    /// The directory with the kernel's statistics.
    pub(crate) fn kernel(&self) -> &Path {
        self.memory_pressure.as_ref().map_or(Path::new("/proc"), |limits| &limits.kernel)
    }

    /// Rejects settings that cannot work.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let fail = |option, reason: String| Err(Error::Option { option, reason });
        if let Err(error) = name::check_dns_subdomain(&self.node_name) {
            return fail("node_name", format!("{:?}: {error}", self.node_name));
        }
        let mut kinds = BTreeSet::new();
        if let Some(twice) = self.executors.iter().find(|executor| !kinds.insert(executor.kind())) {
            return fail("executors", format!("{} is given twice, remove one", twice.kind()));
        }
        if kinds.is_empty() {
            return fail("executors", "is empty, add at least one".to_owned());
        }
        if self.heartbeat.is_zero() || self.lease_duration <= self.heartbeat {
            let reason = format!(
                "{:?} is not longer than the heartbeat of {:?}, use about four times as much",
                self.lease_duration, self.heartbeat
            );
            return fail("lease_duration", reason);
        }
        Ok(())
    }
}
