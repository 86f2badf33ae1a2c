//! Configures an agent, and starts its parts.

use super::services::Services;
use super::{Agent, Running};
use crate::base::gate::Gates;
use crate::base::pod_logs;
use crate::context::NodeContext;
use crate::context::events::EventQueue;
use crate::context::pod_manager::PodManager;
use crate::csi::VolumeDriver;
use crate::devices::{DeviceManager, DevicePlugin};
use crate::lifecycle::crash_guard::CrashGuard;
use crate::network::backend::NetworkBackend;
use crate::network::{
    MachineAddresses, NetworkConfig, NetworkManager, NetworkMode, SocketFilter, dns, dns_checkpoint,
};
use crate::node::admission::{Admission, AllowedSysctls};
use crate::node::eviction::{EvictionManager, LocalStorageLimits};
use crate::node::images::ImageManager;
use crate::node::logins::pull_records::PullRecords;
use crate::node::logins::{CredentialProviders, docker_config};
use crate::node::node_status::{Heartbeat, NodeStatusManager};
use crate::node::stats::{Stats, configz};
use crate::node::usage::UsageReporter;
use crate::pod::Managers;
use crate::supervise::Supervisor;
use crate::volumes::{Drivers, VolumeManager, renew_tokens};
use crate::{AgentOptions, ControlPlane, Error, NodeResources, PodAddresses};
use quorate_kinds::k8s_openapi::api::core::v1::Taint;
use quorate_network::{DeclaredCidrs, NodePortAddresses};
use quorate_reconcile::{Cache, SyncingCache};
use quorate_seams::sync::Mutex;
use quorate_seams::{spawn, spawn_blocking, start_blocking};
use quorate_supervisor::journal::Journal;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

impl Agent {
    /// Builds an agent from access to the control plane's objects and a cache that follows them.
    /// The cache has to hold the pods of this node, the ConfigMaps and Secrets that they refer to,
    /// and the Node object.
    #[must_use]
    pub fn builder(
        objects: impl ControlPlane,
        cache: Arc<Cache>,
        options: AgentOptions,
    ) -> AgentBuilder {
        let builder = Self::builder_syncing(objects, cache.into(), options);
        AgentBuilder { starts_unsynced: false, ..builder }
    }

    /// Like [`Agent::builder`], for an agent that has to start even if no server answers. Until the
    /// cache has synced, the agent runs static pods, answers DNS queries with the names that it knew
    /// last, and leaves everything else on the node as it is.
    #[must_use]
    pub fn builder_syncing(
        objects: impl ControlPlane,
        cache: SyncingCache,
        options: AgentOptions,
    ) -> AgentBuilder {
        AgentBuilder {
            objects: Arc::new(objects),
            cidrs: cache.snapshot().map(|known| DeclaredCidrs::read(&known)).unwrap_or_default(),
            cache,
            starts_unsynced: true,
            assigned_addresses: false,
            options,
            resources: NodeResources::default(),
            taints: Vec::new(),
            own_networks: false,
            has_service_proxy: false,
            refused: None,
            nodes: None,
            node_addresses: None,
            policies: None,
            backends: Vec::new(),
            machine: MachineAddresses::default(),
            drivers: Vec::new(),
            device_plugins: Vec::new(),
            cdi_dirs: vec!["/etc/cdi".into(), "/var/run/cdi".into()],
            logs_dir: None,
            #[cfg(feature = "plugins")]
            kubelet_dir: None,
            sysctls: AllowedSysctls::default(),
            credential_providers: CredentialProviders::default(),
        }
    }
}

/// Starts an [`Agent`].
#[derive(Debug)]
pub struct AgentBuilder {
    objects: Arc<dyn ControlPlane>,
    cache: SyncingCache,
    /// Whether the cache may not have synced when the agent starts.
    starts_unsynced: bool,
    /// Whether the control plane assigns the range of pod addresses.
    assigned_addresses: bool,
    options: AgentOptions,
    resources: NodeResources,
    taints: Vec<Taint>,
    own_networks: bool,
    cidrs: DeclaredCidrs,
    has_service_proxy: bool,
    refused: Option<String>,
    nodes: Option<SyncingCache>,
    node_addresses: Option<SyncingCache>,
    policies: Option<SyncingCache>,
    backends: Vec<Arc<dyn NetworkBackend>>,
    machine: MachineAddresses,
    drivers: Vec<Arc<dyn VolumeDriver>>,
    device_plugins: Vec<Arc<dyn DevicePlugin>>,
    cdi_dirs: Vec<PathBuf>,
    logs_dir: Option<PathBuf>,
    #[cfg(feature = "plugins")]
    kubelet_dir: Option<PathBuf>,
    sysctls: AllowedSysctls,
    credential_providers: CredentialProviders,
}

