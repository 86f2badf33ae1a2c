//! What is stored. `docs/reference/formats.md` lists the tables.

use super::Workload;
use crate::{Index, IndexSnapshot, Snapshot, Table};
use quorate_executor::JobSpec;
use quorate_supervisor::ProgramStatus;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The name of a workload, and a random id, which no restore makes ambiguous.
pub(super) type AllocationKey = (String, u64);

pub(super) const WORKLOADS: Table<String, Record> = Table::new("workloads");
pub(super) const ALLOCATIONS: Table<AllocationKey, Allocation> = Table::new("allocations");
/// By the name of the instance.
pub(super) const NODES: Table<String, Node> = Table::new("nodes");
/// The id of the cluster in which all deadlines from before its restore are known to have passed.
pub(super) const SETTLED: Table<(), u64> = Table::new("settled");
/// Only mirrors compute it.
const BY_INSTANCE: Index<AllocationKey, Allocation, String> =
    ALLOCATIONS.index("instance", |allocation| allocation.instance.clone());

pub(super) type Tables = (
    Table<String, Record>,
    Index<AllocationKey, Allocation, String>,
    Table<String, Node>,
    Table<(), u64>,
);
pub(super) const TABLES: Tables = (WORKLOADS, BY_INSTANCE, NODES, SETTLED);

/// All rows at one revision.
pub(super) struct Rows {
    pub(super) workloads: Snapshot<String, Record>,
    pub(super) allocations: IndexSnapshot<AllocationKey, Allocation, String>,
    pub(super) nodes: Snapshot<String, Node>,
    pub(super) settled: Snapshot<(), u64>,
}

/// A workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// Rises with each change by the application or the leader. It begins at random, so that no plan for a removed
    /// workload fits a later one of its name.
    pub(super) sequence: u64,
    /// The versions that are in use. It always has `applied` and [`Progress::target`].
    pub(super) versions: BTreeMap<u64, Workload>,
    /// The version that the application has asked for.
    pub(super) applied: u64,
    pub(super) last_version: u64,
    /// The longest deadline that any version has had.
    pub(super) longest_deadline: Duration,
    pub(super) is_removing: bool,
    pub(super) progress: Progress,
}

/// What the leader records of a workload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The version of new allocations: the applied one, unless its rollout has failed.
    pub(super) target: u64,
    /// The version to which a service returns if a rollout fails.
    pub(super) stable: Option<u64>,
    /// Why the rollout of the applied version has failed.
    pub(super) failure: Option<String>,
    /// Why an allocation cannot be created.
    pub(super) unplaced: Option<String>,
    /// The latest run of a batch or cron job.
    pub(super) run: Option<Run>,
    /// The time up to which a cron job's schedule is done, in seconds since the Unix epoch.
    pub(super) scheduled: Option<i64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) version: u64,
    /// The allocation of the present try.
    pub(super) allocation: Option<u64>,
    /// The allocation of a try that has failed only because its instance is silent, until another try begins.
    #[serde(default)]
    pub(super) lost: Option<u64>,
    pub(super) failures: u32,
    /// Why the last try has failed.
    pub(super) error: Option<String>,
    /// Set when it is over.
    pub(super) has_succeeded: Option<bool>,
}

/// One replica or try, bound to one supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Allocation {
    pub(super) version: u64,
    pub(super) replica: u32,
    /// The workload's sequence at its creation.
    pub(super) created: u64,
    pub(super) instance: String,
    pub(super) supervisor: String,
    /// Set if it runs at most once.
    pub(super) exclusive: Option<Exclusive>,
    pub(super) marks: Marks,
    /// Only its instance writes this.
    pub(super) report: Option<Report>,
}

/// Who may give an allocation a deadline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Exclusive {
    pub(super) deadline: Duration,
    /// Of the supervisor. A copy of its directory on another machine would start the allocation a second time.
    pub(super) incarnation: String,
    /// The id of the cluster. The one from which that was restored may have replaced the allocation.
    pub(super) cluster: u64,
}

/// What the leader changes in an allocation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Marks {
    /// It is never cleared.
    pub(super) is_stopping: bool,
    /// Set while it counts as lost: the workload's sequence when that began.
    pub(super) lost: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Report {
    /// Once the program has ended, this is final.
    Status(Box<ProgramStatus>),
    /// The instance will never start it, and takes no other of this version until it reports this one as stopped.
    Refused(String),
}

