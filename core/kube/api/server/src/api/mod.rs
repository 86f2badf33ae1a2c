//! The API as a function from requests to responses. `stages` shows the way of a request, and `dispatch` selects its
//! handler.

mod dispatch;
mod incarnation;
mod span;
mod stages;

use crate::access::{Access, Identity, IdentityCache, Notifier, User};
use crate::audit::Audit;
use crate::handlers::streams::Streams;
use crate::metrics::{Metrics, MoreMetrics};
use crate::outbound::PodReach;
use crate::protocol::flow_control::FlowControl;
use crate::protocol::response::Failure;
use crate::served::Served;
use crate::{Aggregator, NodeTunnels, Paths, PodLogs, PodStreams};
use quorate_reconcile::Cache;
use quorate_resources::Objects;
use quorate_seams::SharedClock;
use quorate_seams::sync::RwLock;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

/// The Kubernetes API for some objects. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Api {
    inner: Arc<Inner>,
    /// The user of every request, whatever its credentials.
    user: Option<Arc<Identity>>,
    /// The client's address, if this instance serves a single connection.
    from: Option<IpAddr>,
    /// Who has sent the latest request of that connection.
    identity: Option<Arc<IdentityCache>>,
}

#[derive(Debug)]
struct Inner {
    objects: Objects,
    served: RwLock<Served>,
    providers: Providers,
    access: Arc<Access>,
    notifier: Arc<Notifier>,
    metrics: Arc<Metrics>,
    flow_control: FlowControl,
}

/// Optional parts of the application: access to the logs and containers of pods, further metrics, an audit log and
/// additional paths.
#[derive(Clone, Debug, Default)]
struct Providers {
    logs: Option<Arc<dyn PodLogs>>,
    streams: Streams,
    tunnels: Option<Arc<dyn NodeTunnels>>,
    reach: PodReach,
    metrics: MoreMetrics,
    audit: Option<Arc<Audit>>,
    paths: Vec<Arc<dyn Paths>>,
    aggregator: Aggregator,
    incarnation: Option<quorate_types::Revision>,
}

impl Api {
    /// The API for all kinds in the objects' registry and, if it has CustomResourceDefinitions, for the kinds
    /// that they define. Every request is allowed, unless [`Api::with_access`] restricts that.
    #[must_use]
    pub fn new(objects: Objects) -> Self {
        let inner = Inner {
            served: RwLock::new(Served::new(&objects, None)),
            providers: Providers::default(),
            access: Arc::new(Access::open()),
            notifier: Arc::new(Notifier::new(objects.clone())),
            metrics: Arc::default(),
            flow_control: FlowControl::new(Arc::clone(&objects.seams().clock)),
            objects,
        };
        Self { inner: Arc::new(inner), user: None, from: None, identity: None }
    }

    /// The same API with other parts. All instances that are derived from each other share their limits.
    fn with(self, providers: Providers, access: Arc<Access>) -> Self {
        let inner = Inner {
            objects: self.inner.objects.clone(),
            served: RwLock::new(self.served()),
            providers,
            access,
            notifier: Arc::clone(&self.inner.notifier),
            metrics: Arc::default(),
            flow_control: self.inner.flow_control.clone(),
        };
        Self { inner: Arc::new(inner), user: self.user, from: None, identity: None }
    }

    /// The same API with authentication and authorization.
    #[must_use]
    pub fn with_access(self, access: Access) -> Self {
        let providers = self.inner.providers.clone();
        self.with(providers, Arc::new(access))
    }

    /// The same API, with every request made by this user, whatever its credentials: for clients in the same
    /// process, which need none. Authorization applies as usual.
    #[must_use]
    pub fn on_behalf(&self, user: User) -> Self {
        let identity = Identity { user: Arc::new(user), ..Identity::default() };
        Self { user: Some(Arc::new(identity)), ..self.clone() }
    }

    pub(crate) fn objects(&self) -> &Objects {
        &self.inner.objects
    }

    pub(crate) fn clock(&self) -> SharedClock {
        Arc::clone(&self.inner.objects.seams().clock)
    }

    pub(crate) fn flow_control(&self) -> &FlowControl {
        &self.inner.flow_control
    }

    /// Answers lists from a cache and its indexes, instead of reading every object of the kind from the
    /// store. The cache must have been started on the same objects. The answers are the same.
    #[must_use]
    pub fn with_cache(self, cache: Arc<Cache>) -> Self {
        let providers = self.inner.providers.clone();
        let api = self.with_providers(providers);
        *api.inner.served.write() = Served::new(api.objects(), Some(cache));
        api
    }

    /// Also serves the logs of pods.
    #[must_use]
    pub fn with_logs(self, logs: Arc<dyn PodLogs>) -> Self {
        let providers = Providers { logs: Some(logs), ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// Also serves `exec`, `attach` and `port-forward`.
    #[must_use]
    pub fn with_streams(self, streams: Arc<dyn PodStreams>) -> Self {
        let reach = PodReach::default();
        reach.set(streams);
        let providers = Providers { reach, ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// Also accepts the tunnels of nodes.
    #[must_use]
    pub fn with_tunnels(self, tunnels: Arc<dyn NodeTunnels>) -> Self {
        let providers = Providers { tunnels: Some(tunnels), ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// Also serves these metrics at `/metrics`. The value is formatted for each request and must be in Prometheus'
    /// text format.
    #[must_use]
    pub fn with_metrics(self, more: Arc<dyn fmt::Display + Send + Sync>) -> Self {
        let providers =
            Providers { metrics: MoreMetrics(Some(more)), ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// Also writes an audit log.
    #[must_use]
    pub fn with_audit(self, audit: Arc<Audit>) -> Self {
        let providers = Providers { audit: Some(audit), ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// Also serves additional paths of the application.
    #[must_use]
    pub fn with_paths(self, paths: Arc<dyn Paths>) -> Self {
        let mut providers = self.inner.providers.clone();
        providers.paths.push(paths);
        self.with_providers(providers)
    }

    /// Uses this aggregator, of which other parts of the application may have clones, in place of its own.
    #[must_use]
    pub fn with_aggregator(self, aggregator: Aggregator) -> Self {
        let providers = Providers { aggregator, ..self.inner.providers.clone() };
        self.with_providers(providers)
    }

    /// What passes requests on to the servers of APIServices.
    #[must_use]
    pub fn aggregator(&self) -> &Aggregator {
        &self.inner.providers.aggregator
    }

    /// Follows the APIServices and checks their servers, for as long as it is polled. Without this, APIServices are only
    /// stored. One call serves all instances that are derived from each other.
    #[quorate_macros::boxed]
    pub async fn run_aggregator(&self) {
        self.aggregator().run(self.objects(), &self.inner.providers.reach).await;
    }

    /// The same API for the requests of one connection.
    pub(crate) fn called_from(&self, address: Option<IpAddr>) -> Self {
        Self { from: address, identity: Some(Arc::default()), ..self.clone() }
    }

    fn with_providers(self, providers: Providers) -> Self {
        let access = Arc::clone(&self.inner.access);
        self.with(providers, access)
    }

    fn served(&self) -> Served {
        self.inner.served.read().clone()
    }

    /// The kinds that are served now, updated if CustomResourceDefinitions have changed since the last request.
    async fn current(&self) -> Result<Served, Failure> {
        let served = self.served();
        let Some(renewed) = served.renewed().await? else { return Ok(served) };
        self.inner.served.write().clone_from(&renewed);
        Ok(renewed)
    }
}
