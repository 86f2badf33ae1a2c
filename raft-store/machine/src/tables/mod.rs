//! Tables and indexes: their definitions, and how a command reads and writes them.

mod accessed;
mod equal_keys;
mod index;
mod index_handle;
mod index_order;
mod key;
mod keyspace;
mod lookup;
mod open;
mod query_keys;
mod rows;
mod sequence;
mod sorter;
mod stored_row;
mod table;
mod table_handle;
mod types;
mod write;

pub(crate) use accessed::Accessed;
pub(crate) use equal_keys::EqualKeys;
pub use index::Index;
pub(crate) use index::IndexId;
pub use index_handle::IndexHandle;
pub(crate) use index_order::IndexOrder;
pub use key::{AsKey, Prefix};
pub(crate) use keyspace::Keyspace;
pub(crate) use lookup::{Finder, Lookup, is_ambiguous};
pub(crate) use open::{Condition, OpenTable, RowWrite};
pub(crate) use query_keys::TableKeys;
pub use rows::Rows;
pub(crate) use sorter::{Entry, Sorter};
pub(crate) use stored_row::StoredRow;
pub use table::Table;
pub use table_handle::TableHandle;
pub(crate) use types::TableTypes;
