//! Clock, tasks, randomness and disk: the one crate that may touch them.
//!
//! Every other crate receives clock, randomness and disk as values, so that a simulation controls time, every random
//! number and every unsynced byte. `clippy.toml` bans the functions of the standard library and tokio everywhere else.
//!
//! Invariants: production implementations are thin and independent of the product; nothing is
//! global, except that a thread knows which [`World`] runs on it, or which application it serves.
//!
//! ```
//! use quorate_seams::{Clock, ManualClock};
//! use std::time::Duration;
//! let clock = ManualClock::new();
//! let before = clock.now();
//! clock.advance(Duration::from_secs(3600));
//! assert_eq!(clock.now() - before, Duration::from_secs(3600));
//! ```
//!
//! # Features
//!
//! - `mutants`: Switches for deliberate bugs, which the simulations must find. Never turn it on in production.

mod backoff;
mod clock;
pub mod disk;
mod moment;
mod mutant;
mod ports;
mod random;
mod runtime_clock;
#[cfg(unix)]
mod service_manager;
mod spawner;
pub mod sync;
mod task;
mod thread;
#[doc(hidden)]
pub mod unstable;
mod world;

pub use backoff::Backoff;
pub use clock::{Clock, ManualClock, Monotonic, SharedClock, SystemClock, WallTime, timeout};
pub use disk::{Crash, Disk, DiskFile, OsDisk, SharedDisk, SimDisk};
pub use moment::{Moment, Sleep, entropy, sleep_until};
pub use mutant::bug;
#[cfg(feature = "mutants")]
pub use mutant::switch_bug;
pub use ports::unused_loopback;
pub use random::{OsRandom, Random, SeededRandom, SharedRandom};
pub use runtime_clock::RuntimeClock;
pub use task::{
    Detached, JoinError, Task, TaskSet, may_block, panic_message, spawn, spawn_blocking,
    spawn_detached, start_blocking, start_blocking_from_runtime,
};
pub use thread::{Thread, park_for};
pub use world::{Choice, Control, Host, Latency, Panicked, Stuck, World};

/// The seams that most components need, as one value.
#[derive(Clone, Debug)]
pub struct Seams {
    /// Time and timers.
    pub clock: SharedClock,
    /// Randomness.
    pub random: SharedRandom,
    /// Files.
    pub disk: SharedDisk,
}

impl Seams {
    /// The machine's own clock, entropy and file system.
    #[must_use]
    pub fn system() -> Self {
        Self {
            clock: SystemClock::shared(),
            random: std::sync::Arc::new(OsRandom),
            disk: std::sync::Arc::new(OsDisk),
        }
    }
}
