//! Export and import of the whole state in etcd's own format.
//!
//! For moving data between this store and etcd's files. The crate that uses this knows the layout
//! of those files.
//!
//! Invariants: an export shows the state at one moment, however long it takes, and as etcd's
//! finished compaction would have left it; exporting an imported state gives the same bytes.

mod auth;
mod export;
mod load;
#[cfg(feature = "rocks")]
mod salvage;

pub use export::History;
pub use load::{Loaded, Loader};
