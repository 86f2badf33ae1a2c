//! Setting up a control plane.

use crate::{ControlPlane, Error, PodBehavior};
use kube::CustomResourceExt;
use quorate_controllers::{ControllerOptions, DefaultTolerationSeconds, NodeLifecycleOptions};
use quorate_kinds::{CustomResourceDefinition, Namespace, Pod};
use quorate_network::{ClusterRange, ServiceAddresses};
use quorate_reconcile::{Cache, Context, Reconciler, Runtime};
use quorate_resources::{Admission, Change, KindInfo, Object, Objects, Registry};
use quorate_scheduler::{Scheduler, SchedulerOptions};
use quorate_seams::{RuntimeClock, Seams, spawn};
use quorate_server::{Api, Webhooks};
use quorate_simulated::SimulatedNodes;
use quorate_store::MemoryStore;
use quorate_types::ObjectKey;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The namespaces that every cluster has; nodes keep their leases in the last one.
const NAMESPACES: [&str; 4] = ["default", "kube-system", "kube-public", "kube-node-lease"];
/// How long a node's lease is valid. Simulated nodes never fall silent, so they renew it rarely;
/// that makes it quick to advance the clock by days.
pub(crate) const LEASE: Duration = Duration::from_secs(3600);
pub(crate) const HEARTBEAT: Duration = Duration::from_secs(900);
/// The range for the addresses of services. Nothing listens there.
const RANGE: ClusterRange = ClusterRange::new(1);

/// Sets up a [`ControlPlane`]. Nothing runs before [`Builder::start`].
pub struct Builder {
    kinds: Vec<KindInfo>,
    definitions: Vec<CustomResourceDefinition>,
    reconcilers: Vec<Arc<dyn Reconciler>>,
    admission: Vec<Arc<dyn Admission>>,
    controllers: bool,
    nodes: u32,
    simulated: SimulatedNodes,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            kinds: Vec::new(),
            definitions: Vec::new(),
            reconcilers: Vec::new(),
            admission: Vec::new(),
            controllers: true,
            nodes: 1,
            simulated: SimulatedNodes::new(1)
                .name_prefix("node-")
                .every_node()
                .heartbeat(HEARTBEAT, LEASE),
        }
    }
}

impl Builder {
    /// Adds a kind from kube-rs' `#[derive(CustomResource)]`, with the schema, defaults, subresources and columns of its
    /// definition.
    #[must_use]
    pub fn custom_resource<K: CustomResourceExt>(mut self) -> Self {
        self.definitions.push(K::crd());
        self
    }

    /// Adds a kind whose type implements [`quorate_resources::Kind`].
    #[must_use]
    pub fn kind(mut self, kind: KindInfo) -> Self {
        self.kinds.push(kind);
        self
    }

    /// Adds a reconciler, which runs beside the built-in ones.
    #[must_use]
    pub fn reconciler(mut self, reconciler: impl Reconciler) -> Self {
        self.reconcilers.push(Arc::new(reconciler));
        self
    }

    /// Adds an admission plugin.
    #[must_use]
    pub fn admission(mut self, plugin: impl Admission) -> Self {
        self.admission.push(Arc::new(quorate_resources::Guarded(Arc::new(plugin))));
        self
    }

    /// Sets the number of nodes; one by default. Pods do not run on them, they only report that they do.
    #[must_use]
    pub fn nodes(self, nodes: u8) -> Self {
        self.simulated_nodes(nodes.into())
    }

    /// Like [`Builder::nodes`], but for thousands of nodes.
    #[must_use]
    pub fn simulated_nodes(mut self, nodes: u32) -> Self {
        self.nodes = nodes;
        self
    }

    /// Sets what becomes of each pod that is bound to a node; [`PodBehavior::usual`] by default.
    #[must_use]
    pub fn pods(mut self, behavior: impl Fn(&Pod) -> PodBehavior + Send + Sync + 'static) -> Self {
        self.simulated = self.simulated.pods(behavior);
        self
    }

    /// Starts only the API: no built-in controllers, no scheduler and no nodes. Then only the test
    /// and the code under test change objects.
    #[must_use]
    pub fn bare(mut self) -> Self {
        self.controllers = false;
        self.nodes = 0;
        self
    }

    /// Starts the control plane on the current runtime.
    ///
    /// # Errors
    /// Two kinds have the same name, or a definition is invalid.
    #[quorate_macros::boxed]
    pub async fn start(self) -> Result<ControlPlane, Error> {
        let seams = Seams { clock: RuntimeClock::shared(), ..Seams::system() };
        let store = MemoryStore::new(seams.clock.clone());
        let objects = self.plugins(Objects::new(store, Arc::new(self.registry()?), seams));
        objects.commit(self.first_objects()?).await?;
        let cache = Cache::start(objects.clone()).await?;
        let cx = Context::new("quorate-testing", cache.snapshot(), objects.clone());
        let registered = self.simulated.clone().count(self.nodes).register(&cx).await?;
        cache.wait_for(registered).await;
        let controllers = Runtime::builder(objects.clone(), cache.clone())
            .reconcilers(self.reconcilers())
            .run_always()
            .start();
        let scheduler = self.controllers.then(|| {
            let options = SchedulerOptions::default();
            spawn(Scheduler::new(objects.clone(), cache.clone(), options).run())
        });
        let api = Api::new(objects.clone());
        Ok(ControlPlane { api, objects, cache, running: Box::new((controllers, scheduler)) })
    }

    fn registry(&self) -> Result<Registry, Error> {
        let mut registry = quorate_kinds::registry();
        for kind in &self.kinds {
            registry.register(kind.clone())?;
        }
        for definition in &self.definitions {
            registry.register(quorate_kinds::defined(definition)?)?;
        }
        Ok(registry)
    }

    fn plugins(&self, objects: Objects) -> Objects {
        let addresses: Arc<dyn Admission> = Arc::new(ServiceAddresses::new(RANGE));
        let own = self.admission.iter().cloned();
        let webhooks: Arc<dyn Admission> = Arc::new(Webhooks::default());
        let tolerations = Arc::new(DefaultTolerationSeconds::new(self.controller_options().node));
        let all =
            [addresses, tolerations].into_iter().chain(quorate_controllers::admission()).chain(own);
        let all = all.chain([webhooks]);
        all.fold(objects, Objects::with_built_in_admission)
    }

    /// The namespaces, and the definitions, which the test of an operator expects to find in the cluster.
    fn first_objects(&self) -> Result<Vec<Change>, Error> {
        let spaces = NAMESPACES.map(|name| Object::new::<Namespace>(ObjectKey::cluster(name)));
        let definitions = self.definitions.iter().map(Object::from_kind);
        let definitions = definitions.collect::<Result<Vec<_>, _>>()?;
        Ok(spaces.into_iter().chain(definitions).map(Change::Create).collect())
    }

    fn reconcilers(&self) -> Vec<Arc<dyn Reconciler>> {
        let mut all = self.reconcilers.clone();
        if self.controllers {
            all.extend(quorate_controllers::all(self.controller_options()));
        }
        if self.nodes > 0 {
            all.extend(self.simulated.reconcilers());
        }
        all
    }

    /// If there are no simulated nodes, those that a test creates have the same grace period as in Kubernetes.
    fn controller_options(&self) -> ControllerOptions {
        let mut node = NodeLifecycleOptions::default();
        if self.nodes > 0 {
            node.grace = LEASE;
        }
        ControllerOptions::default().node(node)
    }
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("controllers", &self.controllers)
            .field("nodes", &self.nodes)
            .finish_non_exhaustive()
    }
}
