//! Switching built-in parts on and off.

use super::ClusterBuilder;
use crate::Component;

impl ClusterBuilder {
    /// Switches a built-in part on. Of several calls of this and [`Self::disable`] for one part, the last counts.
    ///
    /// ```
    /// use quorate::{Cluster, Component};
    ///
    /// let only_jobs = Cluster::builder().disable(Component::Controllers).enable(Component::controller("job"));
    /// ```
    #[must_use]
    pub fn enable(mut self, component: Component) -> Self {
        self.components.set(component, true);
        self
    }

    /// Switches a built-in part off.
    ///
    /// ```
    /// use quorate::{Cluster, Component};
    ///
    /// let builder = Cluster::builder().disable(Component::Scheduler).disable(Component::controller("podgc"));
    /// ```
    #[must_use]
    pub fn disable(mut self, component: Component) -> Self {
        self.components.set(component, false);
        self
    }

    /// Runs only the application's own reconcilers: it [disables](Self::disable) the built-in controllers, the
    /// scheduler, the service proxy and the Ingress proxy.
    #[must_use]
    pub fn bare(self) -> Self {
        let parts = [
            Component::Controllers,
            Component::Scheduler,
            Component::ServiceProxy,
            #[cfg(feature = "server")]
            Component::Ingress,
        ];
        parts.into_iter().fold(self, Self::disable)
    }
}
