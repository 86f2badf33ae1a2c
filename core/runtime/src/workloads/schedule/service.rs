//! The step for a service: its replicas, rollouts and moves, by the arithmetic of a Deployment. Pure.

use super::draft::Draft;
use super::timers::Condition;
use crate::workloads::machine::MAX_CHANGES;
use crate::workloads::rows::Allocation;
use quorate_planner::rollout::{Limits, Size, rolling};
use quorate_supervisor::ProgramState;
use std::cmp::Reverse;

/// A rollout fails when a new replica has exited or failed to start so often.
const MAX_FAILURES: u32 = 3;

/// An active allocation.
#[derive(Clone, Copy)]
struct Replica {
    id: u64,
    number: u32,
    version: u64,
    created: u64,
    restarts: u32,
    is_healthy: bool,
    is_exclusive: bool,
    is_draining: bool,
}

pub(super) fn step(draft: &mut Draft<'_, '_>) {
    stop_misplaced(draft);
    let replicas = replicas(draft);
    watch_rollout(draft, &replicas);
    let Sets { new, old, desired } = Sets::of(draft, &replicas);
    let limits = limits(draft, &replicas, &old, desired);
    let available = available(draft, &new);
    let healthy = |set: &[Replica]| set.iter().filter(|it| it.is_healthy).count();
    let sizes = rolling(size(new.len(), available), &[size(old.len(), healthy(&old))], limits);

    let wanted = |size: i64| usize::try_from(size).unwrap_or_default();
    for replica in old.iter().skip(wanted(sizes.old[0])).chain(new.iter().skip(wanted(sizes.new))) {
        draft.stop(replica.id);
    }
    let mut taken = draft.blocked_replicas();
    taken.extend(new.iter().map(|it| it.number));
    let free = (0..draft.record.workload().replicas).filter(|number| !taken.contains(number));
    for number in free.take(wanted(sizes.new).saturating_sub(new.len()).min(MAX_CHANGES)) {
        if draft.create(number).is_none() {
            break;
        }
    }
    // A version without replicas has proved nothing.
    if available >= desired.max(1) && old.is_empty() {
        draft.progress.stable = Some(draft.progress.target);
    }
    if healthy(&replicas) >= draft.record.workload().replicas as usize {
        // Until now, a lost replica whose instance returned could have been the better one to keep.
        let lost = draft
            .allocations
            .values_mut()
            .filter(|it| it.marks.lost.is_some() && it.exclusive.is_none());
        lost.for_each(|it| it.marks.is_stopping = true);
    }
}

/// Stops the allocations that need no successor first.
fn stop_misplaced(draft: &mut Draft<'_, '_>) {
    let Draft { record, allocations, world, .. } = draft;
    for allocation in allocations.values_mut().filter(|it| it.is_active()) {
        let is_surplus = allocation.replica >= record.workload().replicas;
        let is_waiting =
            allocation.status().is_none_or(|status| status.state == ProgramState::Starting);
        let server = world.placer.server_of(allocation);
        let is_stuck = server.zip(record.versions.get(&allocation.version)).is_some_and(
            |(server, workload)| {
                let can_start = server.registration.health_for(workload.job()) == Some(true);
                is_waiting && !can_start || server.info.draining && !allocation.is_healthy()
            },
        );
        allocation.marks.is_stopping = is_surplus || is_stuck;
    }
}

/// The active allocations, those first that should be stopped last.
fn replicas(draft: &Draft<'_, '_>) -> Vec<Replica> {
    let replica = |(id, allocation): (&u64, &Allocation)| {
        let server = if allocation.is_restored(draft.world.cluster) {
            None
        } else {
            draft.world.placer.server_of(allocation)
        };
        Replica {
            id: *id,
            number: allocation.replica,
            version: allocation.version,
            created: allocation.created,
            restarts: allocation.status().map_or(0, |status| status.restarts),
            is_healthy: server.is_some() && allocation.is_healthy(),
            is_exclusive: allocation.exclusive.is_some(),
            is_draining: server.is_some_and(|server| server.info.draining),
        }
    };
    let mut replicas: Vec<_> =
        draft.allocations.iter().filter(|(_, it)| it.is_active()).map(replica).collect();
    replicas.sort_by_key(|it| {
        (!it.is_healthy, it.is_draining, Reverse(it.version), it.created, it.number)
    });
    // Of two with one number, such as a lost replica that has returned and its replacement, the second goes first.
    let mut seen = std::collections::BTreeSet::new();
    let (first, second): (Vec<Replica>, Vec<Replica>) =
        replicas.iter().partition(|it| seen.insert((it.version, it.number)));
    let mut replicas = [first, second].concat();
    replicas.sort_by_key(|it| !it.is_healthy);
    replicas
}

