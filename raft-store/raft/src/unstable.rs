//! Unstable: only for Quorate's own crates.

pub use crate::consensus::fitness::Vitals;
pub use crate::network::outages::{ADVISE_AFTER, WARN_AFTER};
pub use crate::overload::gate::{Gates, Traffic};
pub use crate::overload::{Flow, FlowOrigin, Load};
