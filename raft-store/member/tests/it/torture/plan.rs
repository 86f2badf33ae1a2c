//! The fault of a cycle, generated from a seed.

use crate::process::Tuning;
use quorate_seams::{Random, SeededRandom};

/// The files that are affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultTarget {
    Log,
    State,
    Transfer,
}

impl FaultTarget {
    /// The part of a path that identifies these files.
    pub(super) fn directory(self) -> &'static str {
        match self {
            Self::Log => "/log/",
            Self::State => "/state/",
            Self::Transfer => "/transfer/",
        }
    }
}

/// The role of the victim when the fault occurs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Follower,
    Leader,
    /// It was down and receives a snapshot.
    Receiver,
    /// It is the leader and sends a snapshot to another member.
    Sender,
}

/// Whether the fault ends the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ends {
    Must,
    May,
    Never,
}

#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) role: Role,
    /// The victim as an offset from the leader.
    pub(super) offset: usize,
    pub(super) target: FaultTarget,
    /// The kind of system call.
    pub(super) calls: &'static str,
    /// The action, as in `faults.c`.
    pub(super) deed: String,
    /// Number of successful calls before the fault.
    pub(super) after: u64,
    /// Number of failing calls; 0 for all from then on.
    pub(super) times: u64,
    pub(super) ends: Ends,
    /// Options of the victim during and after the fault.
    pub(super) tuning: Tuning,
}

/// Small segments and frequent snapshots, so that every kind of call is frequent.
pub(super) fn tuning(random: &SeededRandom) -> Tuning {
    Tuning {
        after: *pick(random, &[30, 60, 120]),
        keep: *pick(random, &[10, 30]),
        segment: *pick(random, &[16 << 10, 64 << 10, 1 << 20]),
        ..Tuning::default()
    }
}

fn pick<'a, T>(random: &SeededRandom, from: &'a [T]) -> &'a T {
    let at = random.below(u64::try_from(from.len()).unwrap());
    &from[usize::try_from(at).unwrap()]
}

impl Plan {
    pub(super) fn draw(random: &SeededRandom, members: usize) -> Self {
        let alone = members == 1;
        let target = *pick(
            random,
            &[FaultTarget::Log, FaultTarget::Log, FaultTarget::State, FaultTarget::Transfer],
        );
        // A single member neither sends nor receives snapshots.
        let target =
            if alone && target == FaultTarget::Transfer { FaultTarget::Log } else { target };
        let role = match target {
            _ if alone => Role::Leader,
            FaultTarget::Transfer => *pick(random, &[Role::Receiver, Role::Sender]),
            _ => *pick(random, &[Role::Follower, Role::Leader]),
        };
        let calls = *pick(random, calls_of(target));
        let deed = pick(random, deeds_of(calls)).to_string();
        let deed = if deed == "delay:" {
            format!("delay:{}", pick(random, &[10, 50, 200, 1000]))
        } else {
            deed
        };
        let usual = usual_calls(target, calls);
        let after = match random.below(3) {
            0 => random.below(usual.min(4)),
            _ => random.below(usual),
        };
        let slow = deed.starts_with("delay") || deed == "short";
        let times = if slow { 1 + random.below(10) } else { *pick(random, &[1, 1, 0]) };
        let offset = usize::try_from(random.below(u64::try_from(members).unwrap())).unwrap();
        let mut tuning = tuning(random);
        if target == FaultTarget::Log && !matches!(calls, "write" | "sync") {
            // With the smallest segments, new ones are started most often.
            tuning.segment = 16 << 10;
        }
        let ends = ends(target, calls, &deed);
        Self { role, offset, target, calls, deed, after, times, ends, tuning }
    }

    /// Whether the process is killed without a message.
    pub(super) fn kills(&self) -> bool {
        self.deed == "kill" || self.deed == "late"
    }

    /// Whether no snapshot can arrive as long as the fault lasts.
    pub(super) fn keeps_away(&self) -> bool {
        self.role == Role::Receiver && self.times == 0 && self.ends == Ends::May
    }

    /// Whether the last line names the cause.
    pub(super) fn explains(&self, line: &str) -> bool {
        let cause = match &*self.deed {
            "enospc" => ["os error 28", "No space left on device", "NoSpace"],
            _ => ["os error 5", "Input/output error", "IO error"],
        };
        cause.iter().any(|cause| line.contains(cause))
    }
}

fn calls_of(target: FaultTarget) -> &'static [&'static str] {
    match target {
        FaultTarget::Log => {
            &["write", "write", "sync", "sync", "sync", "rename", "create", "allocate"]
        }
        FaultTarget::State => &["write", "sync", "sync", "rename", "create", "read"],
        FaultTarget::Transfer => &["write", "sync", "create", "read"],
    }
}

fn deeds_of(calls: &str) -> &'static [&'static str] {
    match calls {
        "write" => &["eio", "enospc", "short", "kill", "late"],
        "sync" => &["eio", "drop", "drop", "delay:", "delay:", "kill", "late"],
        "read" => &["eio"],
        _ => &["eio", "enospc", "kill", "late"],
    }
}

/// The approximate number of these calls within a few seconds.
fn usual_calls(target: FaultTarget, calls: &str) -> u64 {
    match (target, calls) {
        (FaultTarget::Log, "write" | "sync") => 300,
        (FaultTarget::Log, "rename") => 8,
        // Segments are recycled, so few are created.
        (FaultTarget::Log, _) => 2,
        (FaultTarget::State, "write" | "read") => 200,
        (FaultTarget::State, _) => 30,
        (FaultTarget::Transfer, _) => 8,
    }
}

/// A log that has failed once never continues. RocksDB may retry by itself, and the state can be
/// rebuilt; a failed snapshot is sent again.
fn ends(target: FaultTarget, calls: &str, deed: &str) -> Ends {
    match (target, calls, deed) {
        (_, _, "kill" | "late") => Ends::Must,
        (_, _, "short") => Ends::Never,
        (_, _, deed) if deed.starts_with("delay") => Ends::Never,
        (FaultTarget::Log, "write" | "sync" | "rename" | "create" | "allocate", _) => Ends::Must,
        _ => Ends::May,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_draws_the_same_plans() {
        let draw = || {
            let random = SeededRandom::new(7);
            (0..50).map(|_| format!("{:?}", Plan::draw(&random, 3))).collect::<Vec<_>>()
        };
        assert_eq!(draw(), draw());
    }
}
