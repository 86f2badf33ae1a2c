//! The checks of the [invariants](crate::Invariant).

mod history;
pub(crate) mod liveness;
mod owners;
mod probe;

pub(crate) use history::History;
pub(crate) use owners::Owners;
pub(crate) use probe::{Counter, Probe};
