//! A running cluster.

mod explain;
mod form;
mod ready;
mod signals;

use crate::addon::{Addon, RunningAddon};
use crate::node::{self, NodeLauncher, Nodes};
use crate::range::RangeSource;
use crate::{Error, Handle};
use form::Started;
use futures::future::BoxFuture;
use quorate_agent::StopMode;
use quorate_control_plane::{ControlPlane, Scheduling};
use quorate_embedded::{DirLock, FailoverStore, MemberLauncher};
use quorate_network::{HeldRange, Proxy, ProxyOptions, ProxyStats};
use quorate_reconcile::{Cache, Reconciler, RuntimeMetrics};
use quorate_resources::{Admission, Objects, Registry};
use quorate_runtime::assembly::HostedInstance;
use quorate_seams::Seams;
use quorate_types::{GroupKind, MemberId};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The namespace of objects that need one and name none.
pub(crate) const DEFAULT_NAMESPACE: &str = "default";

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
/// It starts and stops these parts. To use the cluster, call the methods of its [`Handle`], to which it dereferences.
///
/// Dropping it stops everything as a crash would; [`Cluster::shutdown`] stops in order. In both cases pods keep
/// running, and are adopted when the cluster starts again from the same directory.
///
/// ```
/// # #[tokio::main] async fn main() -> quorate::Result<()> {
/// let cluster = quorate::Cluster::builder().start().await?;
/// cluster.load("shop.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: shop}}").await?;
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
    pub(crate) server: Option<quorate_control_plane::serving::RunningServer>,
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

impl Deref for Cluster {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}

impl Cluster {
    /// A handle that can be cloned and shared with the rest of the program.
    #[must_use]
    pub fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Why pods share the network of their nodes although network namespaces were requested; `None` if they do not.
    #[must_use]
    #[doc(hidden)]
    pub fn shared_network(&self) -> Option<&str> {
        self.parts.nodes.options.refused_networks()
    }

    /// Metrics of the controllers in this process: runs, errors and panics of each.
    #[must_use]
    pub fn controller_metrics(&self) -> RuntimeMetrics {
        self.parts.controllers.clone()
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
        let node =
            node.ok_or_else(|| Error::node_message(name, "is not running in this process"))?;
        #[cfg(feature = "server")]
        if let Some((ports, number)) = self.parts.nodes.kubelet_ports.as_ref().zip(number) {
            ports.close(number).await;
        }
        drop(nodes);
        node.kill();
        node.kill_workloads().await.map(drop).map_err(|error| Error::node(name, error))
    }

    /// Starts a stopped node again: its agent adopts or cleans up what is left of its pods, and reports their status.
    ///
    /// # Errors
    /// The node is already running, was never part of this process, or cannot run.
    #[quorate_macros::boxed]
    pub async fn restart_node(&self, name: &str) -> Result<(), Error> {
        let mut nodes = self.nodes.lock().await;
        let number = (0..self.parts.agents).find(|number| self.parts.nodes.name(*number) == name);
        let number =
            number.ok_or_else(|| Error::node_message(name, "is not part of this process"))?;
        if nodes.contains_key(&number) {
            return Err(Error::node_message(name, "is already running"));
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
        let pods =
            pods.map(|(nodes, dir)| nodes.stop_pods(dir, self.parts.seams.clone(), Duration::MAX));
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
