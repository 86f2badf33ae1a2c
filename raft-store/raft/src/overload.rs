//! What happens when commands arrive faster than the cluster applies them.
//!
//! Each command belongs to a [`Flow`]. At its origin it passes a [`gate`], which limits what that
//! origin has in flight. On the leader it waits in a [`fair_queue`], in which the flows take turns.
//! Both take a burst whole, and measure how fast it [`drain`]s. Once that shows that commands would
//! be late, they refuse those, and stay short for as long as the overload lasts.
//!
//! Invariant: a command that is refused here has not run, and never will.

mod drain;
pub(crate) mod fair_queue;
pub(crate) mod gate;
pub(crate) mod refusals;
mod window;

use quorate_store::{Error, Unavailability};
use std::fmt::Display;
use std::time::Duration;

/// An overload counts as over once nothing has been refused for this long.
const RECOVERY: Duration = Duration::from_secs(1);

/// Commands that wait in the order of their arrival, and share the leader with other flows.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flow {
    /// Who has sent them.
    pub origin: FlowOrigin,
    /// Whether they keep the cluster running, such as leases, timers and grants. Such a flow gets as
    /// much of the leader as all flows of the application together.
    pub is_system: bool,
}

impl Flow {
    /// What this member sends to keep the cluster running.
    pub const SYSTEM: Self = Self { origin: FlowOrigin::Local, is_system: true };
}

/// The sender of a command.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum FlowOrigin {
    /// The clients of this member.
    #[default]
    Local,
    /// The controllers and the scheduler beside this member.
    Controllers,
    /// Another member by its id, or another instance by a random number. Commands without a
    /// ticket share the number 0.
    Remote(u64),
}

/// The commands that wait on one member, and those that it has refused.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// How many commands wait.
    pub queued: usize,
    /// How long the oldest of them has waited.
    pub delay: Duration,
    /// How many were refused since the start.
    pub refusals: u64,
}

impl Load {
    pub(crate) fn merge(self, other: Self) -> Self {
        Self {
            queued: self.queued + other.queued,
            delay: self.delay.max(other.delay),
            refusals: self.refusals + other.refusals,
        }
    }
}

/// Whether a request was refused because of an overload. Repeating it at once makes that worse.
pub(crate) fn is_overload(error: &Error) -> bool {
    Unavailability::of(error) == Some(Unavailability::TooManyRequests)
}

fn overloaded(cause: impl Display) -> Error {
    Unavailability::TooManyRequests.because(format_args!("the cluster is overloaded: {cause}"))
}
