//! The built-in controllers: each reconciles one kind of object towards its desired state.
//!
//! They are reconcilers in a `quorate_reconcile::Runtime`, and run on the Raft leader.
//!
//! Each controller has a folder: `mod.rs` states its guarantees and connects it to the runtime, the
//! other files are pure. A part uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `objects`, `admission`, `workload` | hold what controllers, admission plugins and workloads share |
//! | `garbage`, `podgc`, `namespace`, `definition`, `event` | delete what is no longer needed |
//! | `node`, `restore` | handle lost nodes, and the nodes of a restored cluster |
//! | `idling`, `autoscaler`, `budget` | scale workloads, and limit their disruptions |
//! | `replicaset`, `replicationcontroller`, `deployment`, `daemonset`, `statefulset`, `job`, `cronjob` | run pods |
//! | `endpointslice`, `ingress` | lead connections to pods |
//! | `volume` | provisions, binds, attaches and protects volumes |
//! | `limits`, `quota`, `priority`, `runtimeclass`, `serviceaccount` | complete and limit new objects |
//! | `clusterrole`, `admissionpolicy` | aggregate roles, and check the types of policies |
//! | `testing` | runs controllers in memory, for tests |
//!
//! Invariants: a controller keeps only state that it can
//! afford to lose; each reconcile makes its writes in as few transactions as possible, and a
//! rejected write does not block the others; deadlines run on the monotonic clock, except those
//! that an object counts from a timestamp of its own (jobs) or that depend on the time of day (cron
//! jobs).
//!
//! ```
//! use quorate_controllers::{ControllerOptions, all};
//! let names: Vec<_> = all(ControllerOptions::default()).iter().map(|one| one.name()).collect();
//! assert!(names.contains(&"deployment") && names.contains(&"garbage"));
//! ```
//!
//! # Features
//!
//! - `policies`: Checking the types in ValidatingAdmissionPolicies; it needs CEL and the schemas of all kinds.

mod admission;
mod admissionpolicy;
mod autoscaler;
mod budget;
mod clusterrole;
mod cronjob;
mod daemonset;
mod definition;
mod deployment;
mod endpointslice;
mod event;
mod garbage;
mod idling;
mod ingress;
mod job;
mod limits;
mod namespace;
mod node;
mod objects;
mod podgc;
mod priority;
mod quota;
mod replicaset;
mod replicationcontroller;
mod restore;
mod runtimeclass;
mod serviceaccount;
mod statefulset;
mod volume;
mod workload;

pub use autoscaler::{AgentMetrics, Metrics, MetricsError, PodSample};
pub use ingress::DefaultIngressClass;
pub use limits::Limits;
pub use node::{DefaultTolerationSeconds, NodeLifecycleOptions};
pub use priority::Priorities;
pub use quota::Quotas;
pub use restore::mark_restored;
pub use runtimeclass::{expect_node, expect_oci_node};
pub use volume::{DefaultStorageClass, PersistentVolumeClaimResize, StorageObjectInUseProtection};

use quorate_reconcile::Reconciler;
use quorate_resources::Admission;
use std::sync::Arc;

/// Options of the controllers.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ControllerOptions {
    /// When a node counts as lost, and when its pods are evicted.
    pub node: NodeLifecycleOptions,
    /// The source of metrics for autoscalers; by default the measurements of the node agents.
    pub metrics: Arc<dyn Metrics>,
}

impl Default for ControllerOptions {
    fn default() -> Self {
        Self { node: NodeLifecycleOptions::default(), metrics: Arc::new(AgentMetrics) }
    }
}

impl ControllerOptions {
    /// Sets the options of the node life cycle.
    #[must_use]
    pub fn node(mut self, node: NodeLifecycleOptions) -> Self {
        self.node = node;
        self
    }

    /// Sets the source of metrics for autoscalers.
    #[must_use]
    pub fn metrics(mut self, metrics: Arc<dyn Metrics>) -> Self {
        self.metrics = metrics;
        self
    }
}

/// All built-in controllers.
#[must_use]
pub fn all(options: ControllerOptions) -> Vec<Arc<dyn Reconciler>> {
    vec![
        Arc::new(deployment::Deployments::default()),
        Arc::new(replicaset::ReplicaSets::default()),
        Arc::new(replicationcontroller::ReplicationControllers::default()),
        Arc::new(endpointslice::EndpointSlices::default()),
        Arc::new(node::Nodes::new(options.node)),
        Arc::new(node::TaintEvictions::new(options.node)),
        Arc::new(node::StaleDisruptions::default()),
        Arc::new(garbage::GarbageCollector),
        Arc::new(podgc::PodGarbageCollector::new(podgc::THRESHOLD)),
        Arc::new(namespace::Namespaces),
        Arc::new(definition::Definitions),
        Arc::new(serviceaccount::ServiceAccounts),
        Arc::new(clusterrole::ClusterRoles),
        Arc::new(admissionpolicy::PolicyStatus),
        Arc::new(job::Jobs::default()),
        Arc::new(cronjob::CronJobs),
        Arc::new(daemonset::DaemonSets::default()),
        Arc::new(statefulset::StatefulSets::default()),
        Arc::new(restore::HeldPods),
        Arc::new(budget::Budgets::default()),
        Arc::new(volume::Volumes),
        Arc::new(volume::AttachDetach),
        Arc::new(volume::Protection),
        Arc::new(volume::EphemeralVolumes),
        Arc::new(volume::LocalProvisioner),
        Arc::new(volume::LocalClass),
        Arc::new(event::Events::default()),
        autoscaler::autoscaler(options.metrics),
        Arc::new(idling::Idler::default()),
        Arc::new(quota::Usage::default()),
        Arc::new(priority::SystemClasses),
        Arc::new(runtimeclass::DefaultRuntimeClass),
    ]
}

/// The admission plugins for the built-in kinds, in the order in which they run. They settle
/// the service accounts and runtime classes of pods, give pods the zones of their nodes, set the priorities of pods
/// and default classes, apply the rules for claims and volumes, keep the state of Deployments that scale to zero,
/// set default requests and limits and check their bounds, and enforce the quotas of namespaces.
/// [`DefaultTolerationSeconds`] is not among them, because it depends on the options of the controllers.
#[must_use]
pub fn admission() -> Vec<Arc<dyn Admission>> {
    vec![
        Arc::new(serviceaccount::ServiceAccountAdmission),
        Arc::new(node::MirrorPods),
        Arc::new(node::PodTopologyLabels),
        Arc::new(runtimeclass::PodRuntimeClass),
        Arc::new(Priorities),
        Arc::new(DefaultStorageClass),
        Arc::new(DefaultIngressClass),
        Arc::new(StorageObjectInUseProtection),
        Arc::new(PersistentVolumeClaimResize),
        Arc::new(idling::IdlingState),
        Arc::new(definition::DefinitionConditions),
        Arc::new(Limits),
        Arc::new(Quotas),
    ]
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
