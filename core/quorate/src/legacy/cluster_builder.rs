//! Deprecated settings of a cluster.

#![allow(deprecated, reason = "released programs add plugins of the first form")]

use crate::ClusterBuilder;
use quorate_agent::Capacity;
use quorate_scheduler::{Filter, PreFilter, Score};
use std::sync::Arc;

impl ClusterBuilder {
    /// The capacity of each node; by default the cores and the memory of this machine, and 110 pods.
    #[must_use]
    #[deprecated(note = "use `node_resources`, with `NodeResources::offer`")]
    pub fn node_capacity(mut self, capacity: Capacity) -> Self {
        self.node.capacity = capacity;
        self
    }

    /// Adds a scheduler plugin that filters out nodes which cannot run a pod. It runs after the built-in filters.
    #[must_use]
    #[deprecated(since = "0.2.0", note = "implement `Plugin::filter`, and call `plugin`")]
    #[doc(hidden)]
    pub fn filter(mut self, plugin: impl Filter + 'static) -> Self {
        self.plugins.filters.push(Arc::new(plugin));
        self
    }

    /// Adds a filter that first looks at the whole cluster, once for each pod.
    #[must_use]
    #[deprecated(since = "0.2.0", note = "implement `Plugin::pre_filter`, and call `plugin`")]
    #[doc(hidden)]
    pub fn pre_filter(mut self, plugin: impl PreFilter + 'static) -> Self {
        self.plugins.pre_filters.push(Arc::new(plugin));
        self
    }

    /// Adds a scheduler plugin that scores nodes for a pod, from 0 to 100. Scores are multiplied by the weight; the
    /// built-in plugins have weights of 1 and 2.
    #[must_use]
    #[deprecated(
        since = "0.2.0",
        note = "implement `Plugin::score`, and call `plugin` or `SchedulerProfile::weighted_plugin`"
    )]
    #[doc(hidden)]
    pub fn score(mut self, plugin: impl Score + 'static, weight: i64) -> Self {
        self.plugins.scores.push((Arc::new(plugin), weight));
        self
    }
}
