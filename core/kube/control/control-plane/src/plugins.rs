//! Scheduler plugins of the application.

#![allow(deprecated, reason = "released programs add plugins of the first form")]

use crate::Scheduling;
use quorate_scheduler::{Filter, PreFilter, SchedulerOptions, SchedulerProfile, Score};
use std::sync::Arc;

/// Plugins that are added to the scheduler's profile.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each field is for the method of `ClusterBuilder` with its name")]
pub struct Plugins {
    pub filters: Vec<Arc<dyn Filter>>,
    pub pre_filters: Vec<Arc<dyn PreFilter>>,
    pub scores: Vec<(Arc<dyn Score>, i64)>,
    /// Only its plugins are used.
    pub own: SchedulerProfile,
    pub profiles: Vec<SchedulerProfile>,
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

    /// The scheduler options and profiles with these plugins added. If there is no scheduler, the error is the builder
    /// method that needs one.
    pub fn extend(
        self,
        scheduler: Option<SchedulerOptions>,
    ) -> Result<Option<Scheduling>, &'static str> {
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
            (None, Some(method)) => Err(method),
        }
    }
}