/// The supervisor of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Node {
    pub(super) registration: Registration,
    pub(super) presence: Presence,
}

/// What an instance says about its supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Registration {
    /// Random for each start of the instance. Reports of other processes are refused.
    pub(super) process: u64,
    pub(super) supervisor: String,
    pub(super) incarnation: String,
    /// The kind of each executor, and whether it is healthy.
    pub(super) executors: Vec<(String, bool)>,
    /// What an operator has to mend on its machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) problems: Vec<String>,
}

/// How the leader has last seen an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Presence {
    Serving,
    Draining,
    Silent,
}

type Snapshots = (
    Snapshot<String, Record>,
    IndexSnapshot<AllocationKey, Allocation, String>,
    Snapshot<String, Node>,
    Snapshot<(), u64>,
);

impl From<Snapshots> for Rows {
    fn from((workloads, allocations, nodes, settled): Snapshots) -> Self {
        Self { workloads, allocations, nodes, settled }
    }
}

impl Rows {
    pub(super) fn allocations_of(
        &self,
        workload: &str,
    ) -> impl Iterator<Item = (u64, &Allocation)> {
        let range = (workload.to_owned(), 0)..=(workload.to_owned(), u64::MAX);
        self.allocations.table().range(range).map(|((_, id), allocation)| (*id, allocation))
    }

    /// The version that an allocation runs. It is there until the allocation has ended.
    pub(super) fn version_of(&self, workload: &str, allocation: &Allocation) -> Option<&Workload> {
        self.workloads.get(workload)?.versions.get(&allocation.version)
    }

    /// Whether the supervisor of an allocation was there when the leader last looked.
    pub(super) fn is_attended(&self, allocation: &Allocation) -> bool {
        let node = self.nodes.get(&allocation.instance);
        node.is_some_and(|node| {
            node.presence != Presence::Silent && node.registration.holds(allocation)
        })
    }
}

impl Record {
    pub(super) fn workload(&self) -> &Workload {
        &self.versions[&self.applied]
    }
}

impl Allocation {
    pub(super) fn status(&self) -> Option<&ProgramStatus> {
        match &self.report {
            Some(Report::Status(status)) => Some(status),
            Some(Report::Refused(_)) | None => None,
        }
    }

    pub(super) fn refusal(&self) -> Option<&str> {
        match &self.report {
            Some(Report::Refused(reason)) => Some(reason),
            Some(Report::Status(_)) | None => None,
        }
    }

    /// Whether it is certain that it does not run, and never will.
    pub(super) fn has_ended(&self) -> bool {
        self.refusal().is_some() || self.status().is_some_and(|status| status.state.has_ended())
    }

    /// Whether it counts as one of its workload's replicas. A lost one that runs at most once cannot be replaced yet.
    pub(super) fn is_active(&self) -> bool {
        !self.has_ended()
            && !self.marks.is_stopping
            && (self.marks.lost.is_none() || self.exclusive.is_some())
    }

    /// Whether it was healthy at its last report, and is not given up.
    pub(super) fn is_healthy(&self) -> bool {
        self.marks == Marks::default() && self.status().is_some_and(|status| status.is_healthy)
    }

    /// Whether it runs at most once, and comes from a backup.
    pub(super) fn is_restored(&self, cluster: u64) -> bool {
        self.exclusive.as_ref().is_some_and(|exclusive| exclusive.cluster != cluster)
    }
}

impl Registration {
    /// Whether this supervisor is the one that runs an allocation of its instance.
    pub(super) fn holds(&self, allocation: &Allocation) -> bool {
        self.supervisor == allocation.supervisor
            && allocation.exclusive.as_ref().is_none_or(|it| it.incarnation == self.incarnation)
    }

    /// Whether the executor for a job is healthy; `None` if there is none.
    pub(super) fn health_for(&self, job: &JobSpec) -> Option<bool> {
        let suits = |kind: &String| job.runtime_class.as_ref().is_none_or(|class| class == kind);
        self.executors.iter().find(|(kind, _)| suits(kind)).map(|(_, is_healthy)| *is_healthy)
    }
}

/// The name of an allocation's program in its supervisor.
pub(super) fn program_name((workload, id): &AllocationKey) -> String {
    format!("{workload}.{id:016x}")
}
