//! The type [`Status`] and its parts. Their JSON has the same names.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The cluster as one instance sees it. It has keys and error messages, but no rows and no secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Status {
    /// What is wrong, the worst first.
    pub problems: Vec<Problem>,
    /// The name of the instance that has answered.
    pub instance: String,
    /// How far that instance has come.
    pub phase: Phase,
    /// The id of its cluster in hexadecimal, once it has one.
    pub cluster_id: Option<String>,
    /// The name of the leader.
    pub leader: Option<String>,
    /// How many more voters may fail at once; `None` without a leader that reports.
    pub failure_tolerance: Option<usize>,
    /// The members of the store, the live instances, and those that have gone within the last hour, by name.
    pub instances: Vec<InstanceStatus>,
    /// The largest copy of the store.
    pub store: Option<StoreStatus>,
    /// The placements that are open on this instance.
    pub placements: Vec<PlacementStatus>,
    /// All workloads, if this instance takes part in them.
    pub workloads: Vec<WorkloadSummary>,
    /// The state machines of this instance.
    pub machines: Vec<MachineStatus>,
    /// The reconcilers that fail for some rows.
    pub reconcilers: Vec<ReconcilerStatus>,
    /// The last 100 events that this instance has seen, the latest first.
    pub events: Vec<Event>,
}

/// Something that needs an operator, or soon may. The texts are for people, and change between releases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Problem {
    /// How bad it is.
    pub severity: Severity,
    /// What is wrong, and why.
    pub what: String,
    /// What to do.
    pub advice: String,
}

/// How bad a problem is. The worse one sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Severity {
    /// Requests fail, or will with the next failure of a voter.
    Critical,
    /// A part of the work is not done, or a margin is used up.
    Warning,
}

/// How far an instance has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Phase {
    /// Its start has not returned.
    #[default]
    Starting,
    /// It has started.
    Running,
    /// It hands over its vote and its items.
    Stopping,
    /// It has stopped.
    Stopped,
    /// Its start has failed, or it has [`failed`](crate::Instance::failed) since.
    Failed,
}

/// One instance of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct InstanceStatus {
    /// Its name, or its address while that is unknown.
    pub name: String,
    /// Where the others reach it.
    pub address: String,
    /// Its failure domain.
    pub zone: Option<String>,
    /// Its label `release`, which is for the version of your program.
    pub release: Option<String>,
    /// The release of Quorate that it runs.
    pub quorate_version: Option<String>,
    /// Whether it is there.
    pub state: InstanceState,
    /// Its part in the store, if it has the data.
    pub role: Option<Role>,
    /// How many entries of the leader's log that member lacks.
    pub lag: Option<u64>,
    /// For how many seconds it has been silent or gone.
    pub absent_seconds: Option<u64>,
    /// Why it has not answered the request for this status.
    pub error: Option<String>,
}

/// Whether an instance is there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum InstanceState {
    /// Without a leader, nobody can tell.
    #[default]
    Unknown,
    /// It answers, but has not completed its start.
    Starting,
    /// It works.
    Live,
    /// It gives its items away, and takes no new ones.
    Draining,
    /// It does not answer as a member of the store, or as a seed.
    Silent,
    /// Its lease has ended after a drain.
    Stopped,
    /// Its lease has ended without a drain.
    Lost,
}

/// The part of an instance that has a copy of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Role {
    /// It votes.
    Voter,
    /// It can take over a vote.
    Standby,
}

/// The size of the store on one instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct StoreStatus {
    /// Its size, with its history.
    pub bytes: u64,
    /// The size that it may reach.
    pub quota: u64,
    /// Whether it refuses to grow.
    pub is_full: bool,
}

/// One placement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PlacementStatus {
    /// Its name.
    pub name: String,
    /// Whether this instance is cut off, so that the numbers are those that it last knew.
    pub is_stale: bool,
    /// The number of its items.
    pub items: usize,
    /// Their replicas, by the names of the instances that serve it.
    pub owned: BTreeMap<String, usize>,
    /// The replicas without an owner.
    pub unowned: usize,
    /// The planned moves under way.
    pub moving: usize,
    /// The items whose tasks have failed lately.
    pub failing: usize,
}

/// One workload, without its allocations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct WorkloadSummary {
    /// Its name.
    pub name: String,
    /// `progressing`, `ready`, `succeeded`, `failed` or `removing`.
    pub state: String,
    /// The version that was applied last.
    pub version: u64,
    /// Its healthy programs, by the names of their instances.
    pub healthy: BTreeMap<String, usize>,
    /// Why it is not as it should be.
    pub message: Option<String>,
}

/// One state machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct MachineStatus {
    /// Its name.
    pub name: String,
    /// The active version, if there is one and the store answers.
    pub version: Option<u32>,
    /// Whether [`Client::hold_version`](crate::Client::hold_version) keeps it there.
    pub is_held: bool,
    /// The newest version that each live instance supports, by its name.
    pub supported: BTreeMap<String, u32>,
    /// The migrations and builds of indexes that have not finished, each with the reason if it is stuck.
    pub migrations: BTreeMap<String, Option<String>>,
    /// Why a timer has failed lately.
    pub timer_error: Option<String>,
}

/// A reconciler that fails for some rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ReconcilerStatus {
    /// Its name.
    pub name: String,
    /// For how many rows its last call has failed.
    pub failing: usize,
    /// The key and the error of the latest such call.
    pub error: Option<String>,
}

/// Something that has happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Event {
    /// When this instance saw it, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// What it was.
    pub text: String,
}
