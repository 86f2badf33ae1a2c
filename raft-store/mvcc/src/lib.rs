//! The replicated state machine of the store: applies committed commands and answers reads and
//! watches.
//!
//! The raft glue passes committed log entries to this crate; the member reads, watches and manages
//! leases through it. The data model is etcd's. Revision keys and values are also stored in etcd's
//! format, so [`Mvcc::hash_kv`] is comparable with a real etcd. That history is the only copy of
//! a value; an index in memory finds it by key.
//!
//! A part uses only those above it in this table:
//!
//! | part | job |
//! |---|---|
//! | `version`, `error`, `loss`, `command`, `write_id` | what goes in and comes out |
//! | `lease`, `lease_changes` | track when leases expire |
//! | `budget`, `operations`, `space`, `installation` | count memory, operations, size, and the progress of a snapshot |
//! | `layout`, `codec` | encode what is stored, and what is sent |
//! | `db`, `overlay`, `index` | store the history, and find keys in it |
//! | `read`, `page`, `hash`, `auth` | read ranges, checksums, users and roles |
//! | `gaps`, `leader_machine`, `machine`, `options` | the application's commands, and options |
//! | `replay` | guards the entries that have a command instead of its effects |
//! | `apply` | turns entries into one batch of writes |
//! | `cache`, `published` | what readers see |
//! | `watch` | delivers events |
//! | `mvcc` | the state as one value, and the sweep of compacted revisions |
//! | `evaluator` | turns commands into effects, on the leader |
//! | `history`, `fuzz` | export, import, salvage and fuzz a whole state |
//!
//! Invariants: [`Mvcc::apply`] is a pure function of state and entries, without clock or
//! randomness. Every call writes one atomic batch that contains the applied index, and then
//! notifies watchers once; with [`Mvcc::apply_quietly`] the caller can first answer the requests
//! that wait for the result. Reads use snapshots and never block apply; apply never waits for a
//! watcher. The state is derived from the log: it is not synced on every write, and the log replays
//! what a crash has lost.
//!
//! Checked at run time before a batch is written; a violation returns [`Error::Invariant`] and
//! stops the member:
//!
//! | invariant | checked in |
//! |---|---|
//! | every write makes the revision one greater | `invariants::check_batch` |
//! | the compacted revision never decreases and never passes the current one | `invariants::check_batch` |
//! | the applied index never decreases | `invariants::check_batch` |
//! | the cluster's version never decreases | `invariants::check_batch` |
//! | a batch is written to the state that it was computed on | `invariants::check_order` |
//! | at most one batch is computed and not written while the next one is computed | `invariants::check_ahead` |
//! | the term of applied entries never decreases | `invariants::check_term` |
//!
//! ```
//! use quorate_mvcc::{ApplyEntry, Command, EntryKind, MemoryDb, Mvcc, Options};
//! use quorate_store::{RangeRequest, Txn};
//! use quorate_types::{LogIndex, Term};
//! use std::sync::Arc;
//!
//! let mvcc = Mvcc::open(Arc::new(MemoryDb::new()), Options::default())?;
//! let command = Command::Txn(Txn::put("greeting", "hello")).encode()?;
//! let entry =
//!     ApplyEntry { index: LogIndex(1), term: Term(1), kind: EntryKind::Command(command) };
//! mvcc.apply(vec![entry])?;
//! let found = mvcc.range(&RangeRequest::key("greeting"))?;
//! assert_eq!(found.kvs[0].value, "hello");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Features
//!
//! - `rocks` (default): The state database in production. Without it there is only the one in memory.
//! - `fuzzing`: Entry points for Quorate's fuzz targets.

mod apply;
mod auth;
mod budget;
mod cache;
mod codec;
mod command;
pub mod db;
mod error;
mod evaluator;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod gaps;
mod hash;
mod history;
mod index;
mod installation;
mod layout;
mod leader_machine;
pub mod lease;
mod lease_changes;
mod loss;
mod machine;
mod mvcc;
mod operations;
mod options;
mod overlay;
mod page;
mod published;
mod read;
mod replay;
mod space;
mod version;
mod watch;
mod write_id;

pub use apply::Growth;
pub use auth::{AuthGate, AuthTables};
pub use budget::{Charge, ReadBudget};
pub use codec::{LeaderCommand, begin_version, decode_outcome, encode_batch, encode_outcome};
pub use command::{Alarm, AlarmKind, Applied, ApplyEntry, Command, EntryKind, Outcome, Reply};
#[cfg(feature = "rocks")]
pub use db::{Inspection, RocksDb, RocksOptions};
pub use db::{MemoryDb, ScrubPosition, StateDb};
pub use error::{CodecError, Error, LoadError};
pub use evaluator::{EvaluatedBatch, Evaluator};
pub use hash::HashKv;
pub use history::{History, Loaded, Loader};
pub use installation::Installation;
pub use leader_machine::{Evaluation, LeaderMachine, LeaderView};
pub use lease::StoredLease;
pub use lease_changes::{LeaseChange, LeaseChanges, LeaseUpdate};
pub use loss::Loss;
pub use machine::{Machine, MachineEffects, MachineError, MachineView, Machines};
pub use mvcc::{Announcement, Mvcc, Prepared};
pub use operations::Operations;
pub use options::Options;
pub use replay::DigestLog;
pub use version::{OLDEST_VERSION, supported_version};
pub use watch::{WatchItem, WatchSet};
