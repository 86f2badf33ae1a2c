//! The statistics of a run.

/// Statistics of a run. They show whether the run did enough to prove anything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    /// Faults injected.
    pub faults: u64,
    /// Restores and forced clusters.
    pub restores: u64,
    /// Servers and commands that were refused, because they would have made a second cluster or member.
    pub refusals: u64,
    /// Containers started.
    pub starts: u64,
    /// Containers that agents have stopped.
    pub stops: u64,
    /// Pods deleted because their node was lost.
    pub evictions: u64,
    /// Containers killed at their failover deadline.
    pub deadlines: u64,
    /// Times that a Deployment got replicas again after it had been idle.
    pub wakings: u64,
    /// Revisions of the store.
    pub revisions: u64,
    /// Virtual seconds.
    pub seconds: u64,
    /// Polls of tasks.
    pub polls: u64,
}

impl Counts {
    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            faults: self.faults + other.faults,
            restores: self.restores + other.restores,
            refusals: self.refusals + other.refusals,
            starts: self.starts + other.starts,
            stops: self.stops + other.stops,
            evictions: self.evictions + other.evictions,
            deadlines: self.deadlines + other.deadlines,
            wakings: self.wakings + other.wakings,
            revisions: self.revisions + other.revisions,
            seconds: self.seconds + other.seconds,
            polls: self.polls + other.polls,
        }
    }
}
