//! The scheduler of a control plane.

use quorate_kinds::Pod;
use quorate_reconcile::{Cache, Snapshot, while_leading};
use quorate_resources::Objects;
use quorate_scheduler::{
    Explanation, Scheduler, SchedulerMetrics, SchedulerOptions, SchedulerProfile, explain,
};
use quorate_seams::Task;
use quorate_types::ObjectKey;
use std::sync::Arc;

/// The settings and profiles from which the scheduler is created.
#[derive(Clone, Debug)]
pub struct Scheduling {
    options: SchedulerOptions,
    profiles: Vec<SchedulerProfile>,
    metrics: SchedulerMetrics,
}

impl Scheduling {
    /// The first profile is that of the options, extended by the application's plugins.
    pub fn new(options: SchedulerOptions, profiles: Vec<SchedulerProfile>) -> Self {
        Self { options, profiles, metrics: SchedulerMetrics::default() }
    }

    /// What the schedulers have done that were created from this value and its clones.
    #[must_use]
    #[doc(hidden)]
    pub fn metrics(&self) -> SchedulerMetrics {
        self.metrics.clone()
    }

    /// How the pod's profile judges every node; `None` if there is no such pod or profile.
    pub fn explain(&self, snapshot: &Snapshot, pod: &ObjectKey) -> Option<Explanation> {
        let found = snapshot.get::<Pod>(pod)?;
        let name = found.spec.as_ref().and_then(|spec| spec.scheduler_name.as_deref());
        let name = name.unwrap_or("default-scheduler");
        // As in the scheduler, a later profile replaces an earlier one of the same name.
        let profile = self.profiles.iter().rfind(|profile| profile.name() == name)?;
        explain(snapshot, pod, profile)
    }

    /// Schedules while the member leads.
    pub(crate) fn start(self, objects: Objects, cache: Arc<Cache>) -> Task<()> {
        let store = objects.store().clone();
        while_leading(store, move |term| {
            let Self { options, profiles, metrics } = self.clone();
            let scheduler = Scheduler::new(objects.fenced(Some(term)), cache.clone(), options);
            profiles
                .into_iter()
                .fold(scheduler, Scheduler::with_profile)
                .with_metrics(metrics)
                .run()
        })
    }
}
