//! Unstable: only for Quorate's own crates.

pub use crate::carried::{FenceSource, TaskFence};
pub use crate::presence::Presence;
pub use crate::turns::Turns;
