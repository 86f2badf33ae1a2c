//! The outcome of a run.

use std::fmt;
use std::ops::Add;

/// The outcome of one seed. `Display` shows all of it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// A hash of which task ran when. It is the same in every replay.
    pub hash: u64,
    /// What was wrong; empty if nothing was. A run ends at its first violation.
    pub violations: Vec<Violation>,
    /// Faults, starts, exits and the application's own lines, each with its virtual time.
    pub events: Vec<String>,
    /// How much happened.
    pub counts: Counts,
}

/// A broken invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// Which one.
    pub invariant: Invariant,
    /// What was seen.
    pub message: String,
}

/// What every run checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Invariant {
    /// Never two clusters: all members have one cluster id, and all instances see one history of writes.
    OneCluster,
    /// Never two owners: a grant has ended before the next one of its replica begins, with a higher epoch. Only a
    /// paused process may still hold a grant, which must be invalid by its own clock.
    OneOwner,
    /// No fenced write of a former owner is applied once its successor has the grant.
    Fencing,
    /// Everything is placed in the end, and nothing moves.
    Placed,
    /// No instance fails by itself. In the end all of them serve, and lost voters are replaced.
    Recovery,
    /// No task panics, and so no assertion of the application fails.
    NoPanic,
    /// Some requests of the application succeed, all return, its check passes, and it reports no failure.
    Application,
    /// Every process exits within [`stop_timeout`](crate::Simulation::stop_timeout) after SIGTERM, not counting the
    /// time for which it is paused or its disk is slow.
    ///
    /// This and the next two are checked if the simulation allows [`Restart`](crate::Fault::Restart),
    /// [`Replace`](crate::Fault::Replace), [`Scale`](crate::Fault::Scale) or [`StopAll`](crate::Fault::StopAll).
    StopEnds,
    /// No orderly stop costs the majority while the leader and enough spare instances with the data can be reached.
    Majority,
    /// In a run without other faults, no command of an instance that keeps running fails during an orderly stop, as
    /// long as enough instances with the data keep running to be a majority.
    Commands,
    /// While one host is half broken, each of the others gets a command through within ten election timeouts. New
    /// timers fire after a wrong clock, and under overload at least half of what can be applied is acknowledged.
    ///
    /// This and the next are checked in runs with [`StalledDisk`](crate::Fault::StalledDisk),
    /// [`OneWay`](crate::Fault::OneWay), [`LostLargePackets`](crate::Fault::LostLargePackets),
    /// [`WrongClock`](crate::Fault::WrongClock) or [`Overload`](crate::Fault::Overload), while that is the only fault.
    Availability,
    /// An instance with a stalled disk or a wrong clock does not lead after ten election timeouts. No leader is deposed
    /// for overload, or when all disks are equally slow.
    Leadership,
}

/// Statistics, which show whether a run did enough to prove anything. Those of several runs can be added.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    /// Faults and operations.
    pub faults: u64,
    /// Starts of processes.
    pub starts: u64,
    /// Disks that were lost, with or without their hosts.
    pub lost_disks: u64,
    /// Restores.
    pub restores: u64,
    /// Orderly stops that have ended.
    pub stops: u64,
    /// Those of voters that could reach the leader and enough spares, so that [`Invariant::Majority`] applied.
    pub stops_with_spare: u64,
    /// Commands to which [`Invariant::Commands`] applied.
    pub commands_during_stops: u64,
    /// Disks that were discarded after an orderly stop.
    pub discarded_disks: u64,
    /// Faults to which [`Invariant::Availability`] and [`Invariant::Leadership`] applied.
    pub availability_checks: u64,
    /// Grants that were acquired.
    pub grants: u64,
    /// Writes with the grant of a former owner that the simulation sent, and the store refused.
    pub fenced: u64,
    /// Requests of the application that succeeded.
    pub requests: u64,
    /// Requests of the application that failed.
    pub failed_requests: u64,
    /// Virtual seconds.
    pub seconds: u64,
    /// Polls of tasks.
    pub polls: u64,
}

impl Add for Counts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            faults: self.faults + other.faults,
            starts: self.starts + other.starts,
            lost_disks: self.lost_disks + other.lost_disks,
            restores: self.restores + other.restores,
            stops: self.stops + other.stops,
            stops_with_spare: self.stops_with_spare + other.stops_with_spare,
            commands_during_stops: self.commands_during_stops + other.commands_during_stops,
            discarded_disks: self.discarded_disks + other.discarded_disks,
            availability_checks: self.availability_checks + other.availability_checks,
            grants: self.grants + other.grants,
            fenced: self.fenced + other.fenced,
            requests: self.requests + other.requests,
            failed_requests: self.failed_requests + other.failed_requests,
            seconds: self.seconds + other.seconds,
            polls: self.polls + other.polls,
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.events.iter().try_for_each(|event| writeln!(f, "{event}"))?;
        write!(f, "seed {}, hash {:016x}, {:?}", self.seed, self.hash, self.counts)?;
        self.violations.iter().try_for_each(|violation| write!(f, "\nVIOLATION {violation}"))
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.invariant, self.message)
    }
}
