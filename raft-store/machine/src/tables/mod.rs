//! Tables and indexes: their definitions, and how a command reads and writes them.

mod index;
mod index_handle;
mod key;
mod keyspace;
mod rows;
mod sequence;
mod stored_row;
mod table;
mod table_handle;
mod types;
mod write;

pub use index::Index;
pub(crate) use index::IndexId;
pub use index_handle::IndexHandle;
pub use key::{AsKey, Prefix};
pub(crate) use keyspace::Keyspace;
pub use rows::Rows;
pub(crate) use stored_row::StoredRow;
pub use table::Table;
pub use table_handle::TableHandle;
pub(crate) use types::TableTypes;
