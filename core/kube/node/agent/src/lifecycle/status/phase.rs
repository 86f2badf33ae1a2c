//! The phase of a pod.

use super::View;
use quorate_executor::Observed;
use quorate_supervisor::machine::{ContainerRecord, is_over, succeeded};

pub(super) const PENDING: &str = "Pending";
pub(super) const RUNNING: &str = "Running";
pub(super) const SUCCEEDED: &str = "Succeeded";
pub(super) const FAILED: &str = "Failed";

/// Computes the phase. A pod that has been running never returns to `Pending`.
pub(super) fn phase(view: View<'_>) -> &'static str {
    let history = view.history;
    let containers = &history.record.containers;
    if history.record.eviction.is_some() && none_alive(view) {
        return FAILED;
    }
    if is_over(view.plan, history) || is_deleted(view) {
        let all = view.plan.proper().all(|spec| succeeded(history, &spec.name));
        return if all { SUCCEEDED } else { FAILED };
    }
    let mut main = view.plan.main.iter().map(|spec| containers.get(&spec.name));
    let has_run = main.all(|record| record.is_some_and(ContainerRecord::has_run));
    if has_run && !view.plan.main.is_empty() { RUNNING } else { PENDING }
}

fn none_alive(view: View<'_>) -> bool {
    let over = |observed: &Observed| matches!(observed, Observed::Absent | Observed::Exited(_));
    view.seen.busy.is_empty() && view.seen.tasks.values().all(over)
}

/// Whether the pod is being deleted, and none of its containers runs any more. Some may never have run.
pub(super) fn is_deleted(view: View<'_>) -> bool {
    let record = &view.history.record;
    let is_seen =
        |name: &str| record.task(name).is_some_and(|it| view.seen.tasks.contains_key(&it));
    view.seen.deleting.is_some()
        && none_alive(view)
        && !view.plan.main.is_empty()
        && record.containers.iter().all(|(name, run)| run.ended.is_some() || is_seen(name))
}
