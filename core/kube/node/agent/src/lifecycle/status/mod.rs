//! The status of a pod, computed from its plan, its history and what is observed.
//!
//! Pure. The pod worker computes the status after each decision, and reports it if it differs from
//! what the API shows.
//!
//! The API has only one exit code per container. Therefore a signal becomes 128 + n here, and only
//! here, as users of `kubectl` expect. `signal` and `reason` say what really happened.

mod condition;
mod container;
mod details;
mod events;
mod messages;
mod phase;
mod readiness_gates;
mod recover;

#[cfg(test)]
mod tests;

pub(crate) use condition::{
    DEADLINE_EXCEEDED, LOG_TOO_LARGE, POD_TOO_LARGE, REJECTED, RESIZE_IN_PROGRESS, RESIZE_PENDING,
    SET_ASIDE_CONDITION, SHARED_MEMORY_TOO_LARGE, VOLUME_TOO_LARGE, keep_times, merge_conditions,
    true_condition,
};
pub(crate) use details::add_details;
pub(crate) use events::{ContainerEvent, container_events};
pub(crate) use messages::truncate_messages;
pub(crate) use readiness_gates::apply_readiness_gates;
pub(crate) use recover::{catch_up, eviction_of, is_terminal, record_from_status};

use crate::base::time::time;
use quorate_kinds::k8s_openapi::api::core::v1::{ContainerStatus, HostIP, PodIP, PodStatus};
use quorate_supervisor::machine::{ContainerPlan, History, Observation, PodPlan, is_done};
use quorate_supervisor::probe::Health;
use std::net::IpAddr;

/// The input from which a status is computed.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    /// The pod's specification.
    pub(crate) plan: &'a PodPlan,
    /// What has happened so far.
    pub(crate) history: &'a History,
    /// What is observed now.
    pub(crate) seen: &'a Observation,
    /// Returns the health of a container's current run.
    pub(crate) health: &'a dyn Fn(&str) -> Option<Health>,
    /// The pod's address.
    pub(crate) pod_ip: Option<IpAddr>,
    /// The node's address.
    pub(crate) host_ip: IpAddr,
}

impl std::fmt::Debug for View<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("View").field("history", self.history).finish_non_exhaustive()
    }
}

/// Computes the status; conditions whose value has not changed keep their transition time. The
/// conditions of others are left out, because those in `before` may be outdated:
/// [`merge_conditions`] adds them when the status is written.
#[must_use]
pub(crate) fn pod_status(view: View<'_>, before: &PodStatus) -> PodStatus {
    let plan = view.plan;
    let is_done = is_done(plan, view.history);
    let mut init: Vec<_> =
        plan.init.iter().map(|it| container::init_status(view, it, is_done)).collect();
    let mut main: Vec<_> =
        plan.main.iter().map(|spec| container::main_status(view, spec)).collect();
    let phase = phase::phase(view);
    if phase::is_deleted(view) {
        container::end_waiting(&mut init, &mut main, container::uninitialized(view).is_empty());
    }
    let eviction = view.history.record.eviction.as_ref();
    let ended = eviction.filter(|_| phase == phase::FAILED);
    let sidecars = plan.init.iter().zip(&init).filter(|(spec, _)| spec.sidecar);
    let lasting: Vec<_> = sidecars.map(|(_, status)| status).chain(&main).collect();
    let mut conditions = condition::conditions(view, phase, &lasting);
    let outline = PodStatus {
        phase: Some(phase.to_owned()),
        start_time: Some(time(view.history.record.accepted_ms)),
        reason: ended.map(|eviction| eviction.reason.clone()),
        message: ended.map(|eviction| eviction.message.clone()),
        qos_class: before.qos_class.clone(),
        ..PodStatus::default()
    };
    if ended.is_some_and(|eviction| eviction.message.starts_with(REJECTED)) {
        // It has had neither containers nor an address.
        conditions.retain(|condition| condition.type_ == "PodScheduled");
        return PodStatus { conditions: Some(keep_times(conditions, before)), ..outline };
    }
    PodStatus {
        conditions: Some(keep_times(conditions, before)),
        init_container_statuses: (!init.is_empty()).then_some(init),
        container_statuses: Some(main),
        host_ip: Some(view.host_ip.to_string()),
        host_ips: Some(vec![HostIP { ip: view.host_ip.to_string() }]),
        pod_ip: view.pod_ip.map(|ip| ip.to_string()),
        pod_ips: view.pod_ip.map(|ip| vec![PodIP { ip: ip.to_string() }]),
        ..outline
    }
}

/// The statuses of ephemeral containers. They do not affect any condition.
pub(crate) fn ephemeral_statuses(
    view: View<'_>,
    ephemeral: &[ContainerPlan],
) -> Option<Vec<ContainerStatus>> {
    let status = |spec| container::ephemeral_status(view, spec);
    (!ephemeral.is_empty()).then(|| ephemeral.iter().map(status).collect())
}
