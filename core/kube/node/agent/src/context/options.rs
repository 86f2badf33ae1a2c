//! Settings of an agent.

use crate::backend::NetworkBackend;
use crate::csi::VolumeDriver;
use crate::devices::DevicePlugin;
use crate::{CredentialProviders, NodeResources, PodAddresses, RestartBackOff};
use quorate_executor::SharedExecutor;
use quorate_kinds::k8s_openapi::api::core::v1::Taint;
use quorate_network::{DeclaredCidrs, NodePortAddresses};
use quorate_reconcile::SyncingCache;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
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
    /// The taints with which the agent creates its Node. An existing Node keeps the taints that it has.
    pub taints: Vec<Taint>,
    /// What the node offers and what it reserves; by default it offers what the machine has.
    pub resources: NodeResources,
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
    /// The kernel parameters that pods may set besides the safe ones: by name or, with `*` at the
    /// end, by the beginning of their names. They have to belong to a network or IPC namespace.
    /// Even so, a pod may use them to take memory from others.
    pub allowed_unsafe_sysctls: Vec<String>,
    /// The programs that fetch logins for registries, for the pulls of all executors.
    pub credential_providers: CredentialProviders,
    /// Keeps the logs of new pods as a kubelet does: in this absolute directory, usually `/var/log/pods`, with links in
    /// `containers` beside it. By default, and if the directory cannot be written, logs are in the node's directory.
    pub pod_logs_dir: Option<PathBuf>,
    /// The absolute directory in which stock CSI drivers and device plugins register, usually `/var/lib/kubelet`.
    /// Its `config.json` may have logins for registries.
    #[cfg(feature = "plugins")]
    pub kubelet_dir: Option<PathBuf>,
    /// The volume drivers, which PersistentVolumes select with `csi.driver`.
    pub volume_drivers: Vec<Arc<dyn VolumeDriver>>,
    /// The device plugins, whose devices pods request as extended resources.
    pub device_plugins: Vec<Arc<dyn DevicePlugin>>,
    /// The directories with CDI specs; by default `/etc/cdi` and `/var/run/cdi`.
    pub cdi_dirs: Vec<PathBuf>,
    /// Gives each pod its own network namespace, address and host name, unless the pod addresses
    /// are loopback addresses. This requires `CAP_NET_ADMIN` and `CAP_SYS_ADMIN`. Without these
    /// capabilities, pods share the node's network and get the loopback addresses at the same offsets,
    /// and an event on each pod says why.
    pub pod_networks: bool,
    /// If set, pods share the node's network, and an event on each pod gives this reason.
    pub shared_network_reason: Option<String>,
    /// Whether the control plane assigns the range of pod addresses. If the Node object was deleted
    /// and its range is no longer free, the agent then registers without a range. The caller has to
    /// pass the new `spec.podCIDR` to [`Agent::set_pod_addresses`](crate::Agent::set_pod_addresses).
    pub has_assigned_pod_addresses: bool,
    /// The address ranges of the cluster, for the time until the cache of nodes has synced. By
    /// default they are read from the agent's own cache.
    pub cidrs: Option<DeclaredCidrs>,
    /// Whether a service proxy runs for this node. If so, the check of the pods' networks expects
    /// pods to reach the API through its Service.
    pub has_service_proxy: bool,
    /// The network backends in order of preference, which connect pods that have networks of their own
    /// to pods on other machines. Without any, the agent uses plain routes; see [`backend`](crate::backend).
    pub network_backends: Vec<Arc<dyn NetworkBackend>>,
    /// The node's addresses of the type `ExternalIP`. An address that the machine does not have is taken
    /// to be that of a NAT.
    pub external_ips: Vec<IpAddr>,
    /// The `ExternalIP` of a node with pod networks that has no [`Self::external_ips`], unless its
    /// directory was created before release 0.4.
    pub default_external_ip: Option<IpAddr>,
    /// The addresses at which node ports, load balancers, host ports and Ingresses answer, if pods have
    /// networks of their own.
    pub node_port_addresses: Option<NodePortAddresses>,
    /// A cache with the Node objects of all nodes, which the agent needs to reach pods on other
    /// machines; by default the agent's own cache. Until the cache has synced, the routes of an earlier
    /// agent stay in force.
    pub nodes: Option<SyncingCache>,
    /// A cache with all NetworkPolicies and the objects that they select; see
    /// [`view`](quorate_network::policy::view). Its namespaces also decide whether probes and hooks may
    /// name other hosts than their pod. By default it is the agent's own cache. An agent that has
    /// [`Self::nodes`] and lacks this cache enforces no policies, and reports that in a condition of
    /// its Node object.
    pub policies: Option<SyncingCache>,
    /// A further cache with all nodes, which only tells executors the addresses to keep their tasks from.
    pub node_addresses: Option<SyncingCache>,
}

impl AgentOptions {
    /// Default settings, with the range 127.10.0.0/24 and without executors.
    pub fn new(node_name: impl Into<String>, dir: impl Into<PathBuf>) -> Self {
        Self {
            node_name: node_name.into(),
            dir: dir.into(),
            labels: BTreeMap::new(),
            annotations: BTreeMap::new(),
            taints: Vec::new(),
            resources: NodeResources::default(),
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
            allowed_unsafe_sysctls: Vec::new(),
            credential_providers: CredentialProviders::default(),
            pod_logs_dir: None,
            #[cfg(feature = "plugins")]
            kubelet_dir: None,
            volume_drivers: Vec::new(),
            device_plugins: Vec::new(),
            cdi_dirs: vec!["/etc/cdi".into(), "/var/run/cdi".into()],
            pod_networks: false,
            shared_network_reason: None,
            has_assigned_pod_addresses: false,
            cidrs: None,
            has_service_proxy: false,
            network_backends: Vec::new(),
            external_ips: Vec::new(),
            default_external_ip: None,
            node_port_addresses: None,
            nodes: None,
            policies: None,
            node_addresses: None,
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
}
