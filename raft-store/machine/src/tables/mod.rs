//! Tables and indexes: their definitions, and how a command reads and writes them.

mod accessed;
mod index;
mod index_handle;
mod key;
mod keyspace;
mod query_keys;
mod rows;
mod sequence;
mod table;
mod table_handle;
mod types;
mod write;

pub(crate) use accessed::Accessed;
pub use index::Index;
pub(crate) use index::IndexId;
pub use index_handle::IndexHandle;
pub use key::{AsKey, Prefix};
pub(crate) use keyspace::Keyspace;
pub use rows::Rows;
pub use table::Table;
pub use table_handle::TableHandle;
pub(crate) use types::TableTypes;
