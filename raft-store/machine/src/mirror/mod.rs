//! Local copies of tables, which are read without a request. Start with [`crate::Client::mirror`].
//!
//! Invariants: a snapshot has all changes of a command or none, in every table of the mirror. A later snapshot is never older.

mod feed;
mod handle;
mod index;
mod migrations;
mod pauses;
mod snapshot;
mod stale;
mod tables;
mod updates;
pub(crate) mod view;

pub use handle::Mirror;
pub use index::IndexSnapshot;
pub use snapshot::{Change, Snapshot};
pub use stale::Stale;
pub use tables::Tables;
pub use updates::{Update, Updates};
pub use view::View;
