//! A handle to a running cluster that can be cloned.

use crate::maintenance::StoreHandle;
use crate::node::WeakNodes;
use crate::{Error, Maintenance};
use futures::stream::{self, BoxStream, StreamExt};
use quorate_agent::{Agent, LogOptions};
use quorate_embedded::FailoverStore;
use quorate_executor::{ExecSession, ExecSpec};
use quorate_machine::{Client, StateMachine};
use quorate_reconcile::{Cache, Context, Snapshot};
use quorate_resources::{Api, Kind, Objects};
use quorate_runtime::Instance;
use quorate_seams::Task;
use quorate_store::{SharedStore, Status, Store};
use quorate_types::{MemberId, ObjectKey, Term};
use std::sync::Arc;

/// Access to a cluster for the rest of a program, such as its HTTP handlers. It is cheap to clone, and works alike on
/// every server. It does not keep the cluster running: after its end, requests fail at once. Only a store in
/// memory still answers reads and writes.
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
    pub(crate) remote: std::sync::OnceLock<Arc<quorate_kubelet_api::RemoteNodes>>,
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

    /// Reads and writes objects of any kind.
    #[must_use]
    pub fn objects(&self) -> &Objects {
        &self.0.objects
    }

    /// Reads and writes objects of one kind, in a namespace or in all.
    #[must_use]
    pub fn api<K: Kind>(&self, namespace: Option<&str>) -> Api<K> {
        Api::new(self.objects().clone(), namespace)
    }

    /// A snapshot of all objects, from the cache.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.0.cache.snapshot()
    }

    /// The store, for keys of the application and for [`coordination`](crate::coordination).
    #[must_use]
    pub fn store(&self) -> SharedStore {
        self.0.endpoints.clone()
    }

    /// This process as an instance of [`runtime`](crate::runtime): see [`Cluster::instance`](crate::Cluster::instance).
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

    /// Members, disk space, history and backups.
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

    /// Reads the log of a container, on whichever node it runs.
    ///
    /// # Errors
    /// No node runs the pod, that node does not answer, or there is no such log.
    #[quorate_macros::boxed]
    pub async fn logs(
        &self,
        pod: &ObjectKey,
        container: &str,
        options: &LogOptions,
    ) -> Result<String, Error> {
        let agent = self.agent_of(pod).await;
        #[cfg(feature = "server")]
        if let (Err(_), Some(remote)) = (&agent, self.0.remote.get()) {
            let output = remote.client_of(pod).await?.log_bytes(pod, container, options).await?;
            return Ok(String::from_utf8_lossy(&output).into_owned());
        }
        let absent = format!("pod {pod} runs on no node of this process");
        let agent = agent.map_err(|_| Error::Node { node: "(none)".to_owned(), reason: absent })?;
        let output = agent.logs(pod, Some(container), options.clone()).await;
        output.map_err(|error| Error::node(agent.node_name(), &error))
    }

    /// Runs an additional command in a container, on whichever node it runs.
    ///
    /// # Errors
    /// As for [`Self::logs`], the container is not running, or its executor does not support this.
    #[quorate_macros::boxed]
    pub async fn exec(
        &self,
        pod: &ObjectKey,
        container: &str,
        exec: &ExecSpec,
    ) -> Result<ExecSession, Error> {
        let agent = self.agent_of(pod).await;
        #[cfg(feature = "server")]
        if let (Err(_), Some(remote)) = (&agent, self.0.remote.get()) {
            return Ok(remote.client_of(pod).await?.exec(pod, container, exec).await?);
        }
        Ok(agent?.exec(pod, container, exec).await?)
    }

    /// Attaches to the main process of a container: to its output and, with `stdin`, its input.
    ///
    /// # Errors
    /// As for [`Self::exec`].
    #[quorate_macros::boxed]
    pub async fn attach(
        &self,
        pod: &ObjectKey,
        container: &str,
        stdin: bool,
    ) -> Result<ExecSession, Error> {
        let agent = self.agent_of(pod).await;
        #[cfg(feature = "server")]
        if let (Err(_), Some(remote)) = (&agent, self.0.remote.get()) {
            return Ok(remote.client_of(pod).await?.attach(pod, container, stdin).await?);
        }
        Ok(agent?.attach(pod, container, stdin).await?)
    }

    /// The agent in this process that has a pod, or to whose node it is bound.
    pub(crate) async fn agent_of(&self, pod: &ObjectKey) -> Result<Arc<Agent>, Error> {
        let bound = self.snapshot().get::<quorate_kinds::Pod>(pod);
        let bound = bound.and_then(|pod| pod.value.spec.as_ref()?.node_name.clone());
        let nodes = self.0.nodes.upgrade().unwrap_or_default();
        let nodes = nodes.lock().await;
        let found = nodes.values().find(|agent| agent.has_pod(pod));
        let found =
            found.or_else(|| nodes.values().find(|it| bound.as_deref() == Some(it.node_name())));
        found.cloned().ok_or_else(|| quorate_agent::Error::NoPod(pod.clone()).into())
    }
}
