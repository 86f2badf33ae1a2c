//! Deprecated settings of a cluster.

#![allow(deprecated, reason = "released programs add plugins of the first form")]

use crate::{ClusterBuilder, Component};
use quorate_agent::Capacity;
use quorate_scheduler::{Filter, PreFilter, Score};
use std::sync::Arc;

impl ClusterBuilder {
    /// The capacity of each node; by default the cores and the memory of this machine, and 110 pods.
    #[must_use]
    #[deprecated(note = "use `NodeConfig::resources`, with `NodeResources::offer`")]
    #[doc(hidden)]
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

    /// Deprecated: call `StoreConfig::member_timing` within `store`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `StoreConfig::member_timing` within `store`")]
    #[doc(hidden)]
    pub fn member_timing(self, timing: crate::MemberTiming) -> Self {
        self.store(|store| store.member_timing(timing))
    }

    /// Deprecated: call `StoreConfig::history` within `store`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `StoreConfig::history` within `store`")]
    #[doc(hidden)]
    pub fn history(self, time: std::time::Duration) -> Self {
        self.store(|store| store.history(time))
    }

    /// Deprecated: call `StoreConfig::history_revisions` within `store`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `StoreConfig::history_revisions` within `store`")]
    #[doc(hidden)]
    pub fn history_revisions(self, revisions: u64) -> Self {
        self.store(|store| store.history_revisions(revisions))
    }

    /// Deprecated: call `StoreConfig::quota` within `store`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `StoreConfig::quota` within `store`")]
    #[doc(hidden)]
    pub fn quota(self, bytes: u64) -> Self {
        self.store(|store| store.quota(bytes))
    }

    /// Deprecated: call `StoreConfig::encryption_config` within `store`.
    #[cfg(feature = "raft")]
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `StoreConfig::encryption_config` within `store`")]
    #[doc(hidden)]
    pub fn encryption_config(self, file: impl Into<std::path::PathBuf>) -> Self {
        self.store(|store| store.encryption_config(file))
    }

    /// Deprecated: call `StoreConfig::backups` within `store`.
    #[cfg(feature = "raft")]
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `StoreConfig::backups` within `store`")]
    #[doc(hidden)]
    pub fn backups(self, schedule: crate::BackupSchedule) -> Self {
        self.store(|store| store.backups(schedule))
    }

    /// Deprecated: call `StoreConfig::s3` within `store`.
    #[cfg(feature = "s3")]
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `StoreConfig::s3` within `store`")]
    #[doc(hidden)]
    pub fn s3(self, options: crate::S3Options) -> Self {
        self.store(|store| store.s3(options))
    }

    /// Deprecated: call `NetworkConfig::pod_networks` within `network`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `NetworkConfig::pod_networks` within `network`")]
    #[doc(hidden)]
    pub fn pod_networks(self, own: bool) -> Self {
        self.network(|network| network.pod_networks(own))
    }

    /// Deprecated: call `NetworkConfig::pod_networks_if_possible` within `network`.
    #[must_use]
    #[deprecated(
        since = "0.4.0",
        note = "call `NetworkConfig::pod_networks_if_possible` within `network`"
    )]
    #[doc(hidden)]
    pub fn pod_networks_if_possible(self) -> Self {
        self.network(crate::NetworkConfig::pod_networks_if_possible)
    }

    /// Deprecated: call `NetworkConfig::cidrs` within `network`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `NetworkConfig::cidrs` within `network`")]
    #[doc(hidden)]
    pub fn cidrs(self, cidrs: quorate_network::CidrOptions) -> Self {
        self.network(|network| network.cidrs(cidrs))
    }

    /// Deprecated: call `NetworkConfig::node_address` within `network`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `NetworkConfig::node_address` within `network`")]
    #[doc(hidden)]
    pub fn node_address(self, address: std::net::IpAddr) -> Self {
        self.network(|network| network.node_address(address))
    }

    /// Deprecated: call `NodeConfig::timing` within `nodes`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `NodeConfig::timing` within `nodes`")]
    #[doc(hidden)]
    pub fn node_timing(self, timing: crate::NodeTiming) -> Self {
        self.nodes(|nodes| nodes.timing(timing))
    }

    /// Deprecated: call `NodeConfig::resources` within `nodes`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `NodeConfig::resources` within `nodes`")]
    #[doc(hidden)]
    pub fn node_resources(self, resources: quorate_agent::NodeResources) -> Self {
        self.nodes(|nodes| nodes.resources(resources))
    }

    /// Deprecated: call `NodeConfig::label` within `nodes`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `NodeConfig::label` within `nodes`")]
    #[doc(hidden)]
    pub fn node_label(self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.nodes(|nodes| nodes.label(key, value))
    }

    /// Deprecated: use `scheduler_options`, or `disable(Component::Scheduler)`.
    #[must_use]
    #[deprecated(
        since = "0.4.0",
        note = "use `scheduler_options`, or `disable(Component::Scheduler)`"
    )]
    #[doc(hidden)]
    pub fn scheduler(self, options: Option<quorate_scheduler::SchedulerOptions>) -> Self {
        match options {
            Some(options) => self.enable(Component::Scheduler).scheduler_options(options),
            None => self.disable(Component::Scheduler),
        }
    }

    /// Deprecated: use `NetworkConfig::proxy_options`, or `disable(Component::ServiceProxy)`.
    #[must_use]
    #[deprecated(
        since = "0.4.0",
        note = "use `NetworkConfig::proxy_options`, or `disable(Component::ServiceProxy)`"
    )]
    #[doc(hidden)]
    pub fn proxy(self, options: Option<quorate_network::ProxyOptions>) -> Self {
        match options {
            Some(options) => self
                .enable(Component::ServiceProxy)
                .network(|network| network.proxy_options(options)),
            None => self.disable(Component::ServiceProxy),
        }
    }

    /// Deprecated: use `enable(Component::Ingress)`, or `NetworkConfig::ingress_options`.
    #[cfg(feature = "server")]
    #[must_use]
    #[deprecated(
        since = "0.4.0",
        note = "use `enable(Component::Ingress)`, or `NetworkConfig::ingress_options`"
    )]
    #[doc(hidden)]
    pub fn ingress(self, options: Option<quorate_ingress::IngressOptions>) -> Self {
        match options {
            Some(options) => {
                self.enable(Component::Ingress).network(|network| network.ingress_options(options))
            }
            None => self.disable(Component::Ingress),
        }
    }

    /// Deprecated: use `disable(Component::ServiceLb)`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "use `disable(Component::ServiceLb)`")]
    #[doc(hidden)]
    pub fn service_lb(self, enabled: bool) -> Self {
        if enabled { self.enable(Component::ServiceLb) } else { self.disable(Component::ServiceLb) }
    }

    /// Deprecated: use `enable` and `disable`, with `Component::controller`.
    #[must_use]
    #[deprecated(
        since = "0.4.0",
        note = "use `enable` and `disable`, with `Component::controller`"
    )]
    #[doc(hidden)]
    pub fn controllers<S: Into<String>>(mut self, names: impl IntoIterator<Item = S>) -> Self {
        self.components.controllers = names.into_iter().map(Into::into).collect();
        self
    }
}
