//! Grace periods of probes (`terminationGracePeriodSeconds`), which apply to containers that have
//! failed them.

use super::PodWorker;
use super::containers::find;
use quorate_executor::Stop;
use quorate_supervisor::machine::PodPlan;
use std::borrow::Cow;
use std::time::Duration;

impl PodWorker {
    /// The pod's plan for the next decision. Its grace period is at least the longest of those, so
    /// that no container is killed too early.
    pub(super) fn plan(&self) -> Cow<'_, PodPlan> {
        let (plan, unhealthy) = (&self.desired.plan, self.probes.unhealthy());
        let longest = unhealthy.iter().filter_map(|name| self.probes_grace(name)).max();
        match longest.filter(|longest| *longest > plan.grace) {
            Some(grace) => Cow::Owned(PodPlan { grace, ..plan.clone() }),
            None => Cow::Borrowed(plan),
        }
    }

    /// A stop with the grace period of this container, unless the whole pod has to stop.
    pub(super) fn within_its_grace(&self, container: &str, how: Stop) -> Stop {
        if how == Stop::Kill || self.ends() || self.stop_within().is_some() {
            return how;
        }
        let grace = self.probes_grace(container).unwrap_or(self.desired.plan.grace);
        Stop::Graceful { grace }
    }

    /// The grace period of the probe that a container has failed, if that probe has one.
    fn probes_grace(&self, name: &str) -> Option<Duration> {
        let health = self.probes.health(name).filter(|health| health.failed.is_some())?;
        let container = find(self.desired.pod.as_ref()?.spec.as_ref()?, name)?;
        let probe =
            if health.started { &container.liveness_probe } else { &container.startup_probe };
        let seconds = probe.as_ref()?.termination_grace_period_seconds?;
        u64::try_from(seconds).ok().map(Duration::from_secs)
    }
}
