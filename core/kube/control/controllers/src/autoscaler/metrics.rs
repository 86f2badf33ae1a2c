//! Sources of metrics for autoscalers.

use crate::objects::pods;
use async_trait::async_trait;
use quorate_kinds::{ContainerUsage, LabelSelector, NodeUsage, Pod};
use quorate_reconcile::Snapshot;
use quorate_types::{ObjectKey, Quantity, Selector};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::time::Duration;
use thiserror::Error;

/// Why a metric is not available.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MetricsError {
    /// The source does not support this metric.
    #[error("no metrics source provides {0}")]
    Unsupported(String),
    /// The metric is not available at present.
    #[error("{what}: {reason}")]
    Unavailable {
        /// The metric.
        what: String,
        /// The reason.
        reason: String,
    },
}

/// The value of a metric for one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodSample {
    /// The value: cores, bytes, or the metric's own unit.
    pub value: Quantity,
    /// When it was measured, in seconds since the Unix epoch.
    pub time: i64,
    /// The time over which it was measured, in seconds.
    pub window: i64,
}

/// A source of metrics for autoscalers. Values of pods are returned by pod name; the autoscaler
/// makes conservative assumptions about pods without a value. The snapshot is the one that the
/// autoscaler uses.
#[async_trait]
pub trait Metrics: Send + Sync + Debug + 'static {
    /// How often an autoscaler reads this source. The default is 15 s, as in Kubernetes; sources
    /// with more frequent values can return less, but at least one second passes between reads.
    fn period(&self) -> Duration {
        Duration::from_secs(15)
    }

    /// The usage of a resource (`cpu`, `memory`) for the pods in a namespace that match the
    /// selector: of one container, or of all containers together. The default implementation
    /// returns the measurements of the nodes, see [`AgentMetrics`].
    ///
    /// # Errors
    /// The metrics are not supported, or not available at present.
    async fn resource(
        &self,
        snapshot: &Snapshot,
        namespace: &str,
        selector: &Selector,
        resource: &str,
        container: Option<&str>,
    ) -> Result<BTreeMap<String, PodSample>, MetricsError> {
        AgentMetrics.resource(snapshot, namespace, selector, resource, container).await
    }

    /// A custom metric of pods.
    ///
    /// # Errors
    /// As for [`Metrics::resource`]. The default implementation returns
    /// [`MetricsError::Unsupported`].
    async fn pods(
        &self,
        _namespace: &str,
        _selector: &Selector,
        metric: &str,
    ) -> Result<BTreeMap<String, PodSample>, MetricsError> {
        Err(MetricsError::Unsupported(format!("the pods metric {metric:?}")))
    }

    /// A metric of one object, given by kind and name.
    ///
    /// # Errors
    /// As for [`Metrics::pods`].
    async fn object(
        &self,
        kind: &str,
        _object: &ObjectKey,
        metric: &str,
    ) -> Result<Quantity, MetricsError> {
        Err(MetricsError::Unsupported(format!("the metric {metric:?} of a {kind}")))
    }

    /// All values of a metric from outside the cluster.
    ///
    /// # Errors
    /// As for [`Metrics::pods`].
    async fn external(
        &self,
        _namespace: &str,
        metric: &str,
        _selector: Option<&LabelSelector>,
    ) -> Result<Vec<Quantity>, MetricsError> {
        Err(MetricsError::Unsupported(format!("the external metric {metric:?}")))
    }
}

/// The usage measured by node agents, which they store as objects of the control plane.
#[derive(Clone, Copy, Debug, Default)]
pub struct AgentMetrics;

#[quorate_macros::async_impl]
impl Metrics for AgentMetrics {
    async fn resource(
        &self,
        snapshot: &Snapshot,
        namespace: &str,
        selector: &Selector,
        resource: &str,
        container: Option<&str>,
    ) -> Result<BTreeMap<String, PodSample>, MetricsError> {
        let of: fn(&ContainerUsage) -> Quantity = match resource {
            "cpu" => ContainerUsage::cpu,
            "memory" => ContainerUsage::memory,
            _ => return Err(MetricsError::Unsupported(format!("the resource {resource:?}"))),
        };
        // Only the nodes of these pods are read, however many nodes there are.
        let mut wanted: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for pod in snapshot.select::<Pod>(namespace, selector) {
            if let Some(node) = pods::node(&pod.object) {
                wanted.entry(node.to_owned()).or_default().insert(pod.metadata().name.clone());
            }
        }
        let mut samples = BTreeMap::new();
        for (node, names) in wanted {
            let Some(usage) = snapshot.get::<NodeUsage>(&ObjectKey::cluster(node)) else {
                continue;
            };
            let own = usage.pods.iter().filter(|pod| pod.namespace == namespace);
            for pod in own.filter(|pod| names.contains(&pod.name)) {
                let counted =
                    pod.containers.iter().filter(|one| container.is_none_or(|it| it == one.name));
                let value = counted.map(of).fold(Quantity::ZERO, Quantity::plus);
                let (time, window) = (usage.measured_at, usage.window_seconds);
                samples.insert(pod.name.clone(), PodSample { value, time, window });
            }
        }
        Ok(samples)
    }
}
