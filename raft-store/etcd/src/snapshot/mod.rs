//! Moving data from and to etcd: snapshots that an etcd can be restored from, and new clusters from
//! an etcd's snapshot or data directory.
//!
//! The module `bolt` handles the file format, and the state exports and imports etcd's own encoding.
//! This module maps the data to etcd's buckets (`schema`).
//!
//! Invariants: the whole history is moved, so `HashKV` is the same before and after. A snapshot
//! shows the state at one moment, needs a limited amount of memory, and delays nothing if its
//! reader is slow. A foreign file is validated completely; errors name the position.

mod error;
mod export;
mod file;
mod import;
mod save;
mod schema;
mod stream;
mod wal;

pub use error::Error;
pub use file::{SnapshotFile, SnapshotStatus};
pub use import::{Imported, RevisionBump, import};
pub use save::save;
pub(crate) use stream::stream;
