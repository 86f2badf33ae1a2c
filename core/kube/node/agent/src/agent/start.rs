//! Starts an agent and its parts.

use super::services::Services;
use super::{Agent, Running};
use crate::base::gate::Gates;
use crate::base::pod_logs;
use crate::context::NodeContext;
use crate::context::events::EventQueue;
use crate::context::pod_manager::PodManager;
use crate::device_manager::DeviceManager;
use crate::lifecycle::crash_guard::CrashGuard;
use crate::logins::docker_config;
use crate::logins::pull_records::PullRecords;
use crate::network::{
    MachineAddresses, NetworkConfig, NetworkManager, NetworkMode, SocketFilter, dns, dns_checkpoint,
};
use crate::node::admission::{Admission, AllowedSysctls};
use crate::node::eviction::{EvictionManager, LocalStorageLimits};
use crate::node::images::ImageManager;
use crate::node::node_status::{Heartbeat, NodeStatusManager};
use crate::node::stats::{Stats, configz};
use crate::node::usage::UsageReporter;
use crate::pod::Managers;
use crate::supervise::Supervisor;
use crate::volumes::{Drivers, VolumeManager, renew_tokens};
use crate::{AgentOptions, ControlPlane, Error, PodAddresses};
use quorate_network::DeclaredCidrs;
use quorate_reconcile::{Cache, SyncingCache};
use quorate_seams::sync::Mutex;
use quorate_seams::{spawn, spawn_blocking, start_blocking};
use quorate_supervisor::journal::Journal;
use std::mem::take;
use std::sync::Arc;

impl Agent {
    /// Checks the options, reads the journal and starts. The control plane need not be reachable:
    /// registration is repeated until it succeeds.
    ///
    /// The cache has to hold the pods of this node, the ConfigMaps and Secrets that they refer to,
    /// and the Node object.
    ///
    /// # Errors
    /// [`Error::Option`] or [`Error::Io`]. Later failures are reported in the status of the pods concerned.
    pub async fn start(
        objects: impl ControlPlane,
        cache: Arc<Cache>,
        options: AgentOptions,
    ) -> Result<Self, Error> {
        Self::launch(Arc::new(objects), cache.into(), options, false).await
    }

    /// Like [`Agent::start`], for an agent that has to start even if no server answers. Until the
    /// cache has synced, the agent runs static pods, answers DNS queries with the names that it knew
    /// last, and leaves everything else on the node as it is.
    ///
    /// # Errors
    /// As for [`Agent::start`].
    pub async fn start_syncing(
        objects: impl ControlPlane,
        cache: SyncingCache,
        options: AgentOptions,
    ) -> Result<Self, Error> {
        Self::launch(Arc::new(objects), cache, options, true).await
    }