impl AgentBuilder {
    /// Gives each pod its own network namespace, address and host name, unless the pod addresses
    /// are loopback addresses. This requires `CAP_NET_ADMIN` and `CAP_SYS_ADMIN`. Without them,
    /// pods share the node's network and get the loopback addresses at the same offsets, and an
    /// event on each pod says why.
    #[must_use]
    pub fn pod_networks(self) -> Self {
        Self { own_networks: true, ..self }
    }

    /// The taints with which the agent creates its Node. An existing Node keeps those that it has.
    #[must_use]
    pub fn taints(self, taints: Vec<Taint>) -> Self {
        Self { taints, ..self }
    }

    /// Sets the address ranges of the cluster, for the time until the cache of nodes has synced. By
    /// default they are read from the agent's own cache.
    #[must_use]
    pub fn cidrs(self, cidrs: DeclaredCidrs) -> Self {
        Self { cidrs, ..self }
    }

    /// Declares whether a service proxy runs for this node; by default none does. If so, the check of
    /// the pods' networks expects them to reach the API through its Service.
    #[must_use]
    pub fn service_proxy(self, has_service_proxy: bool) -> Self {
        Self { has_service_proxy, ..self }
    }

    /// Lets pods share the node's network, and records the reason as an event on each pod.
    #[must_use]
    pub fn shared_network(self, reason: impl Into<String>) -> Self {
        Self { refused: Some(reason.into()), ..self }
    }

    /// Sets a cache that holds the Node objects of all nodes, which the agent needs to reach pods
    /// on other machines. By default this is the agent's own cache, which is enough if it holds all
    /// nodes.
    #[must_use]
    pub fn nodes(self, cache: Arc<Cache>) -> Self {
        Self { nodes: Some(cache.into()), ..self }
    }

    /// Sets a cache that holds all NetworkPolicies and the objects that they select, for an agent
    /// whose own cache holds only what belongs to its node; see
    /// [`view`](quorate_network::policy::view). Without it, such an agent does not enforce policies
    /// and reports that in a condition of its Node object. The namespaces in this cache also decide
    /// whether probes and hooks may name other hosts than their pod.
    #[must_use]
    pub fn policies(self, cache: Arc<Cache>) -> Self {
        Self { policies: Some(cache.into()), ..self }
    }

    /// Like [`AgentBuilder::nodes`] and [`AgentBuilder::policies`] together, for a cache that may not
    /// have synced. Until it has, the routes and rules of an earlier agent stay in force.
    #[must_use]
    pub fn nodes_and_policies(self, cache: SyncingCache) -> Self {
        Self { nodes: Some(cache.clone()), policies: Some(cache), ..self }
    }

    /// Adds a cache with all nodes, which only tells executors the addresses to keep their tasks from.
    #[doc(hidden)]
    #[must_use]
    pub fn node_addresses(self, cache: SyncingCache) -> Self {
        Self { node_addresses: Some(cache), ..self }
    }

    /// Declares that the control plane assigns the range of pod addresses. If the Node object was
    /// deleted and its range is no longer free, the agent then registers without one. The caller has
    /// to pass the new `spec.podCIDR` to [`Agent::set_pod_addresses`].
    #[must_use]
    pub fn assigned_pod_addresses(self) -> Self {
        Self { assigned_addresses: true, ..self }
    }

    /// Adds a network backend, which connects pods that have networks of their own to pods on other
    /// machines. Backends that are added first are preferred. Without any, the agent uses plain
    /// routes; see [`backend`](crate::network::backend).
    #[must_use]
    pub fn network_backend(mut self, backend: Arc<dyn NetworkBackend>) -> Self {
        self.backends.push(backend);
        self
    }

    /// Adds an `ExternalIP` to the node. If the machine does not have it, it is taken to be that of a NAT.
    #[must_use]
    pub fn external_ip(mut self, address: IpAddr) -> Self {
        self.machine.external.insert(address);
        self
    }

