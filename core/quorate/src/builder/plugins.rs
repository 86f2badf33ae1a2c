//! Scheduler plugins of the application.

use super::ClusterBuilder;
use quorate_scheduler::{Plugin, SchedulerOptions, SchedulerProfile};

impl ClusterBuilder {
    /// The name and plugins of the scheduler; [`Self::plugin`] adds further ones.
    #[must_use]
    pub fn scheduler_options(mut self, options: SchedulerOptions) -> Self {
        self.scheduler = options;
        self
    }

    /// Adds a scheduler plugin that uses any of the extension points of kube-scheduler's framework.
    #[must_use]
    pub fn plugin(mut self, plugin: impl Plugin) -> Self {
        self.plugins.own = self.plugins.own.plugin(plugin);
        self
    }

    /// Adds a scheduler profile, for pods that name it in `spec.schedulerName`.
    #[must_use]
    pub fn scheduler_profile(mut self, profile: SchedulerProfile) -> Self {
        self.plugins.profiles.push(profile);
        self
    }
}
