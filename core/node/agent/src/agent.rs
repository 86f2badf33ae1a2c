//! The agent's handle: starts and stops an agent, and gives access to its pods.

use crate::admission::{Admission, AllowedSysctls};
use crate::backend::NetworkBackend;
use crate::context::NodeContext;
use crate::crash_guard::CrashGuard;
use crate::csi::VolumeDriver;
use crate::events::EventQueue;
use crate::eviction::{EvictionManager, LocalStorageLimits, shutdown};
use crate::gate::Gates;
use crate::images::ImageManager;
use crate::journal::Journal;
use crate::network::{NetworkConfig, NetworkManager, NetworkMode, dns, dns_checkpoint};
use crate::node_status::{Heartbeat, NodeStatusManager, Readiness};
use crate::pod::Managers;
use crate::pod_manager::PodManager;
use crate::status::ContainerEvent;
use crate::supervise::{Message, Supervisor};
use crate::usage::UsageReporter;
use crate::volumes::{Drivers, VolumeManager, renew_tokens};
use crate::workloads::{self, StopTasks};
use crate::{
    AgentOptions, AgentStatus, ControlPlane, Error, LogOptions, NodeResources, PodAddresses, logs,
    streams,
};
use bytes::Bytes;
use futures::stream::BoxStream;
use quorate_executor::{ExecSession, ExecSpec};
use quorate_network::DeclaredCidrs;
use quorate_reconcile::{Cache, SyncingCache};
use quorate_resources::Object;
use quorate_seams::sync::Mutex;
use quorate_seams::{Task, spawn, spawn_blocking, timeout};
use quorate_types::ObjectKey;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};

