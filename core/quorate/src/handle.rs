//! A handle to a running cluster that can be cloned.

mod manifests;
mod pods;
mod watch;

pub use watch::WatchEvent;

use crate::maintenance::StoreHandle;
use crate::node::WeakNodes;
use crate::{Error, Maintenance};
use futures::stream::{self, BoxStream, StreamExt};
use quorate_embedded::FailoverStore;
use quorate_machine::{Client, StateMachine};
use quorate_reconcile::{Cache, Context, Snapshot};
use quorate_resources::{Api, Kind, Objects};
use quorate_runtime::Instance;
use quorate_seams::Task;
use quorate_store::{SharedStore, Status, Store};
use quorate_types::{MemberId, Term};
use std::sync::Arc;
use std::time::Duration;

/// Access to a cluster for the rest of a program, such as its HTTP handlers. It is cheap to clone, and works alike on
/// every server. It does not keep the cluster running: after its end, requests fail at once. Only a store in
/// memory still answers reads and writes. A [`Cluster`](crate::Cluster) dereferences to its handle.
///
/// ```
/// # #[tokio::main] async fn main() -> quorate::Result<()> {
/// let cluster = quorate::Cluster::builder().start().await?;
/// let handle = cluster.handle();
/// let task = tokio::spawn(async move {
///     handle.api::<quorate::kinds::Namespace>(None).get("default").await
/// });
/// let namespace = task.await??;
/// # cluster.shutdown().await }
/// ```
#[derive(Clone, Debug)]
pub struct Handle(pub(crate) Arc<Shared>);

/// Who leads the store, as far as this process knows: an item of [`Handle::leader_changes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaderChange {
    /// The leader; `None` during an election.
    pub leader: Option<MemberId>,
    /// The Raft term.
    pub term: Term,
    /// Whether the leader is in this process.
    pub is_local: bool,
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) endpoints: Arc<FailoverStore>,
    pub(crate) store: StoreHandle,
    pub(crate) cache: Arc<Cache>,
    pub(crate) objects: Objects,
    pub(crate) nodes: WeakNodes,
    /// Set during the start, if there can be nodes in other processes.
    #[cfg(feature = "server")]
    pub(crate) remote: std::sync::OnceLock<Arc<quorate_worker::kubelet_api::RemoteNodes>>,
}

impl Handle {
    /// The handle of the cluster that runs a reconciler. Unlike those of [`Context::objects`], its writes are not tied to
    /// the leader's term.
    ///
    /// # Errors
    /// The reconciler was not added with [`ClusterBuilder::reconciler`](crate::ClusterBuilder::reconciler).
    pub fn of(cx: &Context) -> Result<&Self, Error> {
        cx.extension().ok_or_else(|| Error::other("this reconciler does not run in a Cluster"))
    }

    /// Reads and writes objects of any kind. Requests go to any store member of this process that answers.
    #[must_use]
    pub fn objects(&self) -> &Objects {
        &self.0.objects
    }

    /// Reads and writes objects of one kind, in a namespace or in all. [`Api::pages`] reads a long list in parts.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// # let cluster = quorate::Cluster::builder().start().await?;
    /// # cluster.load("", "{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}}").await?;
    /// let maps = cluster.api::<quorate::kinds::ConfigMap>(Some("default"));
    /// let settings = maps.get("settings").await?;
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn api<K: Kind>(&self, namespace: Option<&str>) -> Api<K> {
        Api::new(self.objects().clone(), namespace)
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
        self.0.cache.snapshot()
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
        self.0.cache.until(&self.objects().seams().clock, limit, condition).await
    }

    /// The cache of all objects, which everything in this process shares.
    #[must_use]
    pub fn cache(&self) -> &Arc<Cache> {
        &self.0.cache
    }

    /// Programs that the cluster itself stores. Pods run them as the image `blob://sha256:…`.
    #[cfg(any(feature = "process", feature = "wasm"))]
    #[must_use]
    pub fn blobs(&self) -> crate::BlobStore {
        crate::BlobStore::new(self.store())
    }

    /// The store, for keys of the application and for [`coordination`](crate::coordination).
    #[must_use]
    pub fn store(&self) -> SharedStore {
        self.0.endpoints.clone()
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
        &self.0.store.instance
    }

    /// A client of one of the application's state machines.
    ///
    /// # Errors
    /// It was not added with [`ClusterBuilder::machine`](crate::ClusterBuilder::machine).
    pub fn machine<M: StateMachine>(&self) -> Result<Client<M>, Error> {
        Ok(self.instance().machine()?)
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
        Maintenance { handle: &self.0.store }
    }

    /// The store's current leader, as far as this process knows.
    #[must_use]
    pub fn leader(&self) -> Option<MemberId> {
        self.0.endpoints.status().leader
    }

    /// Whether the leader is in this process. That can end at any moment: see [`Self::while_leading`].
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.instance().is_leader()
    }

    /// The present leader, and then each change of leader or term. A slow reader gets only the latest one. The stream
    /// ends with the cluster.
    ///
    /// ```
    /// use futures::StreamExt;
    /// # #[tokio::main] async fn main() -> quorate::Result<()> {
    /// let cluster = quorate::Cluster::builder().start().await?;
    /// let mut changes = cluster.handle().leader_changes();
    /// assert!(changes.next().await.is_some_and(|change| change.is_local));
    /// # cluster.shutdown().await }
    /// ```
    #[must_use]
    pub fn leader_changes(&self) -> BoxStream<'static, LeaderChange> {
        let store = Arc::clone(&self.0.endpoints);
        let changes = stream::unfold(
            (store.status_watch(), store, None),
            |(mut status, store, last)| async move {
                while !store.is_closed() {
                    let Status { leader, term, .. } = store.status();
                    let change = LeaderChange {
                        leader,
                        term,
                        is_local: leader.is_some_and(|id| store.contains(id)),
                    };
                    if last != Some(change) {
                        return Some((change, (status, store, Some(change))));
                    }
                    status.changed().await.ok()?;
                }
                None
            },
        );
        changes.fuse().boxed()
    }

    /// Runs a future while the leader is in this process, again for every term, until the task is dropped. When the
    /// term ends, the future is dropped; fence writes that may be under way with [`Objects::fenced`]. After a panic it is
    /// started again.
    pub fn while_leading<F, Fut>(&self, work: F) -> Task<()>
    where
        F: Fn(Term) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ()> + Send,
    {
        self.instance().while_leading(work)
    }
}
