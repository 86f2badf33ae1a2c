//! The part of a status that an instance has by itself: placements, workloads and state machines.

use super::monitor::Subject;
use super::report::brief;
use super::survey::ANSWER_TIMEOUT;
use super::{MachineStatus, PlacementStatus, WorkloadSummary};
use crate::Instance;
use crate::comparison::Comparison;
use crate::operator::OWN_NAMES;
use futures::future::join;
use quorate_placement::overview::{ItemProblem, Overview};
use quorate_seams::timeout;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Work {
    pub(super) placements: Vec<PlacementStatus>,
    pub(super) troubles: Vec<PlacementTrouble>,
    pub(super) workloads: Vec<WorkloadSummary>,
    pub(super) machines: Vec<MachineStatus>,
    pub(super) findings: Findings,
}

/// What the diagnosis needs, and the status does not show otherwise.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// By machine, the bytes that its young idempotency keys take and may take.
    pub(super) key_usage: Vec<(String, u64, u64)>,
    /// Each reconciler that another instance has published, with the name of such an instance.
    pub(super) reconcilers: BTreeMap<String, String>,
    /// The policies that another instance has otherwise, each with the name of such an instance.
    pub(super) policies: BTreeMap<String, String>,
    /// The warnings about workloads and their machines, each with advice.
    pub(super) of_workloads: Vec<(String, &'static str)>,
}

/// The items of one placement that are not as they should be.
pub(super) struct PlacementTrouble {
    pub(super) placement: String,
    pub(super) unplaced: ItemProblem,
    pub(super) failing: ItemProblem,
    /// The replicas without an owner; none if that is not known.
    pub(super) unowned: usize,
}

impl Work {
    pub(super) async fn of(subject: &Subject) -> Self {
        let Some(instance) = &subject.instance else { return Self::default() };
        let (overviews, (machines, key_usage)) = join(overviews(instance), inspect(instance)).await;
        let comparison = instance.comparison();
        let findings = Findings {
            key_usage,
            #[cfg(feature = "workloads")]
            of_workloads: instance.last_known_workload_warnings(),
            #[cfg(not(feature = "workloads"))]
            of_workloads: Vec::new(),
            reconcilers: comparison.map(Comparison::reconcilers).unwrap_or_default(),
            policies: comparison.map(Comparison::differing_policies).unwrap_or_default(),
        };
        let mut work =
            Self { machines, findings, workloads: workloads(instance), ..Self::default() };
        for overview in overviews {
            let Overview { name, is_stale, items, owned, unowned, moving, unplaced, failing } =
                overview;
            let status = PlacementStatus {
                name: name.clone(),
                is_stale,
                items,
                owned,
                unowned,
                moving,
                failing: failing.count,
            };
            work.placements.push(status);
            let unowned = if is_stale { 0 } else { unowned };
            work.troubles.push(PlacementTrouble { placement: name, unplaced, failing, unowned });
        }
        work
    }
}

async fn overviews(instance: &Instance) -> Vec<Overview> {
    let Some(registration) = instance.registration() else { return Vec::new() };
    let mut overviews = registration.overviews().await;
    overviews.retain(|it| !it.name.starts_with(OWN_NAMES));
    overviews
}

/// Only their names, if the store does not answer.
pub(super) async fn machines(instance: &Instance) -> Vec<MachineStatus> {
    inspect(instance).await.0
}

/// The same with [`Findings::key_usage`].
async fn inspect(instance: &Instance) -> (Vec<MachineStatus>, Vec<(String, u64, u64)>) {
    let machines = instance.machines();
    let store = instance.unguarded_store();
    let inspected = timeout(&*instance.clock(), ANSWER_TIMEOUT, machines.inspect(&*store)).await;
    let Some(Ok(inspections)) = inspected else {
        let names = machines.names().into_iter().map(str::to_owned);
        return (
            names.map(|name| MachineStatus { name, ..MachineStatus::default() }).collect(),
            Vec::new(),
        );
    };
    let key_usage = inspections
        .iter()
        .filter_map(|it| it.key_usage.map(|(used, budget)| (it.name.to_owned(), used, budget)));
    let key_usage = key_usage.collect();
    let statuses = inspections.into_iter().map(|it| {
        let unfinished = it.unfinished.into_iter();
        MachineStatus {
            name: it.name.to_owned(),
            version: (it.active > 0).then_some(it.active),
            is_held: it.is_held,
            supported: it.supported,
            migrations: unfinished.map(|(name, why)| (name, why.as_deref().map(brief))).collect(),
            timer_error: None,
        }
    });
    (statuses.collect(), key_usage)
}

#[cfg(feature = "workloads")]
pub(super) fn workloads(instance: &Instance) -> Vec<WorkloadSummary> {
    let summary = |status: crate::workloads::WorkloadStatus| {
        let mut healthy = BTreeMap::new();
        for allocation in status.allocations.into_iter().filter(|it| it.program.is_healthy) {
            *healthy.entry(allocation.instance).or_default() += 1;
        }
        WorkloadSummary {
            name: status.name,
            state: format!("{:?}", status.state).to_lowercase(),
            version: status.version,
            healthy,
            message: status.message,
        }
    };
    instance.last_known_workloads().into_iter().map(summary).collect()
}

#[cfg(not(feature = "workloads"))]
pub(super) fn workloads(_instance: &Instance) -> Vec<WorkloadSummary> {
    Vec::new()
}
