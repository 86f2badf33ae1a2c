//! Which built-in controllers run, and where autoscalers get their metrics.

use super::ClusterBuilder;
use crate::Error;
use quorate_controllers::{ControllerOptions, Metrics, all};
use quorate_reconcile::Reconciler;
use std::sync::Arc;

/// A selection by name, as in kube-controller-manager's `--controllers`.
#[derive(Clone, Debug)]
pub(crate) struct Controllers {
    chosen: Vec<String>,
}

impl Default for Controllers {
    fn default() -> Self {
        Self::chosen(["*"])
    }
}

impl Controllers {
    pub(crate) fn chosen<S: Into<String>>(names: impl IntoIterator<Item = S>) -> Self {
        Self { chosen: names.into_iter().map(Into::into).collect() }
    }

    /// Rejects names that no controller has.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let controllers = all(ControllerOptions::default());
        let mut known: Vec<&str> = controllers.iter().map(|one| one.name()).collect();
        let is_known = |name: &&String| {
            *name == "*" || known.contains(&name.strip_prefix('-').unwrap_or(name))
        };
        let Some(unknown) = self.chosen.iter().find(|name| !is_known(name)) else { return Ok(()) };
        known.sort_unstable();
        let reason =
            format!("unknown controller {unknown:?}: choose from {}, or \"*\"", known.join(", "));
        Err(Error::Builder { field: "controllers", reason })
    }

    /// Creates the selected controllers; a name takes precedence over `*`.
    pub(crate) fn make(&self, options: ControllerOptions) -> Vec<Arc<dyn Reconciler>> {
        let is = |name: &str| self.chosen.iter().any(|chosen| chosen == name);
        let mut controllers = all(options);
        controllers.retain(|one| {
            let name = one.name();
            is(name) || (is("*") && !is(&format!("-{name}")))
        });
        controllers
    }
}

impl ClusterBuilder {
    /// Selects the built-in controllers that run, with the syntax of kube-controller-manager's `--controllers`:
    /// `deployment` enables one, `-deployment` disables it, and `*`, the default, enables all that are not named. Names
    /// are those of [`Reconciler::name`]; [`Self::start`] rejects an unknown name and lists the valid ones.
    #[must_use]
    pub fn controllers<S: Into<String>>(mut self, names: impl IntoIterator<Item = S>) -> Self {
        self.controllers = Controllers::chosen(names);
        self
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    fn names(chosen: &[&str]) -> Vec<&'static str> {
        let controllers = Controllers::chosen(chosen.iter().copied());
        controllers.check().unwrap();
        controllers.make(ControllerOptions::default()).iter().map(|one| one.name()).collect()
    }

    #[test]
    fn controllers_are_chosen_as_in_kubernetes() {
        let every = names(&["*"]);
        assert!(every.len() > 10);
        assert_eq!(names(&[]), [""; 0]);
        assert_eq!(names(&["replicaset", "deployment"]), ["deployment", "replicaset"]);
        let without = names(&["*", "-job"]);
        assert_eq!(without.len(), every.len() - 1);
        assert!(!without.contains(&"job"));
    }

    #[test]
    fn an_unknown_name_is_refused_with_those_that_there_are() {
        let error = Controllers::chosen(["deployments"]).check().unwrap_err().to_string();
        for words in ["\"deployments\"", "cronjob, daemonset, deployment, "] {
            assert!(error.contains(words), "{error}");
        }
    }
}
