//! The checks of the [invariants](crate::Invariant).

pub(crate) mod availability;
mod disturbances;
mod history;
pub(crate) mod liveness;
mod membership;
mod owners;
mod probe;
mod stops;

pub(crate) use disturbances::{Disturbance, Disturbances};
pub(crate) use history::History;
pub(crate) use membership::Membership;
pub(crate) use owners::Owners;
pub(crate) use probe::{Counter, Probe};
pub(crate) use stops::Stop;