    #[quorate_macros::boxed]
    async fn launch(
        objects: Arc<dyn ControlPlane>,
        cache: SyncingCache,
        options: AgentOptions,
        starts_unsynced: bool,
    ) -> Result<Self, Error> {
        options.check()?;
        let disk = objects.seams().disk.clone();
        // Once the journal exists, nothing else tells a new node from an upgraded one.
        if !disk.exists(&options.dir.join("journal")) {
            MachineAddresses::mark_new(&*disk, &options.dir);
        }
        let journal = Journal::open(disk.clone(), options.dir.join("journal"))?;
        let records = journal.load()?;
        let dirs = [options.dir.clone()].into_iter();
        #[cfg(feature = "plugins")]
        let dirs = dirs.chain(options.kubelet_dir.clone());
        let login_files = docker_config::files(&Vec::from_iter(dirs));
        let cached = || cache.snapshot().map(|known| DeclaredCidrs::read(&known));
        let cidrs = options.cidrs.clone().or_else(cached).unwrap_or_default();
        let (pod_addresses, mode) = open_network(&options, cidrs.clone()).await;
        let mut options = AgentOptions { pod_addresses, ..options };
        let mut machine = MachineAddresses::new(&options);
        if matches!(mode, NetworkMode::Own(_) | NetworkMode::RangeInUse(_)) {
            machine.set_default(&*disk, &options);
        } else if options.node_port_addresses.is_some() {
            tracing::warn!(
                "node ports answer only at the node's address, because pods share the machine's network"
            );
        }
        // Plugins and caches belong to the parts that use them, and end with those parts.
        let backends = take(&mut options.network_backends);
        let volume_drivers = take(&mut options.volume_drivers);
        let device_plugins = take(&mut options.device_plugins);
        let nodes = options.nodes.take();
        let node_addresses = options.node_addresses.take();
        let policies = options.policies.take().or_else(|| nodes.is_none().then(|| cache.clone()));

        let (events, broadcaster) = EventQueue::new();
        let node = NodeContext::new(options, objects, cache, events);
        let options = &node.options;
        let configz = configz::page(&node);
        let pods = Arc::new(PodManager::new(node.clone()));
        let gates = Arc::new(Gates {
            namespaces: policies.clone().unwrap_or_else(|| node.cache.clone()),
            objects: node.objects.clone(),
            host_ip: options.host_ip(),
        });
        let (own_networks, enforces) =
            (options.pod_networks, options.pod_networks && policies.is_some());
        let connected = records.iter().map(|entry| entry.record.uid.clone()).collect();
        let sockets = SocketFilter::new(policies.clone());
        let config =
            NetworkConfig { mode, cidrs, own_networks, backends, policies, connected, machine };
        let network = Arc::new(NetworkManager::new(node.clone(), pods.clone(), config));
        let nodes = nodes.unwrap_or_else(|| node.cache.clone());
        let services = Arc::new(Services {
            node: Arc::downgrade(&node),
            network: Arc::downgrade(&network),
            nodes: node_addresses.into_iter().chain([nodes.clone()]).collect(),
            sockets,
        });
        for executor in &options.executors {
            executor.set_node(services.clone());
        }
        let drivers = Arc::new(Drivers::new(node.clone(), volume_drivers));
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
            options.has_assigned_pod_addresses,
            options.taints.clone(),
        ));
        let crashes = options.dir.join("crashes");
        let clock = node.seams.clock.clone();
        let lease = Arc::default();
        let devices = Arc::new(DeviceManager::new(
            node.clone(),
            pods.clone(),
            Arc::clone(&lease),
            options.cdi_dirs.clone(),
        ));
        let mut upkeep: Vec<_> =
            device_plugins.into_iter().map(|it| spawn(devices.offer(it))).collect();
        #[cfg(feature = "plugins")]
        upkeep.extend(options.kubelet_dir.clone().map(|root| {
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
            logs_dir: options.pod_logs_dir.clone(),
            login_files,
            credential_providers: options.credential_providers.clone(),
            pull_records: PullRecords::new(node.seams.disk.clone(), &options.dir),
            lease,
            admission: Admission::new(
                node.clone(),
                gates.clone(),
                AllowedSysctls::new(&options.allowed_unsafe_sysctls),
            ),
            crashes: CrashGuard::open(crashes, options.kernel(), clock),
            gates,
            journal,
        });

        let (supervisor, sender) = Supervisor::new(node.clone(), managers.clone(), records);
        let supervisor = spawn(supervisor.run());
        let statuses = managers.statuses.clone();
        let lease = managers.lease.clone();
        let name = options.node_name.clone();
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
            spawn(serve_pods(node.clone(), managers.clone(), starts_unsynced)),
            spawn(drivers.clone().run_operations()),
            spawn(drivers.clone().republish_periodically()),
            spawn(drivers.clone().fetch_node_info()),
            spawn(drivers.sync_csi_node(move || lease.request_heartbeat())),
            spawn(images.run()),
        ]);
        let check = status.network_check.clone().run(nodes.clone(), options.has_service_proxy);
        upkeep.extend(own_networks.then(|| spawn(check)));
        upkeep.extend(
            own_networks.then(|| spawn(network.clone().run(nodes, managers.lease.clone()))),
        );
        upkeep.extend(enforces.then(|| spawn(network.policies.clone().run(pods))));
        upkeep.push(spawn(broadcaster.run(node.objects.clone(), options.node_name.clone())));
        let running = Running { supervisor, status_manager, heartbeat, upkeep, sender };
        Ok(Self { node, managers, node_status: status, stats, running: Mutex::new(Some(running)) })
    }
}

/// The addresses that pods get on this machine, and how they are connected.
async fn open_network(options: &AgentOptions, cidrs: DeclaredCidrs) -> (PodAddresses, NetworkMode) {
    let range = options.pod_addresses;
    let opened = match &options.shared_network_reason {
        Some(reason) => Some((range, NetworkMode::Refused(reason.as_str().into()))),
        None if options.pod_networks => {
            spawn_blocking(move || NetworkMode::open(range, &cidrs)).await
        }
        None => None,
    };
    opened.unwrap_or((range, NetworkMode::Shared))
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
