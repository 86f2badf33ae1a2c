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
    pub fn enable(self, component: Component) -> Self {
        self.switch(component, true)
    }

    /// Switches a built-in part off.
    ///
    /// ```
    /// use quorate::{Cluster, Component};
    ///
    /// let builder = Cluster::builder().disable(Component::Scheduler).disable(Component::controller("podgc"));
    /// ```
    #[must_use]
    pub fn disable(self, component: Component) -> Self {
        self.switch(component, false)
    }

    /// Runs only the application's own reconcilers: it [disables](Self::disable) the built-in controllers, the
    /// scheduler, the service proxy and the Ingress proxy. Admission stays as it is, also that of Ingresses.
    #[must_use]
    pub fn bare(mut self) -> Self {
        self.components.set(Component::Controllers, false);
        self.components.set(Component::Scheduler, false);
        self.components.set(Component::ServiceProxy, false);
        #[cfg(feature = "server")]
        self.components.set(Component::Ingress, false);
        self
    }

    fn switch(mut self, component: Component, enabled: bool) -> Self {
        #[cfg(feature = "server")]
        if component == Component::Ingress {
            self.set_ingress_admission(enabled);
        }
        self.components.set(component, enabled);
        self
    }
}
