//! The parts from which `quorate::Cluster` assembles its instance.
//!
//! Unstable: only for Quorate's own crates.

mod hosted;
#[cfg(feature = "raft")]
mod restore;
mod settings;

pub use crate::backend::{LocalMembers, start_all};
pub use crate::instance::Profile;
pub use hosted::HostedInstance;
pub use quorate_embedded::with_causes;
#[cfg(feature = "raft")]
pub use restore::CheckedBackup;
pub use settings::StoreSettings;
