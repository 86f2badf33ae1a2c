//! What the control plane learns about the node: its Node object, and its lease.

mod events;
mod heartbeat;
mod lease;
mod object;
mod resources;
mod throttle;

pub(crate) use heartbeat::Heartbeat;
pub(crate) use lease::NodeLease;
pub(crate) use object::{NodeStatusManager, Pressure, Readiness};
