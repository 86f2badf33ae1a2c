//! The agent's side of a shim: starts it, calls it, and acts in its place when it is gone.

pub(crate) mod container_deadline;
mod ensure;
pub(crate) mod feed;
pub(crate) mod job;
pub(crate) mod job_shim;
mod lock;
mod offline;
pub(crate) mod pod;
pub(crate) mod session;
mod survivors;