    /// Sets the `ExternalIP` of a node with pod networks that is given none, and was not created before release 0.4.
    #[doc(hidden)]
    #[must_use]
    pub fn default_external_ip(mut self, address: IpAddr) -> Self {
        self.machine.advertised = Some(address);
        self
    }

    /// Sets the addresses at which node ports, load balancers, host ports and Ingresses answer, if pods have networks of
    /// their own.
    #[must_use]
    pub fn node_port_addresses(mut self, addresses: NodePortAddresses) -> Self {
        self.machine.node_ports = Some(addresses);
        self
    }

    /// Adds a volume driver, which PersistentVolumes select with `csi.driver`.
    #[must_use]
    pub fn volume_driver(mut self, driver: Arc<dyn VolumeDriver>) -> Self {
        self.drivers.push(driver);
        self
    }

    /// Adds a device plugin, whose devices pods request as an extended resource.
    #[must_use]
    pub fn device_plugin(mut self, plugin: Arc<dyn DevicePlugin>) -> Self {
        self.device_plugins.push(plugin);
        self
    }

    /// Sets the directories with CDI specs; by default `/etc/cdi` and `/var/run/cdi`.
    #[must_use]
    pub fn cdi_dirs(self, dirs: impl IntoIterator<Item = PathBuf>) -> Self {
        Self { cdi_dirs: dirs.into_iter().collect(), ..self }
    }

    /// Keeps the logs of new pods as a kubelet does: in this absolute directory, usually `/var/log/pods`, with links in
    /// `containers` beside it. By default, and if it cannot be written, they are in the node's directory.
    #[must_use]
    pub fn pod_logs_dir(self, dir: impl Into<PathBuf>) -> Self {
        Self { logs_dir: Some(dir.into()), ..self }
    }

    /// Lets stock CSI drivers and device plugins register in this absolute directory, usually `/var/lib/kubelet`.
    /// Its `config.json` may have logins for registries.
    #[cfg(feature = "plugins")]
    #[must_use]
    pub fn kubelet_dir(self, dir: impl Into<PathBuf>) -> Self {
        Self { kubelet_dir: Some(dir.into()), ..self }
    }

    /// Sets what the node offers and what it reserves.
    #[must_use]
    pub fn resources(mut self, resources: NodeResources) -> Self {
        self.options.capacity = self.options.capacity.overridden_by(&resources);
        Self { resources, ..self }
    }

    /// Lets pods set further kernel parameters besides the safe ones: by name or, with `*` at the
    /// end, by the beginning of their names. They have to belong to a network or IPC namespace.
    /// Even so, a pod may use them to take memory from others.
    #[must_use]
    pub fn allowed_unsafe_sysctls(
        mut self,
        patterns: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        patterns.into_iter().for_each(|pattern| self.sysctls.add(&pattern.into()));
        self
    }

    /// Checks patterns for [`Self::allowed_unsafe_sysctls`] as a start does.
    #[doc(hidden)]
    pub fn check_unsafe_sysctls(patterns: &[String]) -> Result<(), Error> {
        let mut sysctls = AllowedSysctls::default();
        patterns.iter().for_each(|pattern| sysctls.add(pattern));
        check_sysctls(&sysctls)
    }

    /// Sets the programs that fetch logins for registries, for the pulls of all executors.
    #[must_use]
    pub fn image_credential_providers(self, credential_providers: CredentialProviders) -> Self {
        Self { credential_providers, ..self }
    }

