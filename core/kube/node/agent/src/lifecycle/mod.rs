//! The life of one pod: what to do next, its probes and hooks, and what is recorded and reported of it.

pub(crate) mod crash_guard;
pub mod env;
#[cfg(test)]
pub(crate) mod fuzz;
pub mod hooks;
pub mod machine;
pub mod probe;
pub(crate) mod requirements;
pub mod status;
pub(crate) mod status_manager;
