//! Starts all parts of a cluster, or none: if one cannot start, the others are stopped in order.

use super::{Cluster, DEFAULT_NAMESPACE, Parts};
use crate::handle::Shared;
use crate::maintenance::StoreHandle;
use crate::node::Nodes;
use crate::range::RangeSource;
use crate::{Error, Handle};
use futures::FutureExt;
use futures::future::join_all;
use quorate_agent::pod_range::AddressUsers;
use quorate_agent::{Agent, StopMode};
use quorate_control_plane::{ControlPlane, unknown_watch, with_extension};
use quorate_embedded::{Members, RunningMember};
use quorate_kinds as kinds;
use quorate_network::{AgreedRange, ClusterRange, NodeAddresses, Proxy, ServiceAddresses};
use quorate_reconcile::Cache;
use quorate_resources::{Object, Objects};
use quorate_runtime::assembly::{HostedInstance, Profile, StoreSettings, start_all};
use quorate_store::SharedStore;
use quorate_types::MemberId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Namespaces that every cluster has. The second one holds the leases of nodes, which are not allowed to create it.
const NAMESPACES: [&str; 2] = [DEFAULT_NAMESPACE, "kube-node-lease"];

/// What is already running, in the order in which it was started.
#[derive(Default)]
pub(super) struct Started {
    pub(super) hosted: Option<HostedInstance>,
    pub(super) control_planes: BTreeMap<MemberId, ControlPlane>,
    pub(super) nodes: BTreeMap<u8, Arc<Agent>>,
}

impl Started {
    /// Stops everything in order, and goes on after a failure. Pods keep running.
    pub(super) async fn stop(self) -> Result<(), Error> {
        let nodes = self.nodes.into_values().map(|node| async move {
            node.stop(StopMode::LeaveTasks)
                .await
                .map_err(|error| Error::node(node.node_name(), error))
        });
        let mut outcome: Result<(), Error> = join_all(nodes).await.into_iter().collect();
        join_all(self.control_planes.into_values().map(ControlPlane::stop)).await;
        if let Some(hosted) = self.hosted {
            outcome = outcome.and(hosted.shutdown().await.map_err(Error::from));
        }
        outcome
    }
}

impl Cluster {
    pub(crate) async fn form(
        mut parts: Parts,
        store: StoreSettings,
        profile: Profile,
    ) -> Result<Self, Error> {
        // The directory stays locked until everything has stopped.
        let lock = parts.lock.take();
        let mut started = Started::default();
        match Self::assemble(parts, store, profile, &mut started).await {
            Ok(cluster) => Ok(Self { _lock: lock, ..cluster }),
            Err(error) => {
                if let Err(error) = started.stop().await {
                    tracing::warn!(%error, "cluster did not start, and did not shut down cleanly");
                }
                Err(error)
            }
        }
    }

    async fn assemble(
        mut parts: Parts,
        settings: StoreSettings,
        profile: Profile,
        started: &mut Started,
    ) -> Result<Self, Error> {
        let launcher = parts.launcher.clone();
        let hosted = HostedInstance::start(launcher.clone(), settings, profile).await?;
        let hosted = started.hosted.insert(hosted);
        let endpoints = hosted.members().endpoints();
        let members = hosted.members().running();
        #[cfg(feature = "raft")]
        for member in members.values() {
            parts.mark_restored(member.reserve()).await?;
        }
        let store: SharedStore = endpoints.clone();
        let source = parts.range.take().unwrap_or(RangeSource::Process);
        let prepare = |range| with_namespaces(parts.objects(store.clone(), range));
        let (range, objects) = source.settle(&store, &parts.seams, prepare).await?;
        let addresses = range.get();
        hosted.before_backup(move |store| note_range(store, addresses).boxed());
        // The nodes of a server with peers are clients of the API: they start after it, with proxies of their own.
        let clients = parts.agents > 0 && launcher.peer_scheme().is_some();
        let users = match (parts.agents, &parts.proxy) {
            _ if clients || parts.nodes.options.are_elsewhere => AddressUsers::Others,
            (0, None) => AddressUsers::Others,
            (0, Some(_)) => AddressUsers::Services,
            _ => AddressUsers::Nodes,
        };
        let nodes = &mut parts.nodes.options;
        nodes.settle_networks(range.get(), &objects, users).await?;
        let cache = Cache::start(objects.clone()).await?;
        let nodes = Nodes::default();
        let handle = Handle(Arc::new(Shared {
            endpoints: endpoints.clone(),
            store: StoreHandle { instance: hosted.instance().clone(), launcher },
            cache: cache.clone(),
            objects: objects.clone(),
            nodes: Arc::downgrade(&nodes),
            #[cfg(feature = "server")]
            remote: std::sync::OnceLock::new(),
        }));
        parts.add_reconcilers(&handle);
        let agents = if clients { 0 } else { parts.agents };
        parts.populate(range.get(), &objects, &cache, &members, agents, started).await?;
        let Started { hosted, control_planes, nodes: agents } = std::mem::take(started);
        *nodes.lock().await = agents;
        let addons = parts.addons.iter().filter(|_| !clients);
        let proxy = |options| {
            let (dir, seams) = (parts.data_dir.as_deref(), parts.seams.clone());
            let proxy = Proxy::start_with_dir(dir, cache.clone(), cache.clone(), seams, options);
            proxy.with_events(cache.clone(), objects.clone())
        };
        Ok(Self {
            _lock: None,
            proxy: parts.proxy.filter(|_| !clients).map(proxy),
            addons: addons
                .filter_map(|addon| addon.start(&cache, &objects, parts.data_dir.as_deref()))
                .collect(),
            control_planes: control_planes.into(),
            handle,
            nodes,
            tasks: Default::default(),
            drain: Default::default(),
            #[cfg(feature = "server")]
            server: None,
            parts,
            range,
            hosted: hosted.expect("the instance was started first"),
            endpoints,
            objects,
            cache,
        })
    }
}

