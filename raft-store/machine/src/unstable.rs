//! Unstable: only for Quorate's own crates.

pub use crate::cluster_version::{CLUSTER_VERSION, allows_release_0_5};
pub use crate::inspection::Inspection;
pub use crate::reconcile::claim_term;
pub use crate::unannounced::Unannounced;
