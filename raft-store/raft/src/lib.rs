//! Consensus: adapts openraft to the log, the state and the wire formats of this workspace.
//!
//! This is the only crate that depends on openraft. Network crates implement [`Transport`] and
//! serve [`Inbound`].
//!
//! A part uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `error`, `options`, `transport` | what the caller provides and gets back |
//! | `backlog`, `incarnation`, `scratch`, `state_handle` | what all parts share of log and state |
//! | `fitness` | collects the evidence on members' disks, clocks and paths |
//! | `leader_lease` | keeps the promises under which a leader reads without asking |
//! | `peers` | knows round trips, and the time limits that follow from them |
//! | `overload` | shares the leader among senders, and refuses the commands that would be late |
//! | `task_bundle`, `runtime` | run openraft's tasks |
//! | `types`, `span`, `wire` | entries, votes and members, with their spans and byte formats |
//! | `release_check` | refuses members that are too old to work with |
//! | `lineage` | keeps a restored or forced cluster apart from its former members |
//! | `snapshot` | sends and receives the state |
//! | `node` | the openraft instance: stores and applies entries, follows leadership |
//! | `network` | calls other members, and detects a log that was rolled back |
//! | `linearizer`, `proposals` | at the leader, confirm reads, and batch commands into entries |
//! | `leader_client` | sends requests to the current leader |
//! | `consensus` | assembles a member, serves its requests, changes the membership, purges the log, lets an unfit leader give way |
//! | `starting`, `backup`, `rebuild`, `force_new_cluster` | back a member up, and act before it runs |
//! | `log_repair` | replaces a damaged log before the member runs |
//! | `replay` | applies a log to a salvaged state |
//! | `fuzz` | entry points of the fuzz targets |
//!
//! Invariants: no openraft type in the public interface, on disk or on the wire; nothing is
//! acknowledged before it is durable on a quorum; nothing is purged from the log before the state
//! that contains it is durable; every error says whether the request may have had an effect.
//!
//! These are checked at run time, where openraft calls the adapters. A violation stops the member
//! as a failed disk would, and [`Consensus::ended`] returns the reason:
//!
//! | invariant | checked in |
//! |---|---|
//! | a vote is never replaced by a lower one | `LogStore::save_vote` |
//! | the committed index never decreases | `LogStore::save_committed` |
//! | a committed entry is never truncated | `LogStore::truncate_after` |
//! | only committed entries are applied, and none is left out | `Applier::apply` |
//!
//! Log and state check their own invariants, see [`quorate_log`] and [`quorate_mvcc`].
//!
//! # Features
//!
//! - `fuzzing`: Entry points for Quorate's fuzz targets.

// The future that starts consensus contains openraft's futures, which nest deeply.
#![recursion_limit = "256"]

mod backlog;
mod backup;
mod consensus;
mod error;
mod fitness;
mod force_new_cluster;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod incarnation;
mod leader_client;
mod leader_lease;
mod lineage;
mod linearizer;
mod log_repair;
mod network;
mod node;
mod options;
mod overload;
mod peers;
mod proposals;
mod rebuild;
mod release_check;
mod replay;
mod runtime;
mod scratch;
mod snapshot;
mod span;
mod starting;
mod state_handle;
mod task_bundle;
mod transport;
mod types;
mod wire;

pub use backup::{Restored, backup_state, bootstrap_state, restore};
pub use consensus::admission::AdmittedCall;
pub use consensus::fitness::Vitals;
pub use consensus::inbound::decode_description;
pub use consensus::{Consensus, Parts};
pub use error::Error;
pub use force_new_cluster::force_new_cluster;
pub use log_repair::{LogRepair, RepairedLog};
pub use network::outages::{ADVISE_AFTER, LOG_DIRECTIVES, WARN_AFTER};
pub use node::leadership::Leadership;
pub use options::{Options, Retention, Timing};
pub use overload::gate::{Gates, Traffic};
pub use overload::{Flow, FlowOrigin, Load};
pub use peers::PeerHealth;
pub use rebuild::{FetchedState, Rebuild};
pub use replay::replay;
pub use snapshot::SnapshotTraffic;
pub use starting::StartingInbound;
pub use transport::{CallError, Inbound, Lane, Method, Peer, PeerTraffic, Transport};
pub use types::attempt::Attempt;
pub use types::members::{ClusterMember, Follower, MembershipChange, MembershipError, Role};

#[cfg(test)]
mod tests;
