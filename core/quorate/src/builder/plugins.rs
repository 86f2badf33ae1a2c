//! Scheduler plugins of the application.

use super::ClusterBuilder;
use crate::Error;
use quorate_control_plane::Scheduling;
use quorate_scheduler::{Filter, Plugin, PreFilter, SchedulerOptions, SchedulerProfile, Score};
use std::sync::Arc;

/// Plugins that are added to the scheduler's profile.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plugins {
    pub(crate) filters: Vec<Arc<dyn Filter>>,
    pub(crate) pre_filters: Vec<Arc<dyn PreFilter>>,
    pub(crate) scores: Vec<(Arc<dyn Score>, i64)>,
    /// Only its plugins are used.
    own: SchedulerProfile,
    profiles: Vec<SchedulerProfile>,
}

impl Plugins {
    /// The builder method that added a plugin, if any was added.
    fn method(&self) -> Option<&'static str> {
        let used = [
            (!self.filters.is_empty(), "filter"),
            (!self.pre_filters.is_empty(), "pre_filter"),
            (!self.scores.is_empty(), "score"),
            (self.own.has_plugins(), "plugin"),
            (!self.profiles.is_empty(), "scheduler_profile"),
        ];
        used.into_iter().find(|(used, _)| *used).map(|(_, method)| method)
    }

    /// The scheduler options and profiles with these plugins added.
    pub(crate) fn extend(
        self,
        scheduler: Option<SchedulerOptions>,
    ) -> Result<Option<Scheduling>, Error> {
        let method = self.method();
        match (scheduler, method) {
            (Some(mut options), _) => {
                options.profile.filters.extend(self.filters);
                options.profile.pre_filters.extend(self.pre_filters);
                options.profile.scores.extend(self.scores);
                let profile = SchedulerProfile::from(options.profile.clone());
                let profile = profile.named(options.name.as_str()).with_plugins_of(&self.own);
                let profiles = [profile].into_iter().chain(self.profiles).collect();
                Ok(Some(Scheduling::new(options, profiles)))
            }
            (None, None) => Ok(None),
            (None, Some(field)) => {
                let reason = "needs the scheduler, which is switched off: leave out `bare()`, or add \
                              `scheduler(Some(…))` after it";
                Err(Error::Builder { field, reason: reason.to_owned() })
            }
        }
    }
}

impl ClusterBuilder {
    /// Adds a scheduler plugin that filters out nodes which cannot run a pod. It runs after the built-in filters.
    #[must_use]
    pub fn filter(mut self, plugin: impl Filter + 'static) -> Self {
        self.plugins.filters.push(Arc::new(plugin));
        self
    }

    /// Adds a filter that first looks at the whole cluster, once for each pod.
    #[must_use]
    pub fn pre_filter(mut self, plugin: impl PreFilter + 'static) -> Self {
        self.plugins.pre_filters.push(Arc::new(plugin));
        self
    }

    /// Adds a scheduler plugin that scores nodes for a pod, from 0 to 100. Scores are multiplied by the weight; the
    /// built-in plugins have weights of 1 and 2.
    #[must_use]
    pub fn score(mut self, plugin: impl Score + 'static, weight: i64) -> Self {
        self.plugins.scores.push((Arc::new(plugin), weight));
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