    /// Checks the options, reads the journal and starts. The control plane need not be reachable:
    /// registration is repeated until it succeeds.
    ///
    /// # Errors
    /// [`Error::Option`] or [`Error::Io`]. Later failures are reported in the status of the pods concerned.
    #[quorate_macros::boxed]
    pub async fn start(self) -> Result<Agent, Error> {
        self.check()?;
        let disk = self.objects.seams().disk.clone();
        // Once the journal exists, nothing else tells a new node from an upgraded one.
        if !disk.exists(&self.options.dir.join("journal")) {
            MachineAddresses::mark_new(&*disk, &self.options.dir);
        }
        let journal = Journal::open(disk.clone(), self.options.dir.join("journal"))?;
        let records = journal.load()?;
        let dirs = [self.options.dir.clone()].into_iter();
        #[cfg(feature = "plugins")]
        let dirs = dirs.chain(self.kubelet_dir.clone());
        let login_files = docker_config::files(&Vec::from_iter(dirs));
        let (pod_addresses, mode) = self.open_network().await;
        let options = AgentOptions { pod_addresses, ..self.options };
        let mut machine = self.machine;
        if matches!(mode, NetworkMode::Own(_) | NetworkMode::RangeInUse(_)) {
            machine.set_default(&*disk, &options);
        } else if machine.node_ports.is_some() {
            tracing::warn!(
                "node ports answer only at the node's address, because pods share the machine's network"
            );
        }
        let (events, broadcaster) = EventQueue::new();
        let node = NodeContext::new(options, &self.resources, self.objects, self.cache, events);
        let settings = configz::Settings {
            resources: &self.resources,
            taints: &self.taints,
            unsafe_sysctls: self.sysctls.patterns(),
            logs_dir: self.logs_dir.as_deref(),
        };
        let configz = settings.page(&node);

        let pods = Arc::new(PodManager::new(node.clone()));
        let policies = self.policies.or_else(|| self.nodes.is_none().then(|| node.cache.clone()));
        let gates = Arc::new(Gates {
            namespaces: policies.clone().unwrap_or_else(|| node.cache.clone()),
            objects: node.objects.clone(),
            host_ip: node.options.host_ip(),
        });
        let (own_networks, enforces) = (self.own_networks, self.own_networks && policies.is_some());
        let connected = records.iter().map(|entry| entry.record.uid.clone()).collect();
        let (cidrs, backends) = (self.cidrs, self.backends);
        let sockets = SocketFilter::new(policies.clone());
        let config =
            NetworkConfig { mode, cidrs, own_networks, backends, policies, connected, machine };
        let network = Arc::new(NetworkManager::new(node.clone(), pods.clone(), config));
        let nodes = self.nodes.unwrap_or_else(|| node.cache.clone());
        let services = Arc::new(Services {
            node: Arc::downgrade(&node),
            network: Arc::downgrade(&network),
            nodes: self.node_addresses.into_iter().chain([nodes.clone()]).collect(),
            sockets,
        });
        for executor in &node.options.executors {
            executor.set_node(services.clone());
        }
        let drivers = Arc::new(Drivers::new(node.clone(), self.drivers));
        drivers.await_node_info().await;
        if let Err(error) = network.open_backends().await {
            if records.is_empty() {
                network.close().await;
            }
            return Err(Error::Option { option: "network_backend", reason: error.to_string() });
        }
        let images = Arc::new(ImageManager::new(node.clone()));
        let status = Arc::new(NodeStatusManager::new(
            node.clone(),
            network.clone(),
            drivers.clone(),
            images.clone(),
            self.assigned_addresses,
            self.taints,
        ));
        let (crashes, clock) = (node.options.dir.join("crashes"), node.seams.clock.clone());
        let lease = Arc::default();
        let devices = Arc::new(DeviceManager::new(
            node.clone(),
            pods.clone(),
            Arc::clone(&lease),
            self.cdi_dirs,
        ));
        let mut upkeep: Vec<_> =
            self.device_plugins.into_iter().map(|it| spawn(devices.offer(it))).collect();
        #[cfg(feature = "plugins")]
        upkeep.extend(self.kubelet_dir.map(|root| {
            let (node, pods, drivers, devices) =
                (node.clone(), pods.clone(), drivers.clone(), devices.clone());
            let watches = Mutex::default();
            spawn(crate::plugins::Plugins { root, node, pods, drivers, devices, watches }.run())
        }));
        let managers = Arc::new(Managers {
            first_sessions: Default::default(),
            pods: pods.clone(),
            network: network.clone(),
            volumes: VolumeManager::new(node.clone(), drivers.clone()),
            statuses: Arc::default(),
            devices,
            logs_dir: self.logs_dir,
            login_files,
            credential_providers: self.credential_providers,
            pull_records: PullRecords::new(node.seams.disk.clone(), &node.options.dir),
            lease,
            admission: Admission::new(node.clone(), gates.clone(), self.sysctls),
            crashes: CrashGuard::open(crashes, node.options.kernel(), clock),
            gates,
            journal,
        });

        let (supervisor, sender) = Supervisor::new(node.clone(), managers.clone(), records);
        let supervisor = spawn(supervisor.run());
        let (statuses, lease) = (managers.statuses.clone(), managers.lease.clone());
        let name = node.options.node_name.clone();
        let status_manager = spawn(statuses.run(name, node.objects.clone(), node.cache.clone()));
        let heartbeat =
            spawn(Heartbeat::new(node.clone(), pods.clone(), status.clone(), lease.clone()).run());
        let eviction =
            EvictionManager { node: node.clone(), pods: pods.clone(), status: status.clone() };
        let usage = UsageReporter::new(node.clone(), pods.clone());
        let stats =
            Arc::new(Stats::new(node.clone(), pods.clone(), usage.samples.clone(), configz));
        upkeep.extend([
            spawn(usage.run()),
            spawn(drivers.clone().sync_volumes_in_use()),
            spawn(eviction.run()),
            spawn(LocalStorageLimits { node: node.clone(), pods: pods.clone() }.run()),
            spawn(serve_pods(node.clone(), managers.clone(), self.starts_unsynced)),
            spawn(drivers.clone().run_operations()),
            spawn(drivers.clone().republish_periodically()),
            spawn(drivers.clone().fetch_node_info()),
            spawn(drivers.sync_csi_node(move || lease.request_heartbeat())),
            spawn(images.run()),
        ]);
        let check = status.network_check.clone().run(nodes.clone(), self.has_service_proxy);
        upkeep.extend(own_networks.then(|| spawn(check)));
        upkeep.extend(
            own_networks.then(|| spawn(network.clone().run(nodes, managers.lease.clone()))),
        );
        upkeep.extend(enforces.then(|| spawn(network.policies.clone().run(pods))));
        upkeep.push(spawn(broadcaster.run(node.objects.clone(), node.options.node_name.clone())));
        let running = Running { supervisor, status_manager, heartbeat, upkeep, sender };
        Ok(Agent { node, managers, node_status: status, stats, running: Mutex::new(Some(running)) })
    }

