//! Deprecated settings of a worker.

use crate::{Component, WorkerBuilder};
use quorate_agent::Capacity;

impl WorkerBuilder {
    /// The capacity of the node; by default the cores and the memory of its machine, and 110 pods.
    #[must_use]
    #[deprecated(note = "use `NodeConfig::resources`, with `NodeResources::offer`")]
    #[doc(hidden)]
    pub fn capacity(mut self, capacity: Capacity) -> Self {
        self.node.capacity = capacity;
        self
    }

    /// Deprecated: call `NodeConfig::label` within `node`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `NodeConfig::label` within `node`")]
    #[doc(hidden)]
    pub fn label(self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.node(|node| node.label(key, value))
    }

    /// Deprecated: call `NodeConfig::resources` within `node`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `NodeConfig::resources` within `node`")]
    #[doc(hidden)]
    pub fn resources(self, resources: quorate_agent::NodeResources) -> Self {
        self.node(|node| node.resources(resources))
    }

    /// Deprecated: call `NodeConfig::timing` within `node`.
    #[must_use]
    #[deprecated(since = "0.4.0", note = "call `NodeConfig::timing` within `node`")]
    #[doc(hidden)]
    pub fn timing(self, timing: crate::NodeTiming) -> Self {
        self.node(|node| node.timing(timing))
    }

    /// Deprecated: use `proxy_options`, or `disable(Component::ServiceProxy)`.
    #[must_use]
    #[deprecated(
        since = "0.4.0",
        note = "use `proxy_options`, or `disable(Component::ServiceProxy)`"
    )]
    #[doc(hidden)]
    pub fn proxy(self, options: Option<quorate_network::ProxyOptions>) -> Self {
        match options {
            Some(options) => self.enable(Component::ServiceProxy).proxy_options(options),
            None => self.disable(Component::ServiceProxy),
        }
    }
}
