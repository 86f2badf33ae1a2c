//! Tables and indexes: their definitions, and how a command reads and writes them.

mod accessed;
mod edit;
mod index;
mod index_handle;
mod json;
mod key;
mod keyspace;
mod open;
mod query_keys;
mod rows;
mod sequence;
mod stored_row;
mod table;
mod table_handle;
mod types;
mod write;

pub(crate) use accessed::Accessed;
pub(crate) use edit::RowEdit;
pub use index::Index;
pub(crate) use index::IndexId;
pub use index_handle::IndexHandle;
pub(crate) use json::JsonTable;
pub use key::{AsKey, Prefix};
pub(crate) use keyspace::Keyspace;
pub(crate) use open::{Condition, OpenTable, RowWrite};
pub(crate) use query_keys::TableKeys;
pub use rows::Rows;
pub(crate) use stored_row::StoredRow;
pub use table::Table;
pub use table_handle::TableHandle;
pub(crate) use types::TableTypes;
