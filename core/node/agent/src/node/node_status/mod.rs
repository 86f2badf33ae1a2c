//! What the control plane learns about the node: its Node object, and its lease.

mod events;
mod heartbeat;
mod object;
mod resources;
mod throttle;

pub(crate) use crate::context::lease::NodeLease;
pub(crate) use heartbeat::Heartbeat;
pub(crate) use object::{NodeStatusManager, Pressure, Readiness};
