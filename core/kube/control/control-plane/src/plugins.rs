//! Scheduler plugins of the application.

use crate::Scheduling;
use quorate_scheduler::{SchedulerOptions, SchedulerProfile};

/// Plugins that are added to the scheduler's profile.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Plugins {
    /// The plugins for the scheduler's own profile. The other settings of this profile are not used.
    pub own: SchedulerProfile,
    /// Further profiles.
    pub profiles: Vec<SchedulerProfile>,
}

impl Plugins {
    /// The builder method that added a plugin, if any was added.
    fn method(&self) -> Option<&'static str> {
        let used =
            [(self.own.has_plugins(), "plugin"), (!self.profiles.is_empty(), "scheduler_profile")];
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
            (Some(options), _) => {
                let profile =
                    SchedulerProfile::new(options.name.as_str()).with_plugins_of(&self.own);
                let profiles = [profile].into_iter().chain(self.profiles).collect();
                Ok(Some(Scheduling::new(options, profiles)))
            }
            (None, None) => Ok(None),
            (None, Some(method)) => Err(method),
        }
    }
}
