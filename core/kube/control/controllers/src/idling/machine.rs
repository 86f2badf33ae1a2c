//! The phases of a workload that is scaled to zero when it is idle. Pure.

use quorate_seams::{Monotonic, bug};
use std::time::Duration;

/// The time for a change of a Service to reach all proxies, and for their reports to come back.
const GRACE: Duration = Duration::from_secs(2);
/// The bounds of the time between two checks whether the old pods are gone.
const MIN_POLL: Duration = Duration::from_millis(10);
const MAX_POLL: Duration = Duration::from_secs(1);

/// What the stored objects say about a workload.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observed {
    /// The idle time; `None` if it asks for none, or if not every connection would wake it.
    pub(super) idle_after: Option<Duration>,
    /// `spec.replicas`.
    pub(super) replicas: i64,
    /// Whether the controller has scaled it to zero, and has not woken it since.
    pub(super) is_asleep: bool,
    /// Whether pods from before that may still run.
    pub(super) has_old_pods: bool,
    /// Whether all its pods are available, and no rollout is in progress.
    pub(super) is_ready: bool,
    /// How long pods may take to become ready; `None` during a rollout, which a sleep would complete.
    pub(super) ready_deadline: Option<Duration>,
    /// Whether a proxy has reported connections.
    pub(super) has_connections: bool,
}

/// A new leader begins with the default, which costs no more than the idle time that has passed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct State {
    pub(super) phase: Phase,
    /// When the phase began.
    pub(super) since: Monotonic,
    /// When it was first not ready after its last connection. A pod that keeps crashing is ready now
    /// and then, so that does not reset it.
    first_unready: Option<Monotonic>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// Its replicas are left alone.
    #[default]
    Disabled,
    /// It is not ready, so no idle time passes.
    Starting,
    /// Idle time passes. It begins again with each report of connections.
    Active,
    /// Proxies hold new connections, and the pods still run.
    Draining,
    /// It is scaled to zero.
    Idle,
    /// It needs pods again, and waits until the old ones are gone.
    Waking,
}

impl State {
    pub(super) fn next(self, now: Monotonic, seen: &Observed) -> Self {
        let restarts = seen.has_connections || seen.is_asleep || self.phase == Phase::Disabled;
        let first_unready = self
            .first_unready
            .filter(|_| !restarts)
            .or((!seen.is_ready).then_some(now))
            .filter(|_| seen.ready_deadline.is_some());
        let has_failed = Self { first_unready, ..self }.fails_at(seen).is_some_and(|at| at <= now);
        let phase = self.phase.next(now - self.since, seen, has_failed);
        let begins = phase != self.phase || (phase == Phase::Active && seen.has_connections);
        Self { phase, since: if begins { now } else { self.since }, first_unready }
    }

    /// From then on, idle time passes even though it is not ready.
    fn fails_at(self, seen: &Observed) -> Option<Monotonic> {
        Some(self.first_unready? + seen.ready_deadline?)
    }

    /// When to call [`Self::next`] again, even if no change is reported.
    pub(super) fn timeout(self, now: Monotonic, seen: &Observed) -> Option<Duration> {
        match self.phase {
            Phase::Starting => Some(self.fails_at(seen)? - now),
            Phase::Active => Some((self.since + seen.idle_after?) - now),
            Phase::Draining => Some((self.since + GRACE) - now),
            // The workload's status shows the end of most pods, but not of those without a replica set.
            Phase::Waking => Some(((now - self.since) / 8).clamp(MIN_POLL, MAX_POLL)),
            Phase::Disabled | Phase::Idle => None,
        }
    }
}

impl Phase {
    /// The phase that follows when this one has lasted so long.
    fn next(self, lasted: Duration, seen: &Observed, has_failed: bool) -> Self {
        if seen.is_asleep {
            return match seen.idle_after {
                Some(_) if seen.replicas == 0 && !seen.has_connections => Self::Idle,
                _ if seen.has_old_pods && !bug("waking-ignores-old-pods") => Self::Waking,
                Some(_) => Self::Starting,
                None => Self::Disabled,
            };
        }
        let Some(idle_after) = seen.idle_after.filter(|_| seen.replicas > 0) else {
            return Self::Disabled;
        };
        match self {
            _ if !seen.is_ready && !has_failed && !bug("unready-pods-are-idle") => Self::Starting,
            _ if seen.has_connections => Self::Active,
            Self::Active if lasted >= idle_after => Self::Draining,
            Self::Draining if lasted < GRACE => Self::Draining,
            Self::Draining => Self::Idle,
            _ => Self::Active,
        }
    }

    pub(super) fn holds_connections(self) -> bool {
        matches!(self, Self::Draining | Self::Idle | Self::Waking)
    }
}
