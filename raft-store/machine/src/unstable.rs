//! Unstable: only for Quorate's own crates.

pub use crate::inspection::Inspection;
pub use crate::reconcile::claim_term;
pub use crate::unannounced::Unannounced;
