//! Reads of tables and indexes by a client, outside of commands.

mod cursor;
mod index_client;
mod page;
mod range;
mod reader;
mod table_client;

pub use cursor::Cursor;
pub use index_client::IndexClient;
pub use page::Page;
pub use range::Query;
pub use table_client::TableClient;