/// How long a stopping agent waits for its last statuses to be written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// What happens to the tasks when an agent stops.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopMode {
    /// They keep running; the next agent of this node adopts them.
    #[default]
    LeaveTasks,
    /// They are stopped within the grace period, and the node becomes `NotReady`. A container that
    /// exits with code 0 then has not succeeded, so the next agent restarts it unless its restart
    /// policy is `Never`.
    StopTasks {
        /// Time between SIGTERM and SIGKILL.
        grace: Duration,
    },
    /// For a machine that shuts down. All pods are terminated, so that the control plane replaces
    /// them on other nodes. Critical pods (priority of 2,000,000,000 and above) are terminated
    /// last. Static pods start again with the machine.
    ShutDown {
        /// Grace period of ordinary pods.
        grace: Duration,
        /// Grace period of critical pods, which starts after that of the others.
        critical_grace: Duration,
    },
    /// Like [`StopMode::ShutDown`], for a machine that is expected back. Pods that no controller
    /// would replace on another node stop in the same order, but are not terminated: the next agent
    /// restarts their containers unless their restart policy is `Never`.
    Reboot {
        /// Grace period of ordinary pods.
        grace: Duration,
        /// Grace period of critical pods, which starts after that of the others.
        critical_grace: Duration,
    },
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
    own_networks: bool,
    cidrs: DeclaredCidrs,
    has_service_proxy: bool,
    refused: Option<String>,
    nodes: Option<SyncingCache>,
    policies: Option<SyncingCache>,
    backends: Vec<Arc<dyn NetworkBackend>>,
    drivers: Vec<Arc<dyn VolumeDriver>>,
    sysctls: AllowedSysctls,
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

    /// Declares that the control plane assigns the range of pod addresses. If the Node object was
    /// deleted and its range is no longer free, the agent then registers without one. The caller has
    /// to pass the new `spec.podCIDR` to [`Agent::set_pod_addresses`].
    #[must_use]
    pub fn assigned_pod_addresses(self) -> Self {
        Self { assigned_addresses: true, ..self }
    }

    /// Adds a network backend, which connects pods that have networks of their own to pods on other
    /// machines. Backends that are added first are preferred. Without any, the agent uses plain
    /// routes; see [`backend`](crate::backend).
    #[must_use]
    pub fn network_backend(mut self, backend: Arc<dyn NetworkBackend>) -> Self {
        self.backends.push(backend);
        self
    }

    /// Adds a volume driver, which PersistentVolumes select with `csi.driver`.
    #[must_use]
    pub fn volume_driver(mut self, driver: Arc<dyn VolumeDriver>) -> Self {
        self.drivers.push(driver);
        self
    }

    /// Sets the extended resources that the node offers, and the resources that it reserves. None
    /// by default.
    #[must_use]
    pub fn resources(self, resources: NodeResources) -> Self {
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

    /// Checks the options, reads the journal and starts. The control plane need not be reachable:
    /// registration is repeated until it succeeds.
    ///
    /// # Errors
    /// [`Error::Option`] or [`Error::Io`]. Later failures are reported in the status of the pods concerned.
    pub async fn start(self) -> Result<Agent, Error> {
        self.check()?;
        let disk = self.objects.seams().disk.clone();
        let journal = Journal::open(disk, self.options.dir.join("journal"))?;
        let records = journal.load()?;
        let (pod_addresses, mode) = self.open_network().await;
        let options = AgentOptions { pod_addresses, ..self.options };
        let (events, broadcaster) = EventQueue::new();
        let node = NodeContext::new(options, &self.resources, self.objects, self.cache, events);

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
        let config = NetworkConfig { mode, cidrs, own_networks, backends, policies, connected };
        let network = Arc::new(NetworkManager::new(node.clone(), pods.clone(), config));
        let drivers = Arc::new(Drivers::new(node.clone(), self.drivers));
        drivers.await_node_info().await;
        if let Err(reason) = network.open_backends().await {
            if records.is_empty() {
                network.close().await;
            }
            return Err(Error::Option { option: "network_backend", reason });
        }
        let images = Arc::new(ImageManager::new(node.clone()));
        let status = Arc::new(NodeStatusManager::new(
            node.clone(),
            network.clone(),
            drivers.clone(),
            images.clone(),
            self.assigned_addresses,
        ));
        let (crashes, clock) = (node.options.dir.join("crashes"), node.seams.clock.clone());
        let managers = Arc::new(Managers {
            pods: pods.clone(),
            network: network.clone(),
            volumes: VolumeManager::new(node.clone(), drivers.clone()),
            statuses: Arc::default(),
            lease: Arc::default(),
            admission: Admission::new(node.clone(), gates.clone(), self.sysctls),
            crashes: CrashGuard::open(crashes, node.options.kernel(), clock),
            gates,
            journal,
        });

        let (supervisor, sender) = Supervisor::new(node.clone(), managers.clone(), records);
        let supervisor = spawn(supervisor.run());
        let (statuses, lease) = (managers.statuses.clone(), managers.lease.clone());
        let status_manager = spawn(statuses.run(node.objects.clone(), node.cache.clone()));
        let heartbeat =
            spawn(Heartbeat::new(node.clone(), pods.clone(), status.clone(), lease).run());
        let eviction =
            EvictionManager { node: node.clone(), pods: pods.clone(), status: status.clone() };
        let mut upkeep = vec![
            spawn(UsageReporter::new(node.clone(), pods.clone()).run()),
            spawn(eviction.run()),
            spawn(LocalStorageLimits { node: node.clone(), pods: pods.clone() }.run()),
            spawn(serve_pods(node.clone(), managers.clone(), self.starts_unsynced)),
            spawn(drivers.clone().fetch_node_info()),
            spawn(drivers.sync_csi_node()),
            spawn(images.run()),
        ];
        let nodes = self.nodes.unwrap_or_else(|| node.cache.clone());
        let check = status.network_check.clone().run(nodes.clone(), self.has_service_proxy);
        upkeep.extend(own_networks.then(|| spawn(check)));
        upkeep.extend(own_networks.then(|| spawn(network.clone().run(nodes))));
        upkeep.extend(enforces.then(|| spawn(network.policies.clone().run(pods))));
        upkeep.push(spawn(broadcaster.run(node.objects.clone(), node.options.node_name.clone())));
        let running = Running { supervisor, status_manager, heartbeat, upkeep, sender };
        Ok(Agent { node, managers, node_status: status, running: Mutex::new(Some(running)) })
    }

    fn check(&self) -> Result<(), Error> {
        self.options.check()?;
        let sysctls = self.sysctls.check();
        sysctls.map_err(|reason| Error::Option { option: "allowed_unsafe_sysctls", reason })?;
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

/// Reclaims local volumes, renews tokens and serves DNS until the future is dropped. An agent that
/// `starts_unsynced` keeps the DNS names on disk.
async fn serve_pods(node: Arc<NodeContext>, managers: Arc<Managers>, starts_unsynced: bool) {
    let checkpoint = async {
        if starts_unsynced {
            dns_checkpoint::keep(&node).await;
        }
    };
    let Managers { pods, network, volumes, .. } = &*managers;
    tokio::join!(
        volumes.reclaim(),
        renew_tokens(&node, pods),
        dns::serve(&node, network),
        checkpoint
    );
}

#[derive(Debug)]
struct Running {
    supervisor: Task<()>,
    status_manager: Task<()>,
    heartbeat: Task<()>,
    /// Background tasks that run until the agent stops.
    upkeep: Vec<Task<()>>,
    sender: mpsc::Sender<Message>,
}

/// A running node agent. Dropping it has the same effect as [`Agent::kill`].
#[derive(Debug)]
pub struct Agent {
    node: Arc<NodeContext>,
    managers: Arc<Managers>,
    node_status: Arc<NodeStatusManager>,
    running: Mutex<Option<Running>>,
}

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
            own_networks: false,
            has_service_proxy: false,
            refused: None,
            nodes: None,
            policies: None,
            backends: Vec::new(),
            drivers: Vec::new(),
            sysctls: AllowedSysctls::default(),
        }
    }

    /// The node's name.
    #[must_use]
    pub fn node_name(&self) -> &str {
        &self.node.options.node_name
    }

    /// The agent's state.
    #[must_use]
    pub fn status(&self) -> AgentStatus {
        self.node.status.borrow().clone()
    }

    /// Subscribes to the agent's state.
    #[must_use]
    pub fn status_watch(&self) -> watch::Receiver<AgentStatus> {
        self.node.status.subscribe()
    }

    /// The number of panics in executors, volume drivers and network backends, by component and
    /// call.
    #[must_use]
    pub fn panics(&self) -> BTreeMap<(String, &'static str), u64> {
        self.node.panics.read()
    }

    /// Changes the range of pod addresses. Pods with an address of the old range are restarted with
    /// a new one.
    pub fn set_pod_addresses(&self, range: PodAddresses) {
        self.managers.network.set_pod_addresses(range);
    }

    /// Sets a condition of this type on the Node object, for a task of the node that the
    /// application performs rather than the agent. `fault` says why it does not work at present.
    pub fn set_condition(&self, type_: &'static str, fault: Option<String>) {
        self.node.set_condition(type_, fault);
    }

    /// Records a warning about an object as an event with this node as its source. The event is
    /// written in the background.
    pub fn warn(&self, regarding: &Object, reason: &'static str, message: String) {
        let event = ContainerEvent::warning("", reason, message);
        self.node.events.record_about(regarding.clone(), event);
    }

    /// Reads the output of a container of a pod on this node. The name may be omitted if the pod
    /// has only one container.
    ///
    /// # Errors
    /// [`Error::NoPod`], [`Error::NoRun`], or an I/O error.
    pub async fn logs(
        &self,
        pod: &ObjectKey,
        container: Option<&str>,
        options: LogOptions,
    ) -> Result<String, Error> {
        let read = self.log_bytes(pod, container, options).await;
        read.map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Like [`Agent::logs`], but returns the exact bytes that the container has written.
    ///
    /// # Errors
    /// As for [`Agent::logs`].
    pub async fn log_bytes(
        &self,
        pod: &ObjectKey,
        container: Option<&str>,
        options: LogOptions,
    ) -> Result<Bytes, Error> {
        logs::read(&self.node, &self.managers.pods, pod, container, options).await.map(Bytes::from)
    }

    /// Like [`Agent::log_bytes`], but in chunks, so that memory use does not depend on the length
    /// of the output. If reading fails later, the last item of the stream is the error.
    ///
    /// # Errors
    /// As for [`Agent::logs`].
    pub async fn stream_logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: LogOptions,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
        logs::stream(&self.node, &self.managers.pods, pod, container, options).await
    }

    /// Streams the output of a container of a pod on this node, including new output until the pod
    /// terminates. If reading fails, the last item of the stream is the error.
    ///
    /// # Errors
    /// [`Error::NoPod`] or [`Error::NoRun`].
    pub fn follow_logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: LogOptions,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, Error> {
        logs::follow(self.node.clone(), self.managers.pods.clone(), pod, container, options)
    }

    /// Whether the pod runs on this node.
    #[must_use]
    pub fn has_pod(&self, pod: &ObjectKey) -> bool {
        self.managers.pods.runs(pod).is_some()
    }

    /// Runs a command in a container of a pod on this node, as `kubectl exec` does.
    ///
    /// # Errors
    /// [`Error::NoPod`], [`Error::NoRun`], or the executor's error: the container is not running,
    /// or the executor does not support `exec`.
    pub async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecSpec,
    ) -> Result<ExecSession, Error> {
        let (executor, task) = streams::find_task(&self.node, &self.managers.pods, pod, container)?;
        Ok(executor.exec(&task, exec).await?)
    }

    /// Attaches to the main process of a container of a pod on this node: to its output and, with
    /// `stdin`, to its input.
    ///
    /// # Errors
    /// As for [`Agent::exec`].
    pub async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error> {
        let (executor, task) = streams::find_task(&self.node, &self.managers.pods, pod, container)?;
        Ok(executor.attach(&task, stdin).await?)
    }

    /// Connects to a port of a pod on this node.
    ///
    /// # Errors
    /// [`Error::NoPod`], or [`Error::Port`] if the port does not accept connections.
    pub async fn connect(&self, pod: &ObjectKey, port: u16) -> Result<TcpStream, Error> {
        streams::connect(&self.node, &self.managers, pod, port).await
    }

    /// Stops in order: waits for containers that are being created, then for the last statuses to
    /// be written. Image pulls are abandoned, and the next agent repeats them. A second call does
    /// nothing.
    ///
    /// # Errors
    /// With any mode but [`StopMode::LeaveTasks`], an executor could not stop its
    /// tasks. The agent has stopped nevertheless.
    pub async fn stop(&self, mode: StopMode) -> Result<(), Error> {
        let Some(running) = self.running.lock().take() else { return Ok(()) };
        running.heartbeat.stop().await;
        let clock = self.node.seams.clock.clone();
        if mode != StopMode::LeaveTasks
            && let Some(Err(error)) =
                timeout(&*clock, FLUSH_TIMEOUT, self.node_status.register(Readiness::Stopping))
                    .await
        {
            tracing::warn!(%error, "cannot mark the node as not ready");
        }
        shutdown::end_pods(&self.node, &self.managers.pods, mode).await;
        // An error means that the supervisor has ended already.
        let _ = running.sender.send(Message::Detach).await;
        // The supervisor ends by itself after this message, or has ended because it panicked.
        let _ = running.supervisor.join().await;
        if timeout(&*clock, FLUSH_TIMEOUT, self.managers.statuses.flushed()).await.is_none() {
            tracing::warn!("cannot write the last pod statuses");
        }
        running.status_manager.stop().await;
        let stopped = match mode {
            StopMode::LeaveTasks => Ok(()),
            StopMode::StopTasks { grace }
            | StopMode::ShutDown { critical_grace: grace, .. }
            | StopMode::Reboot { critical_grace: grace, .. } => {
                workloads::stop(&self.node, &self.managers.journal, StopTasks::Within(grace))
                    .await
                    .map(drop)
            }
        };
        for task in running.upkeep {
            task.stop().await;
        }
        for executor in &self.node.options.executors {
            executor.close().await;
        }
        self.managers.network.close().await;
        stopped
    }

    /// Stops immediately and without notice, like a crash of the agent. Tasks keep running.
    pub fn kill(&self) {
        self.running.lock().take();
        self.managers.network.backends.close();
    }

    /// Kills all tasks that the executors hold on this node and frees their resources. Returns the
    /// number of tasks. Requires that the agent was killed before; the two calls together simulate
    /// the death of a machine.
    ///
    /// # Errors
    /// [`Error::Option`] while the agent is running, because it would restart the tasks; or an
    /// executor failed.
    pub async fn kill_workloads(&self) -> Result<usize, Error> {
        if self.running.lock().is_some() {
            let reason =
                "the agent is running and would restart the pods, stop it first".to_owned();
            return Err(Error::Option { option: "kill_workloads", reason });
        }
        workloads::stop(&self.node, &self.managers.journal, StopTasks::Kill).await
    }
}
