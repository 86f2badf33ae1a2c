//! Unstable: only for Quorate's own crates.

pub use crate::client::container_deadline::ContainerDeadline;