impl Parts {
    /// After a restore, holds back the pods that may run elsewhere.
    #[cfg(feature = "raft")]
    async fn mark_restored(&self, store: SharedStore) -> Result<(), Error> {
        let Some(first) = self.launcher.server().and_then(|it| it.restored_at()) else {
            return Ok(());
        };
        let objects = Objects::new(store, self.registry.clone(), self.seams.clone());
        Ok(quorate_controllers::mark_restored(&objects, first).await?)
    }

    /// Checks the application's reconcilers, and gives them the handle.
    fn add_reconcilers(&mut self, handle: &Handle) {
        let snapshot = handle.snapshot();
        let is_known = |kind: &_| {
            snapshot.registry().kind(kind).is_some() || self.expected_kinds.contains(kind)
        };
        if let Some((name, kind)) = unknown_watch(&self.own_reconcilers, is_known) {
            tracing::warn!(
                "the reconciler {name:?} watches {kind}, which is not registered: call `register` with its type, or `expect_kind` \
                 if a CustomResourceDefinition defines it later"
            );
        }
        for reconciler in &mut self.own_reconcilers {
            *reconciler = with_extension(reconciler.clone(), Arc::new(handle.clone()));
        }
    }

    /// Registers the objects of addons, starts the control planes, and then the nodes that run pods.
    async fn populate(
        &self,
        range: ClusterRange,
        objects: &Objects,
        cache: &Arc<Cache>,
        members: &Members,
        agents: u8,
        started: &mut Started,
    ) -> Result<(), Error> {
        for addon in &self.addons {
            addon.register(cache, objects).await?;
        }
        // The control plane of a single member can share the cache of the process, because both follow the same store.
        let shared = (members.len() == 1).then_some(cache);
        let beside = |(id, member): (&MemberId, &Arc<dyn RunningMember>)| {
            (*id, self.control_plane(member.clone(), range, shared.cloned()))
        };
        start_all(members.iter().map(beside).collect(), &mut started.control_planes).await?;
        let node =
            |number| (number, self.nodes.start(number, range, objects.clone(), cache.clone()));
        start_all((0..agents).map(node).collect(), &mut started.nodes).await?;
        Ok(())
    }

    fn objects(&self, store: SharedStore, range: ClusterRange) -> Objects {
        let node_ports = self.nodes.options.ports.node_port_range();
        let mut objects = Objects::new(store, self.registry.clone(), self.seams.clone())
            .with_built_in_admission(Arc::new(ServiceAddresses::new(range).node_ports(node_ports)))
            .with_built_in_admission(Arc::new(NodeAddresses::new(range)));
        for plugin in quorate_controllers::admission() {
            objects = objects.with_built_in_admission(plugin);
        }
        for plugin in &self.admission {
            objects = objects.with_built_in_admission(plugin.clone());
        }
        objects
    }

    /// Starts the control plane beside a member, with a new cache unless one is given.
    pub(super) async fn control_plane(
        &self,
        member: Arc<dyn RunningMember>,
        range: ClusterRange,
        cache: Option<Arc<Cache>>,
    ) -> Result<ControlPlane, Error> {
        let objects = self.objects(member.reserve(), range);
        let cache = match cache {
            Some(cache) => cache,
            None => Cache::start(objects.clone()).await?,
        };
        let (scheduler, metrics) = (self.scheduler.clone(), self.controllers.clone());
        let reconcilers = [(self.reconcilers)(), self.own_reconcilers.clone()].concat();
        let is_full = move || member.is_full();
        Ok(ControlPlane::start(is_full, objects, cache, reconcilers, scheduler, metrics))
    }
}

/// Notes the address range in the store, for clusters that are restored from a backup of it.
async fn note_range(store: SharedStore, range: ClusterRange) -> Result<(), quorate_store::Error> {
    AgreedRange::read(&store).await?.note(&store, range).await.map(drop)
}

async fn with_namespaces(objects: Objects) -> Result<Objects, Error> {
    for name in NAMESPACES {
        let mut namespace = kinds::Namespace::default();
        namespace.metadata.name = Some(name.to_owned());
        match objects.create(Object::from_kind(&namespace)?).await {
            Err(error) if !error.is_already_exists() => return Err(error.into()),
            _ => {}
        }
    }
    Ok(objects)
}
