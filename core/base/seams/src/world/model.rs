//! The types that describe a world.

use std::time::Duration;
use thiserror::Error;

/// A machine of the world. The harness decides what runs on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Host(pub u32);

impl Host {
    /// Where the harness itself runs; never crashes.
    pub const HARNESS: Self = Self(0);
}

/// How long blocking work takes: a random duration between the two, for each call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Latency {
    /// The least.
    pub min: Duration,
    /// The most.
    pub max: Duration,
}

impl Default for Latency {
    /// A quick solid-state disk: 50 to 400 µs.
    fn default() -> Self {
        Self { min: Duration::from_micros(50), max: Duration::from_micros(400) }
    }
}

/// Which of the tasks that can run is polled next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Choice {
    /// The one that has waited longest.
    Fifo,
    /// A random one.
    #[default]
    Any,
    /// Mostly the one that was woken last: starves the others for a while.
    Lifo,
}

/// A task that panicked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Panicked {
    /// Where.
    pub host: Host,
    /// The message of the panic.
    pub message: String,
}

/// Why a world cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Stuck {
    /// Nothing can run and no timer is set.
    #[error("deadlock at {now:?}: no task can run and no timer is set")]
    Idle {
        /// Virtual time.
        now: Duration,
    },
    /// The budget of polls is used up.
    #[error("budget of polls exhausted at {now:?}: tasks are still running after {polls} polls")]
    Busy {
        /// Virtual time.
        now: Duration,
        /// Polls so far.
        polls: u64,
    },
}