/// Ends a rollout that has failed.
fn watch_rollout(draft: &mut Draft<'_, '_>, replicas: &[Replica]) {
    if draft.record.workload().replicas == 0 {
        return;
    }
    let version = draft.progress.target;
    let former = replicas.iter().filter(|it| it.version != version);
    if draft.progress.stable.is_none() {
        draft.progress.stable =
            former.clone().filter(|it| it.is_healthy).map(|it| it.version).max();
    }
    let Some(stable) = draft.progress.stable.filter(|stable| *stable != version) else { return };
    let timeout = draft.record.workload().rollout.timeout;
    let new = draft.allocations.values().filter(|it| it.is_active() && it.version == version);
    let worst = new
        .filter_map(Allocation::status)
        .max_by_key(|status| (status.failures, !status.is_healthy));
    let cause = worst.and_then(|status| status.message.as_ref()).or(draft
        .record
        .progress
        .unplaced
        .as_ref());
    let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
    let reason = if worst.is_some_and(|status| status.failures >= MAX_FAILURES) {
        format!("a replica has failed {MAX_FAILURES} times{cause}")
    } else if draft.timers.has_lasted(Condition::Rollout { version, left: former.count() }, timeout)
    {
        format!("it has made no progress for {timeout:?}{cause}")
    } else {
        return;
    };
    draft.progress.failure =
        Some(format!("the rollout of version {version} has failed, because {reason}"));
    draft.progress.target = stable;
}

/// The replicas that stay, and those that are to be replaced.
struct Sets {
    new: Vec<Replica>,
    old: Vec<Replica>,
    /// How many the new ones should be.
    desired: usize,
}

impl Sets {
    fn of(draft: &mut Draft<'_, '_>, replicas: &[Replica]) -> Self {
        let workload = draft.record.workload();
        let mut sets =
            Self { new: Vec::new(), old: Vec::new(), desired: workload.replicas as usize };
        let keeps_failed = draft.progress.failure.is_some() && !workload.rollout.reverts;
        let mut room_for_failed = if keeps_failed { sets.desired } else { 0 };
        // One that runs at most once is stopped before its successor is placed, so there has to be a place.
        let mut can_move = true;
        if replicas.iter().any(|it| it.is_draining && it.is_exclusive) {
            let target = draft.target();
            can_move = draft
                .world
                .placer
                .check(target)
                .map_err(|reason| draft.note_unplaced(reason))
                .is_ok();
        }
        for replica in replicas {
            let moves = replica.is_draining && can_move;
            if replica.version == draft.progress.target && !moves {
                sets.new.push(*replica);
            } else if replica.version == draft.record.applied && !moves && room_for_failed > 0 {
                room_for_failed -= 1;
                sets.desired -= usize::from(replica.is_healthy);
            } else {
                sets.old.push(*replica);
            }
        }
        sets
    }
}

fn limits(draft: &Draft<'_, '_>, replicas: &[Replica], old: &[Replica], desired: usize) -> Limits {
    let rollout = draft.record.workload().rollout;
    let only_moves = old.iter().all(|it| it.version == draft.progress.target);
    let (surge, unavailable) =
        if draft.target().deadline.is_some() || replicas.iter().any(|it| it.is_exclusive) {
            (0, rollout.max_unavailable.max(1))
        } else if only_moves {
            (rollout.max_surge.max(1), 0)
        } else {
            (rollout.max_surge, rollout.max_unavailable.max(u32::from(rollout.max_surge == 0)))
        };
    Limits { desired: count(desired), max_surge: surge.into(), max_unavailable: unavailable.into() }
}

/// How many replicas are healthy, and have been for long enough if their version is not proven yet.
fn available(draft: &mut Draft<'_, '_>, new: &[Replica]) -> usize {
    let is_proven = draft.progress.stable == Some(draft.progress.target);
    let time = draft.record.workload().rollout.min_healthy;
    let has_lasted = |it: &&Replica| {
        is_proven
            || draft
                .timers
                .has_lasted(Condition::Healthy { allocation: it.id, restarts: it.restarts }, time)
    };
    new.iter().filter(|it| it.is_healthy).filter(has_lasted).count()
}

fn size(active: usize, available: usize) -> Size {
    Size { wanted: count(active), existing: count(active), available: count(available) }
}

fn count(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
