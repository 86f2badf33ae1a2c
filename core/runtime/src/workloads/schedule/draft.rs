//! One step for one workload: what all kinds have in common. Pure.

use super::placer::Placer;
use super::timers::{Condition, Timers};
use super::{batch, service};
use crate::workloads::Workload;
use crate::workloads::machine::{Change, MAX_CHANGES, Plan};
use crate::workloads::rows::{Allocation, Exclusive, Marks, Progress, Record};
use crate::workloads::workload::Kind;
use quorate_seams::{Random, WallTime, bug};
use quorate_supervisor::message;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How many allocations that have ended are kept, for their statuses and logs.
const HISTORY: usize = 5;
const MAX_REASON_BYTES: usize = 2048;

/// What a step knows beyond its workload.
pub(super) struct StepContext<'a> {
    pub(super) cluster: u64,
    /// Whether a program that runs at most once may be left from before a restore.
    pub(super) is_held: bool,
    pub(super) wall: WallTime,
    pub(super) random: &'a dyn Random,
    pub(super) placer: Placer<'a>,
}

/// A workload as the step leaves it.
pub(super) struct Draft<'a, 'w> {
    pub(super) record: &'a Record,
    pub(super) progress: Progress,
    pub(super) allocations: BTreeMap<u64, Allocation>,
    pub(super) timers: &'a mut Timers,
    pub(super) world: &'a mut StepContext<'w>,
}

/// After what time a program with this deadline has certainly ended. One clock may run a twelfth slower and another a
/// twelfth faster, and processes take a moment to die.
pub(super) fn with_margin(deadline: Duration) -> Duration {
    if bug("replace-before-the-deadline") {
        return Duration::ZERO;
    }
    deadline.saturating_add(deadline / 5).saturating_add(Duration::from_secs(5))
}

/// What to change next; `None` if nothing.
pub(super) fn step(
    record: &Record,
    stored: &BTreeMap<u64, &Allocation>,
    timers: &mut Timers,
    world: &mut StepContext<'_>,
) -> Option<Plan> {
    let allocations = stored.iter().map(|(id, allocation)| (*id, (*allocation).clone())).collect();
    let progress = Progress { unplaced: None, ..record.progress.clone() };
    let mut draft = Draft { record, progress, allocations, timers, world };
    draft.follow_presence();
    if record.is_removing {
        draft.allocations.values_mut().for_each(|it| it.marks.is_stopping |= !it.has_ended());
    } else if record.workload().kind == Kind::Service {
        service::step(&mut draft);
    } else {
        batch::step(&mut draft);
    }
    draft.tidy();
    draft.into_plan(stored)
}

