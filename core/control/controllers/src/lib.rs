//! The built-in controllers: each reconciles one kind of object towards its desired state.
//!
//! Place: reconcilers in a `quorate_reconcile::Runtime`; they run on the Raft leader.
//!
//! Every folder has the same structure: `mod.rs` states the controller's guarantees and connects it
//! to the runtime, the other files are pure. Invariants: a controller keeps only state that it can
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

mod autoscaler;
mod budget;
mod canonical;
mod claim;
mod clusterrole;
mod condition;
mod cronjob;
mod daemonset;
mod default_class;
mod definition;
mod deployment;
mod edit;
mod endpointslice;
mod event;
mod garbage;
mod indexes;
mod ingress;
mod job;
mod limits;
mod local_read;
mod namespace;
mod namespaces;
mod node;
mod nodes;
mod outdated;
mod owned;
mod placement;
mod pod_view;
mod pod_writes;
mod podgc;
mod pods;
mod priority;
mod quota;
mod references;
mod replicaset;
mod replicationcontroller;
mod revision;
mod seconds;
mod select;
mod separate_commits;
mod serviceaccount;
mod share;
mod slow_start;
mod statefulset;
mod template;
mod totals;
mod volume;
mod workload_cache;
mod workload_events;

pub use autoscaler::{AgentMetrics, Metrics, MetricsError, PodSample};
pub use ingress::DefaultIngressClass;
pub use limits::Limits;
pub use node::{DefaultTolerationSeconds, NodeLifecycleOptions};
pub use priority::Priorities;
pub use quota::Quotas;
pub use serviceaccount::PodAccounts;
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
        Arc::new(garbage::Garbage),
        Arc::new(podgc::PodGarbageCollector::new(podgc::THRESHOLD)),
        Arc::new(namespace::Namespaces),
        Arc::new(definition::Definitions),
        Arc::new(serviceaccount::ServiceAccounts),
        Arc::new(clusterrole::ClusterRoles),
        Arc::new(job::Jobs::default()),
        Arc::new(cronjob::CronJobs),
        Arc::new(daemonset::DaemonSets::default()),
        Arc::new(statefulset::StatefulSets::default()),
        Arc::new(budget::Budgets::default()),
        Arc::new(volume::Volumes),
        Arc::new(volume::Protection),
        Arc::new(volume::LocalProvisioner),
        Arc::new(volume::LocalClass),
        Arc::new(event::Events::default()),
        autoscaler::autoscaler(options.metrics),
        Arc::new(quota::Usage::default()),
        Arc::new(priority::SystemClasses),
    ]
}

/// The admission plugins for the built-in kinds, in the order in which they run. They check that
/// the service accounts and runtime classes of pods exist, set the priorities of pods and default
/// classes, apply the rules for claims and volumes, set default requests and limits and check their
/// bounds, and enforce the quotas of namespaces. [`DefaultTolerationSeconds`] is not among them,
/// because it depends on the options of the controllers.
#[must_use]
pub fn admission() -> Vec<Arc<dyn Admission>> {
    vec![
        Arc::new(references::References),
        Arc::new(Priorities),
        Arc::new(DefaultStorageClass),
        Arc::new(DefaultIngressClass),
        Arc::new(StorageObjectInUseProtection),
        Arc::new(PersistentVolumeClaimResize),
        Arc::new(Limits),
        Arc::new(Quotas),
    ]
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
