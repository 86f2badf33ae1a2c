//! The life of one pod: its environment, its probes and hooks, and what is recorded and reported of it. The state
//! machine that decides what the pod does next is [`quorate_supervisor::machine`].

pub(crate) mod crash_guard;
pub(crate) mod env;
#[cfg(test)]
pub(crate) mod fuzz;
pub(crate) mod hooks;
pub(crate) mod probe;
pub(crate) mod requirements;
pub(crate) mod status;
pub(crate) mod status_manager;
