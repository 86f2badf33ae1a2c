//! Requests to the servers over the simulated network, in place of the HTTP API.
//!
//! Model: request and response may be lost. A request that has arrived is carried out even if its client has given up,
//! on a paused server much later. A client stays with one server until a request fails.

use crate::cluster::Cluster;
use crate::history::node_of;
use crate::plan::Choices;
use crate::server::Request;
use async_trait::async_trait;
use futures::future::pending;
use quorate_agent::ControlPlane;
use quorate_resources::{DeleteOptions, Error, Object, ObjectList, Objects};
use quorate_seams::{Host, Seams, timeout};
use quorate_sim::Members;
use quorate_store::Error as StoreError;
use quorate_types::{GroupKind, ObjectKey, Selector};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;

/// The time limit of a request.
const LIMIT: Duration = Duration::from_secs(5);

/// One connection of a host to the servers.
#[derive(Debug)]
pub(crate) struct Client {
    cluster: Arc<Cluster>,
    host: Host,
    seams: Seams,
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
            self.current.store((self.server + 1) % Members::HOSTS.len(), Ordering::Relaxed);
        }
    }
}

impl Client {
    pub(crate) fn new(cluster: &Arc<Cluster>, host: Host, seams: Seams) -> Self {
        let server = AtomicUsize::new(cluster.random.pick(&[0, 1, 2]));
        Self { cluster: Arc::clone(cluster), host, seams, server }
    }

    /// Runs a request on the current server.
    pub(crate) async fn call<T, F>(
        &self,
        request: impl FnOnce(Objects) -> F + Send + 'static,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let server = self.server.load(Ordering::Relaxed);
        let mut attempt = Attempt { current: &self.server, server, is_answered: false };
        let (sender, response) = oneshot::channel();
        let mut observed = self.cluster.observed.subscribe();
        let request: Request = Box::new(move |objects: Objects| {
            Box::pin(async move {
                let store = Arc::clone(objects.store());
                let result = request(objects).await;
                // No client learns of a change before the checks have.
                let applied = store.status().revision;
                if observed.wait_for(|revision| *revision >= applied).await.is_ok() {
                    // The client may have given up.
                    let _ = sender.send(result);
                }
            })
        });
        let exchange = self.exchange(Members::HOSTS[server], request, response);
        let result = timeout(&*self.seams.clock, LIMIT, exchange).await;
        let result = result.unwrap_or(Err(Error::Store(StoreError::Timeout)));
        attempt.is_answered = !matches!(&result, Err(Error::Store(error)) if error.is_transient());
        result
    }

    async fn exchange<T>(
        &self,
        server: Host,
        request: Request,
        response: oneshot::Receiver<Result<T, Error>>,
    ) -> Result<T, Error> {
        self.carry(self.host, server).await;
        let sender = self.cluster.state().servers.get(&server).cloned();
        if sender.is_none_or(|sender| sender.send(request).is_err()) {
            return Err(StoreError::unavailable("connection refused").into());
        }
        // If the server has crashed, the outcome is unknown.
        let result = response.await.unwrap_or(Err(Error::Store(StoreError::Timeout)));
        self.carry(server, self.host).await;
        result
    }

    /// Waits until a message has arrived; forever if it is lost.
    async fn carry(&self, from: Host, to: Host) {
        if !self.cluster.members.carry(from, to).await {
            pending::<()>().await;
        }
    }

    pub(crate) async fn list(&self, kind: &GroupKind) -> Result<ObjectList, Error> {
        let kind = kind.clone();
        self.call(
            move |objects| async move { objects.list(&kind, None, &Selector::everything()).await },
        )
        .await
    }
}

#[async_trait]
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
