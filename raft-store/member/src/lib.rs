//! One member of the replicated store, assembled in-process: raft log, state, consensus and
//! network.
//!
//! This crate is the top layer of the store. It implements [`quorate_store::Store`]; etcd's gRPC
//! services and the control plane are built on it.
//!
//! Invariants: an acknowledged write is durable on a quorum and survives any crash of a minority;
//! an error says whether the request may have taken effect; a data directory that belongs to
//! another member, or whose log cannot be repaired, is refused and left untouched; a damaged state
//! ends the member, and is rebuilt when it starts.
//!
//! Without the feature `node` there is only [`MemberStore`], the same store without sockets, data
//! directory and RocksDB, for simulations and for applications that bring their own.
//!
#![cfg_attr(feature = "node", doc = "```no_run")]
#![cfg_attr(not(feature = "node"), doc = "```ignore")]
//! use quorate_member::{Member, MemberOptions};
//! use quorate_seams::Seams;
//! use quorate_store::{RangeRequest, Store, Txn};
//! use quorate_types::{ClusterId, MemberId};
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let listen = "127.0.0.1:0".parse()?;
//! let options = MemberOptions::new(ClusterId(7), MemberId(1), "/var/lib/quorate", listen);
//! let member = Member::start(options, Seams::system()).await?;
//! member.txn(Txn::put("greeting", "hello")).await?;
//! assert_eq!(member.range(RangeRequest::key("greeting")).await?.kvs[0].value, "hello");
//! member.shutdown().await?;
//! # Ok(()) }
//! ```
//!
//! # Features
//!
//! - `node` (default): A member as a process runs it: data directory, RocksDB, gRPC between members.
//! - `sockets`: Of that, only the description of a member's sockets, which needs no RocksDB.

mod authorized;
#[cfg(feature = "node")]
mod backup;
mod corrupt_alarm;
mod corruption_check;
mod custom;
#[cfg(feature = "node")]
mod data_dir;
#[cfg(feature = "node")]
mod delegate;
#[cfg(feature = "node")]
mod error;
mod events;
mod flows;
#[cfg(feature = "node")]
mod force_new_cluster;
mod identity;
mod idle_flush;
mod integrity;
mod leader_contact;
mod leases;
#[cfg(feature = "node")]
mod log_repair;
mod log_scrub;
mod maintenance;
#[cfg(feature = "node")]
mod measured;
#[cfg(feature = "node")]
mod member;
mod member_store;
mod membership;
#[cfg(feature = "node")]
mod memory;
mod metrics;
#[cfg(feature = "node")]
mod options;
#[cfg(feature = "node")]
mod peer_network;
#[cfg(feature = "sockets")]
mod peer_sockets;
#[cfg(feature = "node")]
mod platform;
mod quorum;
mod read_txn;
mod reads;
#[cfg(feature = "node")]
mod rebuild;
#[cfg(feature = "node")]
mod repair;
mod request_limit;
mod reserve;
#[cfg(feature = "node")]
mod restoring;
#[cfg(feature = "node")]
mod salvage;
mod service;
mod space;
mod space_recovery;
mod status;
mod store;
mod sweep;
#[doc(hidden)]
pub mod unstable;
mod version;
mod watch_set;
#[cfg(feature = "node")]
mod watchdog;
mod watching;

pub use authorized::Authorized;
#[cfg(feature = "node")]
pub use backup::{
    LoadFailure, REVISION_BUMP, Restore, restore, restore_at, restore_on, restore_with,
};
pub use custom::Executed;
#[cfg(feature = "node")]
pub use data_dir::{check_user, owner, owner_with_log};
#[cfg(feature = "node")]
pub use error::Error;
#[cfg(feature = "node")]
pub use force_new_cluster::force_new_cluster;
pub use integrity::Integrity;
#[cfg(feature = "node")]
pub use measured::Durations;
#[cfg(feature = "node")]
pub use member::Member;
pub use member_store::MemberStore;
pub use metrics::{Histogram, Metrics, Requests};
#[cfg(feature = "node")]
pub use options::MemberOptions;
#[cfg(feature = "sockets")]
pub use peer_sockets::PeerSockets;
#[cfg(feature = "node")]
pub use platform::Platform;
pub use quorate_mvcc::{
    Alarm, AlarmKind, AuthTables, Charge, Evaluation, HashKv, History, LeaderMachine, LeaderView,
    LoadError, Loaded, Loader, Loss, Machine, MachineEffects, MachineError, MachineView,
    Operations, ReadBudget, StoredLease,
};
pub use quorate_raft::{
    ClusterMember, Follower, LOG_DIRECTIVES, MembershipError, PeerHealth, PeerTraffic, Retention,
    Role, SnapshotTraffic, Timing,
};
#[cfg(feature = "node")]
pub use salvage::{SalvageOptions, SalvageReport, Salvaged, salvage};
pub use space::{Quota, WhenFull};
pub use watch_set::WatchSet;

/// Sockets and TLS of members and clients.
#[cfg(feature = "node")]
pub mod net {
    pub use quorate_transport::{
        Caller, ClientTls, KeepAlive, ListenError, PeerAuthority, PlaintextFallback, ServerTls,
        Serving, Socket, Sockets, TlsError, TlsOptions, TlsVersion, Url, UrlError, describe,
        self_signed, serve,
    };
}
