//! The probes of a pod's running containers.

use super::desired::DesiredPod;
use super::redact::Redactor;
use crate::base::gate::Gate;
use crate::context::NodeContext;
use quorate_executor::SharedExecutor;
use quorate_kinds::k8s_openapi::api::core::v1::PodStatus;
use quorate_supervisor::container_statuses::ContainerStatuses;
use quorate_supervisor::machine::PodRecord;
use quorate_supervisor::probe::{Health, ProbeReport, ProbeSet};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Number of probe results that can wait for the worker. If the channel is full, probes wait.
const REPORTS: usize = 16;

/// Starts and stops probes as containers start and stop, and keeps their results.
#[derive(Debug)]
pub(super) struct ProbeManager {
    probes: ProbeSet,
    reports: mpsc::Receiver<ProbeReport>,
    /// Failures to record as events.
    failures: mpsc::Receiver<ProbeReport>,
    /// By container: the run that the API showed when this agent adopted the pod, and its health.
    previous: BTreeMap<String, (u32, Health)>,
}

impl ProbeManager {
    pub(super) fn new(node: &NodeContext, executor: Option<SharedExecutor>) -> Self {
        let (sender, reports) = mpsc::channel(REPORTS);
        let (failure_sender, failures) = mpsc::channel(REPORTS);
        let mut probes = ProbeSet::new(node.seams.clock.clone(), executor, sender)
            .report_failures(failure_sender.clone());
        probes.warnings = Some(failure_sender);
        probes.counters = Some(node.counters.clone());
        Self { probes, reports, failures, previous: BTreeMap::new() }
    }

    /// Takes over the health that the API shows: a container that was ready stays ready until a
    /// probe fails.
    pub(super) fn resume(&mut self, status: Option<&PodStatus>) {
        let lists = status.into_iter();
        let lists = lists.flat_map(|it| [&it.container_statuses, &it.init_container_statuses]);
        let health = lists.flatten().flatten().map(|container| {
            let started = container.started == Some(true);
            let health = Health { started, ready: container.ready, ..Health::default() };
            (container.name.clone(), (u32::try_from(container.restart_count).unwrap_or(0), health))
        });
        self.previous = health.collect();
    }

    /// Probes exactly the running containers. In a terminating pod, only readiness is still probed.
    pub(super) fn sync(
        &mut self,
        desired: &DesiredPod,
        record: &PodRecord,
        statuses: &ContainerStatuses,
        pod_ip: IpAddr,
        gate: Gate,
    ) {
        self.probes.set_gate(Arc::new(gate));
        let ends = desired.deleting.is_some() || record.eviction.is_some();
        self.probes.retain(|task| statuses.is_running(task) || statuses.is_unreachable(task));
        if ends {
            self.probes.wind_down();
        }
        let plan = &desired.plan;
        for container in plan.main.iter().chain(plan.sidecars()).filter(|_| !ends) {
            let task = record.task(&container.name).filter(|task| statuses.is_running(task));
            let Some(task) = task else { continue };
            let previous = self.previous.get(&container.name);
            let previous = previous.filter(|(attempt, _)| *attempt == task.attempt);
            let previous = previous.map(|(_, health)| health.clone()).unwrap_or_default();
            self.probes.watch(&task, &container.probes, pod_ip, previous);
        }
    }

    /// Waits for the next change of a probe's result and applies it, or returns a failure to record
    /// as an event. Cancel-safe.
    pub(super) async fn update(
        &mut self,
        pod_ip: IpAddr,
        redactor: &Redactor,
    ) -> Option<ProbeReport> {
        let redacted = |report: ProbeReport| ProbeReport {
            message: redactor.redact(&report.task.name, &report.message),
            ..report
        };
        tokio::select! {
            biased;
            failure = self.failures.recv() => failure.map(redacted),
            report = self.reports.recv() => {
                self.probes.note(redacted(report?), pod_ip);
                None
            }
        }
    }

    /// The health of a container's current run.
    pub(super) fn health(&self, container: &str) -> Option<Health> {
        self.probes.health(container).cloned()
    }

    /// Running containers that have to be restarted.
    pub(super) fn unhealthy(&self) -> BTreeSet<String> {
        self.probes.unhealthy().cloned().collect()
    }

    /// Running containers whose startup probe has not succeeded yet.
    pub(super) fn unstarted(&self) -> BTreeSet<String> {
        self.probes.unstarted().cloned().collect()
    }
}
