//! Requests to the servers over the simulated network, in place of the HTTP API.
//!
//! Model: request and response may be lost. A request that has arrived is carried out even if its client has given up,
//! on a paused server much later. A client stays with one server until a request fails.

use crate::cluster::Cluster;
use crate::history::node_of;
use crate::plan::Choices;
use crate::server::{Api, Request, SERVERS};
use quorate_agent::ControlPlane;
use quorate_macros::async_impl;
use quorate_resources::incarnation::{Fence, serves};
use quorate_resources::{DeleteOptions, Error, Object, ObjectList, Objects};
use quorate_seams::{Host, Seams, timeout};
use quorate_sim_hosts::Flow;
use quorate_store::Error as StoreError;
use quorate_types::{GroupKind, ObjectKey, Selector};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;

/// The time limit of a request.
pub(crate) const LIMIT: Duration = Duration::from_secs(5);
/// Requests and responses are not encoded. Each counts as large as a pod.
const MESSAGE_BYTES: usize = 2000;

/// Runs `serve` on a server, and returns its result.
pub(crate) async fn request<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    cluster: &Cluster,
    link: (Host, Host),
    serve: impl FnOnce(Arc<Api>) -> F + Send + 'static,
) -> Result<T, StoreError> {
    request_within(LIMIT, cluster, link, serve).await
}

/// The same with another time limit.
pub(crate) async fn request_within<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    limit: Duration,
    cluster: &Cluster,
    (from, server): (Host, Host),
    serve: impl FnOnce(Arc<Api>) -> F + Send + 'static,
) -> Result<T, StoreError> {
    let (sender, response) = oneshot::channel();
    let request: Request = Box::new(move |api| {
        Box::pin(async move {
            // The client may have given up.
            let _ = sender.send(serve(api).await);
        })
    });
    let exchange = async {
        let flow = Flow::new(from, server, None);
        cluster.deliver(flow, MESSAGE_BYTES).await;
        let serving = cluster.state().server(server).serving.clone();
        if serving.is_none_or(|(_, requests)| requests.send(request).is_err()) {
            return Err(StoreError::unavailable("connection refused"));
        }
        // If the server has crashed, the outcome is unknown.
        let result = response.await.or(Err(StoreError::Timeout));
        cluster.deliver(flow.back(), MESSAGE_BYTES).await;
        result
    };
    timeout(&*cluster.control.clock(from), limit, exchange)
        .await
        .unwrap_or(Err(StoreError::Timeout))
}

/// One connection of a host to the servers.
#[derive(Debug)]
pub(crate) struct Client {
    cluster: Arc<Cluster>,
    host: Host,
    seams: Seams,
    /// Shared by all connections of a process.
    fence: Arc<Fence>,
    /// The index of the current server.
    server: AtomicUsize,
}

/// Makes the next server the current one when it is dropped, so also if the caller gives up.
struct Attempt<'a> {
    current: &'a AtomicUsize,
    server: usize,
    is_answered: bool,
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if !self.is_answered && self.current.load(Ordering::Relaxed) == self.server {
            self.current.store((self.server + 1) % SERVERS.len(), Ordering::Relaxed);
        }
    }
}

impl Client {
    pub(crate) fn new(cluster: &Arc<Cluster>, host: Host, seams: Seams, fence: Arc<Fence>) -> Self {
        let server = AtomicUsize::new(cluster.random.pick(&[0, 1, 2]));
        Self { cluster: Arc::clone(cluster), host, seams, fence, server }
    }

    /// Runs a request on the current server.
    pub(crate) async fn call<T, F>(
        &self,
        work: impl FnOnce(Objects) -> F + Send + 'static,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let server = self.server.load(Ordering::Relaxed);
        let mut attempt = Attempt { current: &self.server, server, is_answered: false };
        let (mut observed, seen) = (self.cluster.observed.subscribe(), self.fence.latest());
        let outdated = || StoreError::unavailable("the server is outdated");
        let serve = move |api: Arc<Api>| async move {
            let own = api.server.restored_at().unwrap_or_default();
            if !serves(own, seen) {
                return Err(outdated());
            }
            let result = work(api.objects.clone()).await;
            // No client learns of a change before the checks have. The sender lives as long as the run.
            let applied = api.objects.store().status().revision;
            let _ = observed.wait_for(|revision| *revision >= applied).await;
            Ok((own, api.incarnation, result))
        };
        let (named, incarnation, result) =
            request(&self.cluster, (self.host, SERVERS[server]), serve).await??;
        if !self.fence.accept(named) {
            return Err(outdated().into());
        }
        if result.is_ok() {
            self.cluster.state().check_acknowledgement(self.host, incarnation);
        }
        attempt.is_answered = !matches!(&result, Err(Error::Store(error)) if error.is_transient());
        result
    }

    /// Waits for as long as the watches of this host get no data.
    pub(crate) async fn wait_while_stalled(&self) {
        self.cluster.wait_for(|state| !state.machines[&self.host].has_stalled_watches).await;
    }

    pub(crate) async fn list(&self, kind: &GroupKind) -> Result<ObjectList, Error> {
        let kind = kind.clone();
        self.call(
            move |objects| async move { objects.list(&kind, None, &Selector::everything()).await },
        )
        .await
    }
}

#[async_impl]
impl ControlPlane for Client {
    fn seams(&self) -> &Seams {
        &self.seams
    }

    async fn get(&self, kind: &GroupKind, key: &ObjectKey) -> Result<Object, Error> {
        let (kind, key) = (kind.clone(), key.clone());
        self.call(move |objects| async move { objects.get(&kind, &key).await }).await
    }

    async fn pods(&self, node: &str) -> Result<Vec<Object>, Error> {
        let mut pods = self.list(&GroupKind::new("", "Pod")).await?.items;
        pods.retain(|pod| node_of(pod) == Some(node));
        Ok(pods)
    }

    async fn create(&self, object: Object) -> Result<Object, Error> {
        self.call(move |objects| async move { objects.create(object).await }).await
    }

    async fn update(&self, object: Object) -> Result<Object, Error> {
        self.call(move |objects| async move { objects.update(object).await }).await
    }

    async fn update_status(&self, object: Object) -> Result<Object, Error> {
        self.call(move |objects| async move { objects.update_status(object).await }).await
    }

    async fn delete(
        &self,
        kind: &GroupKind,
        key: &ObjectKey,
        options: DeleteOptions,
    ) -> Result<(), Error> {
        let (kind, key) = (kind.clone(), key.clone());
        self.call(
            move |objects| async move { objects.delete(&kind, &key, options).await.map(drop) },
        )
        .await
    }
}
