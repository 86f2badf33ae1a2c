//! Where autoscalers get their metrics.

use super::ClusterBuilder;
use quorate_controllers::Metrics;
use std::sync::Arc;

impl ClusterBuilder {
    /// Sets the source of custom and external metrics for HorizontalPodAutoscalers. CPU and memory need no source: the
    /// nodes of the cluster measure them. With an `Object` or `External` metric, `minReplicas` may be 0: the workload
    /// then scales to zero while there is nothing to do, and back up when there is.
    ///
    /// ```
    /// use quorate::controllers::{Metrics, MetricsError};
    /// use quorate::kinds::LabelSelector;
    /// use quorate::types::Quantity;
    /// use quorate::{Cluster, async_trait};
    /// use std::sync::Arc;
    /// use std::sync::atomic::{AtomicI64, Ordering};
    ///
    /// /// The jobs that wait in the application's queue, as the external metric `jobs`.
    /// #[derive(Debug)]
    /// struct Queue(Arc<AtomicI64>);
    ///
    /// #[async_trait]
    /// impl Metrics for Queue {
    ///     async fn external(
    ///         &self,
    ///         _: &str,
    ///         metric: &str,
    ///         _: Option<&LabelSelector>,
    ///     ) -> Result<Vec<Quantity>, MetricsError> {
    ///         match metric {
    ///             "jobs" => Ok(vec![Quantity::from_units(self.0.load(Ordering::Relaxed))]),
    ///             _ => Err(MetricsError::Unsupported(metric.to_owned())),
    ///         }
    ///     }
    /// }
    ///
    /// let waiting = Arc::new(AtomicI64::new(0));
    /// let builder = Cluster::builder().metrics(Queue(waiting.clone()));
    /// # drop(builder);
    /// ```
    #[must_use]
    pub fn metrics(mut self, source: impl Metrics) -> Self {
        self.metrics = Some(Arc::new(source));
        self
    }
}
