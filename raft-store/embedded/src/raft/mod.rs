//! Members of the replicated store.

mod autopilot;
mod backups;
mod encrypted;
mod grow;
mod local;
mod member;
mod membership;
mod metrics;
mod peer_launcher;
mod peer_member;
mod peers;
mod recovery;
mod restore_record;
#[cfg(feature = "s3")]
mod s3;
mod salvage;
mod server;
mod staging;
mod voters;

pub use autopilot::{Autopilot, AutopilotSettings, InstanceId, SeedLauncher};
#[doc(hidden)]
pub use autopilot::{MembershipObserver, MembershipView};
pub use backups::{BackupMetrics, BackupSchedule};
pub use encrypted::EncryptingLauncher;
pub use local::LocalLauncher;
pub use member::raft_member;
pub use membership::Membership;
pub use metrics::write_metrics;
pub use peer_launcher::PeerLauncher;
pub use peers::Peers;
#[cfg(feature = "s3")]
pub use s3::{S3Credentials, S3Options};
pub use salvage::salvage;
pub use server::{
    AdvertisedAddress, JoinClient, SERVER_TOKEN_PREFIX, SERVERS_KEY, Server, ServerClient,
    ServerLauncher, ServerSettings, ServerUrls, Unanswered,
};
pub use staging::finish_restore;
pub use voters::VoterPolicy;
