//! A running cluster.

mod explain;
mod form;
mod manifests;
mod ready;
mod signals;
mod streams;

use crate::addon::{Addon, RunningAddon};
use crate::maintenance::Maintenance;
use crate::node::{self, NodeLauncher, Nodes};
use crate::range::RangeSource;
use crate::{Error, Handle};
use form::Started;
use futures::future::BoxFuture;
use quorate_agent::{LogOptions, StopMode};
use quorate_control_plane::{ControlPlane, Scheduling};
use quorate_embedded::{DirLock, FailoverStore, MemberLauncher};
use quorate_network::{HeldRange, Proxy, ProxyOptions, ProxyStats};
use quorate_reconcile::{Cache, Reconciler, RuntimeMetrics, Snapshot};
use quorate_resources::{Admission, Objects, Registry};
use quorate_runtime::Instance;
use quorate_runtime::assembly::HostedInstance;
use quorate_seams::Seams;
use quorate_store::SharedStore;
use quorate_types::{GroupKind, MemberId, ObjectKey};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The namespace of objects that need one and name none.
const DEFAULT_NAMESPACE: &str = "default";

/// Creates the built-in reconcilers for one member.
pub(crate) type Reconcilers = Arc<dyn Fn() -> Vec<Arc<dyn Reconciler>> + Send + Sync>;

/// The components from which a cluster is assembled.
pub(crate) struct Parts {
    pub(crate) lock: Option<DirLock>,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) seams: Seams,
    pub(crate) registry: Arc<Registry>,
    /// `None` once the cluster is formed.
    pub(crate) range: Option<RangeSource>,
    pub(crate) launcher: Arc<dyn MemberLauncher>,
    pub(crate) reconcilers: Reconcilers,
    pub(crate) own_reconcilers: Vec<Arc<dyn Reconciler>>,
    /// Kinds that they may watch although these do not exist yet.
    pub(crate) expected_kinds: Vec<GroupKind>,
    /// Metrics of the reconcilers beside all members of this process.
    pub(crate) controllers: RuntimeMetrics,
    pub(crate) scheduler: Option<Scheduling>,
    pub(crate) admission: Vec<Arc<dyn Admission>>,
    pub(crate) proxy: Option<ProxyOptions>,
    pub(crate) addons: Vec<Arc<dyn Addon>>,
    pub(crate) nodes: NodeLauncher,
    pub(crate) agents: u8,
    /// With these settings, a shutdown stops the pods.
    pub(crate) stop_pods: Option<node::NodeOptions>,
}

/// A running cluster: the store members, control plane, nodes and service proxy of this process.
///
/// Dropping it stops everything as a crash would; [`Cluster::shutdown`] stops in order. In both cases pods keep
/// running, and are adopted when the cluster starts again from the same directory.
///
/// ```
/// # #[tokio::main] async fn main() -> quorate::Result<()> {
/// let cluster = quorate::Cluster::builder().start().await?;
/// cluster.apply("shop.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}").await?;
/// cluster.shutdown().await?;
/// # Ok(()) }
/// ```
pub struct Cluster {
    pub(crate) parts: Parts,
    range: HeldRange,
    pub(crate) endpoints: Arc<FailoverStore>,
    objects: Objects,
    cache: Arc<Cache>,
    /// One beside each running member. The lock is held while a member starts or stops.
    control_planes: tokio::sync::Mutex<BTreeMap<MemberId, ControlPlane>>,
    pub(crate) handle: Handle,
    pub(crate) nodes: Nodes,
    pub(crate) proxy: Option<Proxy>,
    addons: Vec<RunningAddon>,
    #[cfg(feature = "server")]
    pub(crate) server: Option<quorate_serving::RunningServer>,
    /// They keep the peer certificate up to date, and take backups.
    pub(crate) tasks: quorate_seams::sync::Mutex<Vec<quorate_seams::Task<()>>>,
    drain: tokio::sync::watch::Sender<signals::Drain>,
    pub(crate) hosted: HostedInstance,
    /// Declared last, so that the directory stays locked until everything else has stopped.
    _lock: Option<DirLock>,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("members", &self.parts.launcher.ids())
            .field("agents", &self.parts.agents)
            .finish_non_exhaustive()
    }
}

impl Cluster {
    /// A handle that can be cloned and shared with the rest of the program.
    #[must_use]
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// This process as an instance of [`runtime`](crate::runtime), for tables, placements and reconcilers of rows. It
    /// stops with the cluster. It takes a lease and becomes known to the other instances when it first uses a placement.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// let cluster = quorate::Cluster::builder().start().await?;
    /// let shards = cluster.instance().placement::<u32, ()>("shards", quorate::runtime::Policy::new()).await?;
    /// shards.insert(&1, &()).await?;
    /// # cluster.shutdown().await }
    /// ```
    #[must_use]
    pub fn instance(&self) -> &Instance {
        self.hosted.instance()
    }

    /// The store. Requests go to any member of this process that answers.
    #[must_use]
    pub fn store(&self) -> SharedStore {
        self.endpoints.clone()
    }

