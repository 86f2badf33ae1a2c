//! Unstable: only for Quorate's own crates.

#[cfg(unix)]
pub use crate::service_manager::notify_service_manager;
pub use crate::spawner::{Spawner, become_system_thread, is_system_thread};
pub use crate::task::computing_takes_time;

/// Whether the caller runs in a simulated [`World`](crate::World).
#[must_use]
pub fn is_simulated() -> bool {
    crate::world::current().is_some()
}
