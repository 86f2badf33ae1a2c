//! Scheduler plugins of the application.

use super::ClusterBuilder;
use quorate_scheduler::{Plugin, SchedulerProfile};

impl ClusterBuilder {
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