    /// Programs that the cluster itself stores. Pods run them as the image `blob://sha256:…`.
    #[cfg(any(feature = "process", feature = "wasm"))]
    #[must_use]
    pub fn blobs(&self) -> crate::BlobStore {
        crate::BlobStore::new(self.store())
    }

    /// Reads and writes objects. Requests go to any store member of this process that answers.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// # let cluster = quorate::Cluster::builder().start().await?;
    /// # cluster.apply("", "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}").await?;
    /// use quorate::{kinds::ConfigMap, resources::Api};
    /// let maps = Api::<ConfigMap>::new(cluster.objects().clone(), Some("default"));
    /// let settings = maps.get("settings").await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn objects(&self) -> &Objects {
        &self.objects
    }

    /// Disk space, history, backups and members of the cluster.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// # let dir = tempfile::tempdir()?;
    /// # let backups = dir.path();
    /// # let cluster = quorate::Cluster::builder().data_dir(backups.join("data")).start().await?;
    /// let maintenance = cluster.maintenance();
    /// for size in maintenance.sizes().await? {
    ///     println!("member {}: {} of {} bytes", size.member, size.bytes, size.quota);
    /// }
    /// maintenance.backup(backups.join("monday")).await?;
    /// # cluster.shutdown().await }
    /// ```
    #[must_use]
    pub fn maintenance(&self) -> Maintenance<'_> {
        self.handle.maintenance()
    }

    /// The cache of all objects, which everything in this process shares.
    #[must_use]
    pub fn cache(&self) -> &Arc<Cache> {
        &self.cache
    }

    /// Why pods share the network of their nodes although network namespaces were requested; `None` if they do not.
    #[must_use]
    #[doc(hidden)]
    pub fn shared_network(&self) -> Option<&str> {
        self.parts.nodes.options.refused_networks()
    }

    /// A snapshot of all objects, from the cache.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// # let cluster = quorate::Cluster::builder().start().await?;
    /// let pods = cluster.snapshot().list::<quorate::kinds::Pod>().count();
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.cache.snapshot()
    }

    /// Waits until the condition returns a value for the objects in the cache; `None` if that takes longer than the
    /// limit.
    ///
    /// ```no_run
    /// # async fn example(cluster: quorate::Cluster) -> quorate::Result<()> {
    /// use quorate::{kinds::Pod, prelude::*};
    /// let web = ObjectKey::namespaced("default", "web");
    /// let pod = cluster.until(Duration::from_secs(30), |all| all.get::<Pod>(&web)).await;
    /// # Ok(()) }
    /// ```
    pub async fn until<T>(
        &self,
        limit: Duration,
        condition: impl FnMut(&Snapshot) -> Option<T>,
    ) -> Option<T> {
        self.cache.until(&self.parts.seams.clock, limit, condition).await
    }

    /// Metrics of the controllers in this process: runs, errors and panics of each.
    #[must_use]
    pub fn controller_metrics(&self) -> RuntimeMetrics {
        self.parts.controllers.clone()
    }

    /// The store's current leader, as far as this process knows.
    #[must_use]
    pub fn leader(&self) -> Option<MemberId> {
        self.handle.leader()
    }

    /// Stops a member as a crash would: without flushing data or telling the other members.
    ///
    /// # Errors
    /// No member with this id runs in this process.
    #[quorate_macros::boxed]
    pub async fn kill_member(&self, id: MemberId) -> Result<(), Error> {
        let mut control_planes = self.control_planes.lock().await;
        self.hosted.members().kill_member(id).await?;
        control_planes.remove(&id);
        Ok(())
    }

    /// Starts a stopped member from its directory and waits until it has caught up.
    ///
    /// # Errors
    /// The member is already running, or cannot run.
    #[quorate_macros::boxed]
    pub async fn restart_member(&self, id: MemberId) -> Result<(), Error> {
        let mut control_planes = self.control_planes.lock().await;
        let member = self.hosted.members().restart_member(id).await?;
        // No shared cache: the process's cache may still be looking for a member that answers.
        let control_plane = self.parts.control_plane(member, self.range.get(), None).await;
        if control_plane.is_err()
            && let Err(error) = self.hosted.members().stop_member(id).await
        {
            tracing::warn!(%id, %error, "member did not shut down cleanly");
        }
        control_planes.insert(id, control_plane?);
        Ok(())
    }

    /// Simulates a power failure of a node: its agent and its workloads vanish without notice.
    ///
    /// # Errors
    /// No such node runs in this process.
    #[quorate_macros::boxed]
    pub async fn kill_node(&self, name: &str) -> Result<(), Error> {
        let mut nodes = self.nodes.lock().await;
        let number = (0..self.parts.agents).find(|number| self.parts.nodes.name(*number) == name);
        let node = number.and_then(|number| nodes.remove(&number));
        let node = node.ok_or_else(|| no_node(name, "is not running in this process"))?;
        #[cfg(feature = "server")]
        if let Some((ports, number)) = self.parts.nodes.kubelet_ports.as_ref().zip(number) {
            ports.close(number).await;
        }
        drop(nodes);
        node.kill();
        node.kill_workloads().await.map(drop).map_err(|error| Error::node(name, &error))
    }

    /// Starts a stopped node again: its agent adopts or cleans up what is left of its pods, and reports their status.
    ///
    /// # Errors
    /// The node is already running, was never part of this process, or cannot run.
    #[quorate_macros::boxed]
    pub async fn restart_node(&self, name: &str) -> Result<(), Error> {
        let mut nodes = self.nodes.lock().await;
        let number = (0..self.parts.agents).find(|number| self.parts.nodes.name(*number) == name);
        let number = number.ok_or_else(|| no_node(name, "is not part of this process"))?;
        if nodes.contains_key(&number) {
            return Err(no_node(name, "is already running"));
        }
        nodes.insert(number, self.start_node(number).await?);
        Ok(())
    }

    pub(crate) async fn start_node(&self, number: u8) -> Result<Arc<quorate_agent::Agent>, Error> {
        let (range, objects) = (self.range.get(), self.objects.clone());
        self.parts.nodes.start(number, range, objects, self.cache.clone()).await
    }

    /// The directory that contains the directory of every node.
    #[must_use]
    #[doc(hidden)]
    pub fn nodes_dir(&self) -> PathBuf {
        self.parts.nodes.dir.clone()
    }

    /// Reads the log of a container, on whichever node it runs.
    ///
    /// ```no_run
    /// # async fn example(cluster: quorate::Cluster) -> quorate::Result<()> {
    /// let pod = quorate::types::ObjectKey::namespaced("default", "web");
    /// print!("{}", cluster.logs(&pod, "main", &Default::default()).await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As for [`Handle::logs`].
    pub async fn logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
    ) -> Result<String, Error> {
        self.handle.logs(pod, container, options).await
    }

    /// The control plane for an [`Agent`](quorate_agent::Agent) that the application itself runs in this process. Its
    /// pods can reach the API like those of the cluster's own nodes.
    #[must_use]
    #[doc(hidden)]
    pub fn agent_control_plane(&self) -> impl quorate_agent::ControlPlane + use<> {
        node::control_plane(self.objects().clone())
    }

    /// Statistics of the service proxy; `None` if this process has none.
    #[must_use]
    #[doc(hidden)]
    pub fn proxy_stats(&self) -> Option<ProxyStats> {
        self.proxy.as_ref().map(Proxy::stats)
    }

    /// Stops the API, the agents, the control planes and the members, in this order. Pods keep running, unless
    /// [`stop_pods_on_shutdown`](crate::ClusterBuilder::stop_pods_on_shutdown) is set, or systemd
    /// is shutting the machine down: then they are stopped first, as with [`StopMode::Reboot`].
    ///
    /// Each of these steps abandons calls of the application's code that have not returned after about ten seconds,
    /// the last one after thirty.
    ///
    /// # Errors
    /// A node or member could not stop in order; the others are stopped nevertheless.
    pub async fn shutdown(self) -> Result<(), Error> {
        self.stop(StopMode::LeaveTasks).await
    }

    /// Boxed, so that it is not compiled again in each program.
    fn stop(mut self, mode: StopMode) -> BoxFuture<'static, Result<(), Error>> {
        let pods = self.parts.stop_pods.take().zip(self.parts.data_dir.clone());
        let pods = pods.map(|(nodes, dir)| nodes.stop_pods(dir, self.parts.seams.clone()));
        // Other servers would otherwise send requests to these pods until the node's lease expires.
        let notifies = pods.is_some() && self.parts.launcher.peer_scheme().is_some();
        let mode = if notifies && mode == StopMode::LeaveTasks { StopMode::NotReady } else { mode };
        Box::pin(async move {
            let stopped = self.stop_in_order(mode).await;
            match pods {
                Some(pods) => stopped.and(pods.await.map(drop)),
                None => stopped,
            }
        })
    }

    async fn stop_in_order(self, mode: StopMode) -> Result<(), Error> {
        let pods = node::stop_with_pods(&self.nodes, mode).await;
        let nodes = std::mem::take(&mut *self.nodes.lock().await);
        let (mut running, mut clients) =
            (Started { nodes, ..Started::default() }, Started::default());
        // Nodes that are clients of the API stop before it.
        if self.parts.launcher.peer_scheme().is_some() {
            clients.nodes = std::mem::take(&mut running.nodes);
        }
        let outcome = pods.and(clients.stop().await);
        drop((self.parts.nodes, self.tasks));
        #[cfg(feature = "server")]
        if let Some(server) = self.server {
            server.stop().await;
        }
        drop((self.addons, self.proxy));
        running.control_planes = self.control_planes.into_inner();
        running.hosted = Some(self.hosted);
        outcome.and(running.stop().await)
    }
}

fn no_node(name: &str, reason: &str) -> Error {
    Error::Node { node: name.to_owned(), reason: reason.to_owned() }
}
