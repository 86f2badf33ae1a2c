//! Members of the replicated store.

mod local;
mod member;
mod membership;
mod metrics;
mod peer_launcher;
mod peers;

pub use local::LocalLauncher;
pub use member::raft_member;
pub use membership::Membership;
pub use metrics::write_metrics;
pub use peer_launcher::PeerLauncher;
pub use peers::Peers;
