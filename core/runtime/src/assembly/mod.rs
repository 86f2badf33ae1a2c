//! The parts from which `quorate::Cluster` assembles its instance. Not a stable interface.

mod hosted;
#[cfg(feature = "raft")]
mod restore;
mod settings;

pub use crate::backend::{LocalMembers, start_all};
pub use crate::error::with_causes;
pub use crate::instance::Profile;
pub use hosted::HostedInstance;
#[cfg(feature = "raft")]
pub use restore::CheckedBackup;
pub use settings::StoreSettings;
