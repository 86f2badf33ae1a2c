//! The store members that run in an application's process: in memory, all on disk in one process, or one of several
//! that have a process each.
//!
//! A [`MemberLauncher`] starts members in a data directory with a [`Layout`], and a
//! [`FailoverStore`] sends requests to any of them that answers. An `Autopilot` finds or founds a cluster from seeds, and runs
//! a member only while that cluster needs its vote. Nothing here knows objects or nodes.
//!
//! # Features
//!
//! - `remote`: The port between instances, and the store of those that are not members. It needs no RocksDB.
//! - `raft`: Members on disk, replicated with Raft.
//! - `s3`: Backups in S3.

// The future that starts a member contains the futures of every layer below it.
#![recursion_limit = "256"]
#![cfg_attr(not(feature = "raft"), allow(dead_code, reason = "only Raft members are kept on disk"))]

mod error;
mod failover;
mod launcher;
mod layout;
mod lock;
mod memory;
mod mirrored;
#[cfg(feature = "raft")]
mod raft;
#[cfg(feature = "remote")]
pub mod remote;
mod scratch;
mod settings;
#[doc(hidden)]
pub mod unstable;
mod waiting;

pub use error::Error;
#[doc(hidden)]
pub use error::with_causes;
pub use failover::{CloseOnDrop, FailoverStore};
pub use launcher::{MemberLauncher, Members, RunningMember};
pub use layout::{Identity, Layout};
pub use lock::DirLock;
pub use memory::MemoryLauncher;
#[cfg(feature = "raft")]
pub use raft::{
    AdvertisedAddress, Autopilot, AutopilotSettings, BackupMetrics, BackupSchedule,
    EncryptingLauncher, InstanceId, JoinClient, LocalLauncher, Membership, PeerLauncher, Peers,
    SERVER_TOKEN_PREFIX, SERVERS_KEY, SeedLauncher, Server, ServerClient, ServerLauncher,
    ServerSettings, ServerUrls, Unanswered, VoterPolicy, finish_restore, raft_member, salvage,
    write_metrics,
};
#[cfg(feature = "s3")]
pub use raft::{S3Credentials, S3Options};
pub use scratch::ScratchDir;
pub use settings::{MemberSettings, MemberTiming, StoreLimits};
