//! Unstable: only for Quorate's own crates.

pub use crate::task::computing_takes_time;

/// Whether the caller runs in a simulated [`World`](crate::World).
#[must_use]
pub fn is_simulated() -> bool {
    crate::world::current().is_some()
}
