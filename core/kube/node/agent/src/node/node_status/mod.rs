//! What the control plane learns about the node: its Node object, and its heartbeats.

mod events;
mod heartbeat;
mod object;
mod resources;
mod throttle;

pub(crate) use heartbeat::Heartbeat;
pub(crate) use object::{NodeStatusManager, Pressure, Readiness};
