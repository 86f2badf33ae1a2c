//! The state machine of workloads. It checks that a change fits the present rows; the decisions are made elsewhere.

use super::Workload;
use super::rows::{
    ALLOCATIONS, Allocation, AllocationKey, Marks, NODES, Node, Presence, Progress, Record,
    Registration, Report, SETTLED, WORKLOADS,
};
use crate::{State, StateMachine};
use quorate_seams::entropy;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::mem::discriminant;
use std::time::Duration;

/// The most allocations that one command changes. With their longest reports they fit into its limits.
pub(super) const MAX_CHANGES: usize = 128;

pub(crate) struct Machine;

/// Hides the commands from the rest of the crate.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Request(Command);

#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    Apply(Box<Workload>),
    Remove(String),
    /// `previous` is the process that the sender has found registered, so that a delayed command replaces no later one.
    Register {
        instance: String,
        previous: Option<u64>,
        registration: Registration,
    },
    Report {
        instance: String,
        process: u64,
        reports: Vec<(AllocationKey, Report)>,
    },
    Plan(Box<Plan>),
    /// Without a presence, the node is forgotten.
    Observe(Vec<(String, Option<Presence>)>),
    Settle(u64),
}

/// The leader's next step for one workload.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) workload: String,
    /// That of the record on which it is based.
    pub(super) sequence: u64,
    pub(super) progress: Progress,
    pub(super) unused_versions: Vec<u64>,
    pub(super) changes: Vec<(u64, Change)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Change {
    Delete,
    Mark(Marks),
    Create(Box<Allocation>),
}

impl From<Command> for Request {
    fn from(command: Command) -> Self {
        Self(command)
    }
}

impl StateMachine for Machine {
    const NAME: &'static str = "quorate.workloads";
    const REMEMBERED_REQUESTS: u64 = 4096;
    type Command = Request;
    type Response = ();
    type Rejection = String;
    type Value = ();

    fn apply(&self, state: &mut State<'_>, Request(command): Request) -> Result<(), String> {
        match command {
            Command::Apply(workload) => return apply(state, *workload),
            Command::Remove(name) => remove(state, &name),
            Command::Register { instance, previous, registration } => {
                return register(state, &instance, previous, registration);
            }
            Command::Report { instance, process, reports } => {
                return report(state, &instance, process, reports);
            }
            Command::Plan(plan) => return carry_out(state, *plan),
            Command::Observe(presences) => observe(state, presences),
            Command::Settle(cluster) => state.table(SETTLED).insert(&(), &cluster),
        }
        Ok(())
    }
}

fn apply(state: &State<'_>, workload: Workload) -> Result<(), String> {
    let name = workload.name().to_owned();
    let stored = state.table(WORKLOADS).get(&name);
    if let Some(record) = revise(stored, workload)? {
        state.table(WORKLOADS).insert(&name, &record);
    }
    Ok(())
}

/// The record after a workload is applied; `None` if that changes nothing.
pub(super) fn revise(
    stored: Option<Record>,
    mut workload: Workload,
) -> Result<Option<Record>, String> {
    if let Some(record) = stored.as_ref().filter(|record| !record.is_removing) {
        workload.program.continue_as(&record.workload().program);
    }
    let mut record = stored.unwrap_or_else(|| Record {
        sequence: entropy() >> 16,
        versions: BTreeMap::new(),
        applied: 0,
        last_version: 0,
        longest_deadline: Duration::ZERO,
        is_removing: true,
        progress: Progress::default(),
    });
    let mut version = record.last_version + 1;
    if record.is_removing {
        record.is_removing = false;
        record.progress = Progress::default();
    } else if *record.workload() == workload {
        return Ok(None);
    } else if discriminant(&record.workload().kind) != discriminant(&workload.kind) {
        return Err("it is another kind of workload: remove that first".to_owned());
    } else {
        if !record.workload().has_schedule_of(&workload) {
            record.progress.scheduled = None;
        }
        let mut reusable = [Some(record.applied), record.progress.stable].into_iter().flatten();
        version = reusable.find(|it| record.versions[it].runs_like(&workload)).unwrap_or(version);
    }
    // A change of the number of replicas does not repeat a rollout that has failed, but one of its settings does.
    if version != record.applied || record.workload().rollout != workload.rollout {
        record.progress.target = version;
        record.progress.failure = None;
    }
    record.sequence += 1;
    record.applied = version;
    record.last_version = record.last_version.max(version);
    record.longest_deadline = record.longest_deadline.max(workload.deadline.unwrap_or_default());
    record.versions.insert(version, workload);
    Ok(Some(record))
}

