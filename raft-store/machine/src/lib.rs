//! An application's own replicated state machines, with typed commands.
//!
//! Implement [`TableMachine`] or [`StateMachine`], register it with [`Machines`] on every member, and send it commands
//! with a [`Client`]. A `Cluster` does the wiring. [`testing`] runs a machine without a store.
//! Its state consists of [`Table`]s; a [`Schema`] adds [`Index`]es, [`Timer`]s and [`Migration`]s.
//! A [`Mirror`] keeps tables in the memory of any instance, and a [`Reconciler`] acts on their rows.
//!
//! Invariants: the state is ordinary keys below `/quorate/machines/<name>/`, so snapshots, backups
//! and hashes cover it. A command runs on the leader, and the log has only its effects, so no
//! release can change what an earlier one has acknowledged. No command runs before every member
//! supports its version, because any of them may lead next.
//!
//! ```
//! use quorate_machine::{Machines, State, StateMachine};
//! use quorate_store::{MemoryStore, SharedStore};
//!
//! /// Hands out numbers, one after the other, per name.
//! struct Tickets;
//!
//! impl StateMachine for Tickets {
//!     const NAME: &'static str = "tickets";
//!     type Command = String;
//!     type Response = u64;
//!     type Rejection = String;
//!     type Value = u64;
//!
//!     fn apply(&self, state: &mut State<'_, u64>, name: String) -> Result<u64, String> {
//!         let next = state.get(&name).unwrap_or(0) + 1;
//!         state.put(&name, &next);
//!         Ok(next)
//!     }
//! }
//!
//! # #[tokio::main] async fn main() -> Result<(), quorate_machine::Error> {
//! # let seams = quorate_seams::Seams::system();
//! let store: SharedStore = MemoryStore::new(seams.clock.clone());
//! let mut machines = Machines::default();
//! machines.add(Tickets);
//! let proposer = machines.in_memory(store.clone()).await?;
//! let tickets = machines.client::<Tickets>(store, proposer, &seams)?;
//! assert_eq!(tickets.execute("builds".to_owned()).await?, Ok(1));
//! # Ok(()) }
//! ```
//!
//! # Features
//!
//! - `raft`: Machines on the members of the replicated store.
//! - `member`: Of that, only the sending of commands through a member, which needs no RocksDB.

mod announcement;
mod apply;
mod client;
mod cluster_version;
mod delivery;
mod draft;
mod encode;
mod error;
mod growth;
mod hold;
mod inspection;
mod keys;
mod large_answers;
mod machine;
mod machines;
mod maintenance;
#[cfg(feature = "member")]
mod member_proposer;
mod memory;
pub mod mirror;
mod note;
mod open_tables;
#[doc(hidden)]
pub mod operator;
mod outdated;
mod overlay;
mod pace;
mod pages;
mod proposer;
mod query;
#[cfg(feature = "raft")]
mod raft;
mod readiness;
mod reconcile;
mod replay;
mod requests;
mod reset;
mod row_writes;
mod schema;
mod sessions;
mod source;
mod span;
mod state;
mod table_machine;
mod tables;
pub mod testing;
mod time;
mod timer;
mod unannounced;
#[doc(hidden)]
pub mod unstable;
mod versions;
mod waiting;
mod wire;

pub use announcement::Announcement;
pub use client::Client;
pub use error::Error;
pub use machine::StateMachine;
pub use machines::Machines;
pub use mirror::{IndexSnapshot, Mirror, Snapshot, Stale};
pub use open_tables::OpenTables;
pub use proposer::Proposer;
pub use query::{Cursor, IndexClient, Page, Query, TableClient};
pub use quorate_coordination::{Entry, Event, Fence};
pub use quorate_workqueue::{Next, RuntimeMetrics};
pub use reconcile::{Context, ReconcileError, Reconciler};
pub use requests::RequestId;
pub use schema::{Migration, Schema};
pub use state::State;
pub use table_machine::TableMachine;
pub use tables::{AsKey, Index, IndexHandle, Prefix, Rows, Table, TableHandle};
pub use timer::{Timer, TimerHandle};
pub use versions::check_versions;
