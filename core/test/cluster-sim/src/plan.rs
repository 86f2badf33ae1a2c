//! The plan of a run: nodes, workloads and kinds of faults, all determined by the seed.

use crate::chaos::Fault;
use crate::disaster::Disaster;
use crate::workload::Workload;
use quorate_seams::{Host, Random};
use quorate_sim_hosts::Distances;
use std::time::Duration;

/// Time between two renewals of a node's lease. The times of nodes are a quarter of their defaults, because a run costs
/// more the longer it lasts.
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(2500);
/// How long a node's lease is valid.
pub(crate) const LEASE: Duration = Duration::from_secs(10);
/// How long workloads change and faults are injected.
pub(crate) const CHAOS: Duration = Duration::from_secs(60);
/// The CPUs of a node.
pub(crate) const CPUS: usize = 2;

/// All parameters of a run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) nodes: Vec<Host>,
    /// `None` if all machines are in one rack.
    pub(crate) distances: Option<Distances>,
    /// Whether the servers have their default timing, which makes a run more expensive.
    pub(crate) has_default_timing: bool,
    pub(crate) workloads: Vec<Workload>,
    /// A further Deployment, which is scaled to zero when it is idle.
    pub(crate) idling: Option<Workload>,
    /// Each kind is enabled independently, so that there are runs with rare combinations.
    pub(crate) faults: Vec<Fault>,
    /// The longest time between two faults.
    pub(crate) fault_gap: Duration,
    /// Whether a machine fails for good when the other faults end.
    pub(crate) loses_machine: bool,
    /// They happen one after another, among the other faults.
    pub(crate) disasters: Vec<Disaster>,
    /// Whether the caches of controllers lag behind the store.
    pub(crate) has_slow_caches: bool,
    /// How far a member may lag before it needs a snapshot.
    pub(crate) keep_entries: u64,
}

impl Plan {
    pub(crate) fn draw(seed: u64, random: &dyn Random) -> Self {
        let percent = random.pick(&[0, 15, 15, 35, 35, 35, 35, 60, 60, 100]);
        let mut plan = Self {
            nodes: (11..random.pick(&[14, 14, 15])).map(Host).collect(),
            workloads: Workload::draw_all(random),
            idling: None,
            distances: None,
            has_default_timing: false,
            faults: Fault::ALL.into_iter().filter(|_| random.chance(percent)).collect(),
            fault_gap: Duration::from_secs(random.pick(&[5, 12, 25])),
            loses_machine: random.chance(30),
            disasters: (0..random.pick(&[0, 0, 0, 1, 1, 2]))
                .map(|_| random.pick(&Disaster::ALL))
                .collect(),
            has_slow_caches: random.chance(30),
            keep_entries: random.pick(&[20, 1000]),
        };
        // By number, so that it is none of the seeds that tests and the README name for other reasons.
        if seed > 100 && seed.is_multiple_of(5) {
            plan.idling = Some(Workload::draw_idling(random));
            // A restore may undo a sleep or a waking.
            plan.disasters.clear();
            plan.workloads.truncate(1);
        } else if seed.is_multiple_of(3) {
            plan.distances = Some(Distances::of(seed));
            plan.has_default_timing = random.chance(40);
            plan.disasters.extend(random.chance(30).then_some(Disaster::OldDisk));
        }
        plan
    }

    /// The workload of a pod, whose name begins with that of the workload.
    pub(crate) fn workload_of(&self, pod: &str) -> Option<Workload> {
        self.workloads.iter().find(|workload| workload.owns(pod)).copied()
    }
}

/// Random choices.
pub(crate) trait Choices: Random {
    fn chance(&self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// One of the values, of which there must be at least one.
    fn pick<T: Clone>(&self, values: &[T]) -> T {
        values[usize::try_from(self.below(values.len() as u64)).unwrap_or(0)].clone()
    }

    /// A duration from a millisecond to the limit.
    fn up_to(&self, limit: Duration) -> Duration {
        Duration::from_millis(1 + self.below(u64::try_from(limit.as_millis()).unwrap_or(0)))
    }
}

impl Choices for dyn Random {}