impl<'a> Draft<'a, '_> {
    /// The version of new allocations.
    pub(super) fn target(&self) -> &'a Workload {
        &self.record.versions[&self.progress.target]
    }

    pub(super) fn stop(&mut self, id: u64) {
        if let Some(allocation) = self.allocations.get_mut(&id) {
            allocation.marks.is_stopping = true;
        }
    }

    /// The numbers of the replicas that cannot be started, because that could make one of them run twice.
    pub(super) fn blocked_replicas(&self) -> BTreeSet<u32> {
        let is_exclusive = self.target().deadline.is_some();
        let blocks =
            |it: &&Allocation| it.exclusive.is_some() || (is_exclusive && it.marks.lost.is_none());
        self.allocations
            .values()
            .filter(|it| !it.has_ended())
            .filter(blocks)
            .map(|it| it.replica)
            .collect()
    }

    /// Adds an allocation of the target version, and returns its id. Otherwise it records why it cannot.
    pub(super) fn create(&mut self, replica: u32) -> Option<u64> {
        let workload = self.target();
        let placed = if workload.deadline.is_some() && self.world.is_held {
            Err("the cluster was restored, and it waits until all deadlines from before have passed".to_owned())
        } else {
            self.world.placer.place(workload)
        };
        let server = placed.map_err(|reason| self.note_unplaced(reason)).ok()?;
        let exclusive = workload.deadline.map(|deadline| Exclusive {
            deadline,
            incarnation: server.registration.incarnation.clone(),
            cluster: self.world.cluster,
        });
        let allocation = Allocation {
            version: self.progress.target,
            replica,
            created: self.record.sequence,
            instance: server.info.name.clone(),
            supervisor: server.registration.supervisor.clone(),
            exclusive,
            marks: Marks::default(),
            report: None,
        };
        // So many bits survive as a number of JSON.
        let id = self.world.random.next_u64() >> 11;
        self.allocations.insert(id, allocation);
        Some(id)
    }

    pub(super) fn note_unplaced(&mut self, mut reason: String) {
        message::truncate(&mut reason, MAX_REASON_BYTES);
        self.progress.unplaced = Some(reason);
    }

    /// Marks the allocations whose supervisors are gone, and deletes those whose deadlines have certainly passed.
    fn follow_presence(&mut self) {
        let Self { record, allocations, timers, world, .. } = self;
        allocations.retain(|id, allocation| {
            if allocation.has_ended() {
                return true;
            }
            if allocation.is_restored(world.cluster) {
                return world.is_held;
            }
            let is_attended = world.placer.server_of(allocation).is_some();
            match (&allocation.exclusive, allocation.marks.lost) {
                _ if is_attended => allocation.marks.lost = None,
                (Some(exclusive), Some(mark)) => {
                    let lost = Condition::Lost { allocation: *id, mark };
                    return !timers.has_lasted(lost, with_margin(exclusive.deadline));
                }
                (Some(_), None) => allocation.marks.lost = Some(record.sequence),
                (None, None)
                    if timers
                        .has_lasted(Condition::Silent(*id), record.workload().replace_after) =>
                {
                    allocation.marks.lost = Some(record.sequence);
                }
                (None, _) => {}
            }
            true
        });
    }

    /// Deletes what is no longer of use.
    fn tidy(&mut self) {
        let Self { record, progress, allocations, world, .. } = self;
        allocations.retain(|_, it| match it.refusal() {
            Some(_) => {
                !record.is_removing
                    && it.version == progress.target
                    && world.placer.server_of(it).is_some()
            }
            None => it.exclusive.is_some() || it.marks.lost.is_none() || !it.marks.is_stopping,
        });
        let ended = allocations.iter().filter(|(_, it)| it.has_ended() && it.refusal().is_none());
        let mut ended: Vec<_> = ended.map(|(id, it)| (it.created, *id)).collect();
        ended.sort_unstable();
        let kept = if record.is_removing { 0 } else { HISTORY };
        for (_, id) in ended.iter().rev().skip(kept) {
            allocations.remove(id);
        }
    }

    fn into_plan(self, stored: &BTreeMap<u64, &Allocation>) -> Option<Plan> {
        let Self { record, progress, allocations, .. } = self;
        let deleted = stored.keys().filter(|id| !allocations.contains_key(id));
        let mut changes: Vec<_> = deleted.map(|id| (*id, Change::Delete)).collect();
        let mut created = Vec::new();
        for (id, allocation) in allocations {
            match stored.get(&id) {
                Some(before) if before.marks == allocation.marks => {}
                Some(_) => changes.push((id, Change::Mark(allocation.marks))),
                None => created.push((id, Change::Create(Box::new(allocation)))),
            }
        }
        // Creations go last, because they rely on the other changes. The next step finds what is cut off here.
        changes.extend(created);
        changes.truncate(MAX_CHANGES);

        let running = stored.values().filter(|it| !it.has_ended()).map(|it| it.version);
        let used: BTreeSet<u64> =
            running.chain([record.applied, progress.target]).chain(progress.stable).collect();
        let unused_versions: Vec<_> =
            record.versions.keys().filter(|it| !used.contains(it)).copied().collect();
        let is_gone = record.is_removing && stored.is_empty();
        let is_idle = changes.is_empty()
            && unused_versions.is_empty()
            && progress == record.progress
            && !is_gone;
        let workload = record.workload().name().to_owned();
        (!is_idle).then_some(Plan {
            workload,
            sequence: record.sequence,
            progress,
            unused_versions,
            changes,
        })
    }
}
