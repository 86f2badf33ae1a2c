//! Members of the replicated store.

mod encrypted;
mod local;
mod member;
mod membership;
mod metrics;
mod peer_launcher;
mod peers;

pub use encrypted::EncryptingLauncher;
pub use local::LocalLauncher;
pub use member::raft_member;
pub use membership::Membership;
pub use metrics::write_metrics;
pub use peer_launcher::PeerLauncher;
pub use peers::Peers;