fn remove(state: &State<'_>, name: &str) {
    let workloads = state.table(WORKLOADS);
    if let Some(record) = workloads.get(name).filter(|record| !record.is_removing) {
        state.use_reserve();
        workloads
            .insert(name, &Record { sequence: record.sequence + 1, is_removing: true, ..record });
    }
}

fn register(
    state: &State<'_>,
    instance: &str,
    previous: Option<u64>,
    registration: Registration,
) -> Result<(), String> {
    let stored = state.table(NODES).get(instance);
    if stored.as_ref().map(|node| node.registration.process) != previous {
        return Err("another process has registered meanwhile".to_owned());
    }
    let presence = stored.map_or(Presence::Silent, |node| node.presence);
    state.use_reserve();
    state.table(NODES).insert(instance, &Node { registration, presence });
    Ok(())
}

fn report(
    state: &State<'_>,
    instance: &str,
    process: u64,
    reports: Vec<(AllocationKey, Report)>,
) -> Result<(), String> {
    let node = state.table(NODES).get(instance).filter(|node| node.registration.process == process);
    let node = node.ok_or("another process is registered")?;
    let allocations = state.table(ALLOCATIONS);
    for (key, report) in reports {
        let Some(allocation) = allocations.get(&key) else { continue };
        let is_final = allocation.status().is_some_and(|status| status.state.has_ended());
        let reported = Allocation { report: Some(report), ..allocation.clone() };
        if !is_final && reported != allocation && node.registration.holds(&allocation) {
            allocations.insert(&key, &reported);
        }
    }
    Ok(())
}

fn carry_out(state: &State<'_>, plan: Plan) -> Result<(), String> {
    let name = plan.workload;
    let workloads = state.table(WORKLOADS);
    let record = workloads.get(&name).filter(|record| record.sequence == plan.sequence);
    let mut record = record.ok_or("the workload has changed meanwhile")?;
    let allocations = state.table(ALLOCATIONS);
    for (id, change) in plan.changes {
        let key = (name.clone(), id);
        match change {
            Change::Delete => allocations.delete(&key),
            Change::Create(allocation) => allocations.insert(&key, &allocation),
            Change::Mark(marks) => {
                let allocation = allocations.get(&key).ok_or("the allocation is gone")?;
                allocations.insert(&key, &Allocation { marks, ..allocation });
            }
        }
    }
    if record.is_removing {
        state.use_reserve();
        if allocations.range((name.clone(), 0)..=(name.clone(), u64::MAX)).next().is_none() {
            workloads.delete(&name);
            return Ok(());
        }
    }
    record.sequence += 1;
    record.progress = plan.progress;
    record.versions.retain(|version, _| !plan.unused_versions.contains(version));
    workloads.insert(&name, &record);
    Ok(())
}

fn observe(state: &State<'_>, presences: Vec<(String, Option<Presence>)>) {
    let nodes = state.table(NODES);
    for (instance, presence) in presences {
        match (nodes.get(&instance), presence) {
            (Some(node), Some(presence)) if node.presence != presence => {
                nodes.insert(&instance, &Node { presence, ..node });
            }
            (Some(node), None) if node.presence == Presence::Silent => nodes.delete(&instance),
            _ => {}
        }
    }
}
