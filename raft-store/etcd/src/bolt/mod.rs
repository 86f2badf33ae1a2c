//! bbolt's file format, in which etcd keeps its data: a reader and a bulk writer.
//!
//! The import and export of etcd snapshots is built on this module. It handles pages, trees and
//! nested buckets, knows nothing of etcd or Raft, and cannot change a file in place.
//!
//! Invariants: the reader validates everything. Whatever the bytes, it terminates, keeps no more
//! than a few pages in memory, does not panic, and reports damage with the page and the field. The
//! writer takes keys in ascending order, keeps one page per level of the tree, and writes the file
//! from start to end, which is why the input is measured first ([`Writer::measuring`]).
//!
//! ```
//! use quorate_etcd::bolt::{Database, Item, Layout, WriteError, Writer};
//!
//! fn fill<W: std::io::Write>(mut writer: Writer<W>) -> Result<Layout, WriteError> {
//!     writer.bucket(b"fruits")?;
//!     writer.pair(b"apple", b"green")?;
//!     writer.pair(b"plum", b"blue")?;
//!     writer.finish()
//! }
//! let layout = fill(Writer::measuring(4096))?;
//! let mut file = Vec::new();
//! fill(Writer::new(&mut file, layout)?)?;
//!
//! let database = Database::open(&file[..])?;
//! let fruits = database.bucket(b"fruits")?.expect("it was written");
//! let mut scan = database.scan(&fruits)?;
//! let Some(Item::Value(key, value)) = scan.next_item()? else { panic!("it was written") };
//! assert_eq!((key, value), (&b"apple"[..], &b"green"[..]));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod database;
mod error;
mod format;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod page;
mod scan;
mod source;
mod write;

pub use database::{Bucket, Database, Limits};
pub use error::{Error, WriteError};
pub use scan::{Item, Scan};
pub use source::Source;
pub use write::{Layout, Writer};
