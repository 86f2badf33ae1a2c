//! Reports that a pod is [set aside](crate::lifecycle::crash_guard), and acquits a pod whose containers have
//! started without harm.

use super::PodWorker;
use crate::lifecycle::crash_guard::SET_ASIDE;
use crate::lifecycle::status::{SET_ASIDE_CONDITION, keep_times, true_condition};
use quorate_kinds::k8s_openapi::api::core::v1::PodStatus;
use quorate_supervisor::machine::is_over;

impl PodWorker {
    /// Follows the verdict of the pod's guard.
    pub(super) fn check_set_aside(&mut self) {
        let (plan, record) = (&self.desired.plan, &self.history.record);
        let runs = |name: &str| record.task(name).is_some_and(|it| self.statuses.is_running(&it));
        let is_done = |name: &str| {
            let exit = record.containers.get(name).and_then(|it| it.ended.as_ref());
            let policy = self.history.restart_of(name, plan.restart);
            exit.is_some_and(|exit| !self.history.runs_again(name, policy, exit))
        };
        let is_harmless =
            |name: &str| self.statuses.has_started(name) || runs(name) || is_done(name);
        if self.guard.awaits_acquittal()
            && self.statuses.starting().is_empty()
            && plan.main.iter().chain(plan.sidecars()).all(|container| is_harmless(&container.name))
        {
            self.guard.acquit();
        }
        let why = self.guard.set_aside().filter(|_| !self.ends() && !is_over(plan, &self.history));
        if let Some(why) = why.as_ref().filter(|_| self.set_aside.is_none()) {
            let pod = format!("{}/{}", record.namespace, record.name);
            tracing::error!(pod, why, "setting a pod aside");
            self.warn("", SET_ASIDE, why.clone());
        }
        self.set_aside = why;
    }
}

/// Adds the condition of a pod that is set aside. It is all that shows while its containers run.
pub(super) fn add_condition(status: &mut PodStatus, why: &str, before: &PodStatus, now_ms: i64) {
    let condition = true_condition(SET_ASIDE_CONDITION, Some((SET_ASIDE, why)), now_ms);
    status.conditions.get_or_insert_default().extend(keep_times(vec![condition], before));
}