    fn check(&self) -> Result<(), Error> {
        self.options.check()?;
        check_sysctls(&self.sysctls)?;
        let mut resources = BTreeSet::new();
        for name in self.device_plugins.iter().map(|plugin| plugin.resource_name()) {
            let twice =
                (!resources.insert(name)).then(|| format!("{name} is given twice, remove one"));
            if let Some(reason) =
                twice.or(DeviceManager::check_name(name).err().map(|it| it.to_string()))
            {
                return Err(Error::Option { option: "device_plugin", reason });
            }
        }
        let mut drivers = BTreeSet::new();
        if let Some(twice) = self.drivers.iter().find(|driver| !drivers.insert(driver.name())) {
            let reason = format!("{} is given twice, remove one", twice.name());
            return Err(Error::Option { option: "volume_driver", reason });
        }
        Ok(())
    }

    /// The addresses that pods get on this machine, and how they are connected.
    async fn open_network(&self) -> (PodAddresses, NetworkMode) {
        let (range, cidrs) = (self.options.pod_addresses, self.cidrs.clone());
        let opened = match &self.refused {
            Some(reason) => Some((range, NetworkMode::Refused(reason.as_str().into()))),
            None if self.own_networks => {
                spawn_blocking(move || NetworkMode::open(range, &cidrs)).await
            }
            None => None,
        };
        opened.unwrap_or((range, NetworkMode::Shared))
    }
}

fn check_sysctls(sysctls: &AllowedSysctls) -> Result<(), Error> {
    let option = "allowed_unsafe_sysctls";
    sysctls.check().map_err(|error| Error::Option { option, reason: error.to_string() })
}

/// Reclaims local volumes, renews tokens and serves DNS until the future is dropped. An agent that
/// `starts_unsynced` keeps the DNS names on disk.
async fn serve_pods(node: Arc<NodeContext>, managers: Arc<Managers>, starts_unsynced: bool) {
    let checkpoint = async {
        if starts_unsynced {
            dns_checkpoint::keep(&node).await;
        }
    };
    let Managers { pods, network, volumes, logs_dir, .. } = &*managers;
    if let Some((root, own)) = logs_dir.clone().zip(Some(node.options.dir.join("pods"))) {
        start_blocking(move || pod_logs::sweep(&root, &own));
    }
    tokio::join!(
        volumes.reclaim(),
        renew_tokens(&node, pods),
        dns::serve(&node, network),
        checkpoint
    );
}
