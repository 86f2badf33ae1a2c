//! What the rows say about a workload. Pure.

use super::rows::{Allocation, Presence, Record, Rows};
use super::workload::Kind;
use quorate_supervisor::{ProgramState, ProgramStatus};
use serde::Serialize;
use std::net::SocketAddr;

/// How a workload is doing. It contains none of its secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct WorkloadStatus {
    /// Its name.
    pub name: String,
    /// Whether it is as it should be.
    pub state: WorkloadState,
    /// The version that was applied last. Each change of the program, its needs or its deadline makes a new one.
    pub version: u64,
    /// Why it is not as it should be.
    pub message: Option<String>,
    /// Its replicas or tries, and the last few that have ended, oldest first.
    pub allocations: Vec<AllocationStatus>,
}

/// Whether a workload is as it should be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub enum WorkloadState {
    /// A service is being started, updated or repaired, or a batch or cron job is under way.
    Progressing,
    /// All replicas of a service have the applied version and are healthy, or a cron job waits for its next time.
    Ready,
    /// A batch job has succeeded.
    Succeeded,
    /// A batch job has used up its tries, or the rollout of a service has failed.
    Failed,
    /// It disappears when its programs have ended.
    Removing,
}

/// One replica of a service, or one try of a batch or cron job, on one instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct AllocationStatus {
    /// The name of its workload.
    pub workload: String,
    /// Tells it from the workload's others.
    pub id: u64,
    /// Its number among the replicas, from 0.
    pub replica: u32,
    /// The version that it runs.
    pub version: u64,
    /// The name of its instance.
    pub instance: String,
    /// What that instance has last reported. While the instance is silent, the state is `Unknown`.
    pub program: ProgramStatus,
}

pub(super) fn status(rows: &Rows, name: &str, cluster: u64) -> Option<WorkloadStatus> {
    let record = rows.workloads.get(name)?;
    let mut all: Vec<_> =
        rows.allocations_of(name).filter(|(_, it)| it.refusal().is_none()).collect();
    all.sort_by_key(|(_, allocation)| (allocation.created, allocation.replica));
    let allocations: Vec<_> = all
        .iter()
        .map(|(id, allocation)| AllocationStatus {
            workload: name.to_owned(),
            id: *id,
            replica: allocation.replica,
            version: allocation.version,
            instance: allocation.instance.clone(),
            program: program(rows, allocation, cluster),
        })
        .collect();
    let active = all.iter().zip(&allocations).filter(|((_, row), _)| row.is_active());
    let active: Vec<_> = active.map(|(_, allocation)| allocation).collect();
    let progress = &record.progress;
    let of_replica =
        active.iter().find_map(|AllocationStatus { replica, instance, program, .. }| {
            Some(format!("replica {replica} on {instance}: {}", program.message.as_ref()?))
        });
    let awaited = all
        .iter()
        .find(|(_, it)| it.exclusive.is_some() && it.marks.lost.is_some() && !it.has_ended());
    let of_predecessor = awaited.map(|(_, it)| {
        format!(
            "replica {} may still run on {}, until its deadline has certainly passed",
            it.replica, it.instance
        )
    });
    let of_run = progress.run.as_ref().and_then(|run| run.error.clone());
    let message = progress
        .failure
        .clone()
        .or_else(|| progress.unplaced.clone())
        .or(of_replica)
        .or(of_predecessor)
        .or(of_run);
    let state = state(record, &active);
    Some(WorkloadStatus {
        name: name.to_owned(),
        state,
        version: record.applied,
        message,
        allocations,
    })
}

fn state(record: &Record, active: &[&AllocationStatus]) -> WorkloadState {
    let workload = record.workload();
    let run = record.progress.run.as_ref();
    let is_current = |it: &&AllocationStatus| it.version == record.applied && it.program.is_healthy;
    match workload.kind {
        _ if record.is_removing => WorkloadState::Removing,
        Kind::Service if record.progress.failure.is_some() => WorkloadState::Failed,
        Kind::Service
            if active.len() == workload.replicas as usize && active.iter().all(is_current) =>
        {
            WorkloadState::Ready
        }
        Kind::Batch => {
            match run.filter(|run| run.version == record.applied).and_then(|run| run.has_succeeded)
            {
                Some(true) => WorkloadState::Succeeded,
                Some(false) => WorkloadState::Failed,
                None => WorkloadState::Progressing,
            }
        }
        Kind::Cron(_) if run.is_none_or(|run| run.has_succeeded.is_some()) => WorkloadState::Ready,
        Kind::Service | Kind::Cron(_) => WorkloadState::Progressing,
    }
}

fn program(rows: &Rows, allocation: &Allocation, cluster: u64) -> ProgramStatus {
    let mut status = allocation.status().cloned().unwrap_or_default();
    if status.state.has_ended() {
        return status;
    }
    status.is_healthy = allocation.is_healthy();
    let doubt = if allocation.is_restored(cluster) {
        "the cluster was restored, so it is replaced when its deadline has certainly passed"
    } else if rows.is_attended(allocation) {
        if allocation.marks.is_stopping {
            status.state = ProgramState::Stopping;
        }
        return status;
    } else if allocation.exclusive.is_some() {
        "its supervisor is gone, so it is replaced when its deadline has certainly passed"
    } else {
        "its supervisor is gone, and it may still be running"
    };
    status.state = ProgramState::Unknown;
    status.is_healthy = false;
    status.message = Some(doubt.to_owned());
    status
}

/// The trouble of machines, and the workloads that are not confined although nobody has asked for that. Each has advice.
pub(super) fn warnings(rows: &Rows) -> Vec<(String, &'static str)> {
    const MAX_NAMES: usize = 20;
    let mut warnings = Vec::new();
    for (instance, node) in rows.nodes.iter().filter(|(_, it)| it.presence != Presence::Silent) {
        let advice = "Mend that on its machine";
        warnings.extend(
            node.registration.problems.iter().map(|it| (format!("On {instance}, {it}"), advice)),
        );
    }
    let is_old = |record: &Record| {
        let has_ended = record.progress.run.as_ref().is_some_and(|run| run.has_succeeded.is_some());
        record.workload().program.is_of_release_0_5()
            && !(record.workload().kind == Kind::Batch && has_ended)
    };
    let old: Vec<_> =
        rows.workloads.iter().filter(|(_, it)| is_old(it)).map(|(name, _)| name.as_str()).collect();
    if !old.is_empty() {
        let mut names = old[..old.len().min(MAX_NAMES)].join(", ");
        if old.len() > MAX_NAMES {
            names.push_str(&format!(" and {} more", old.len() - MAX_NAMES));
        }
        warnings.insert(0, (
            format!("These workloads keep their instance's user and the machine's network from release 0.5: {names}"),
            "When all instances are upgraded, apply a changed version of each. It is confined unless its job says otherwise",
        ));
    }
    warnings
}

/// The healthy replicas of instances that answer; if there are none, of those that are silent but not given up yet.
pub(super) fn endpoints(rows: &Rows, name: &str, port: &str, cluster: u64) -> Vec<SocketAddr> {
    let healthy = rows
        .allocations_of(name)
        .map(|(_, it)| it)
        .filter(|it| it.is_healthy() && !it.is_restored(cluster));
    let (attended, silent): (Vec<_>, Vec<_>) = healthy.partition(|it| rows.is_attended(it));
    let chosen = if attended.is_empty() { silent } else { attended };
    let mut addresses: Vec<_> =
        chosen.iter().filter_map(|it| it.status()?.ports.get(port).copied()).collect();
    addresses.sort();
    addresses
}
