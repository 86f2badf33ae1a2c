//! The segmented raft log: one vectored write and one `fdatasync` per group.
//!
//! `quorate-raft` implements openraft's log storage with this crate, which itself does not depend
//! on openraft. All disk access goes through [`quorate_seams::Disk`], so the same code runs on a
//! simulated disk that loses and tears writes.
//!
//! Invariants: nothing is acknowledged before it is synced; after the first failed write or sync
//! nothing more is acknowledged; opening a log verifies all of it, or fails.
//! A [`Survey`] then tells what is left of it.
//!
//! Checked at run time: a call that would violate an invariant is refused and changes nothing; a
//! broken invariant in the writer stops the log like a failed write, with [`Error::Poisoned`].
//!
//! | invariant | checked in |
//! |---|---|
//! | the next index follows the last one | `LogView::append`, [`Error::Gap`] |
//! | terms never decrease | `LogView::append`, [`Error::TermDecreased`] |
//! | only what is synced is acknowledged | `Segments::check_synced` |
//!
//! ```
//! use quorate_log::{Entry, Identity, LogId, Options, RaftLog};
//! use quorate_seams::SimDisk;
//! use quorate_types::{ClusterId, LogIndex, MemberId, Term};
//! use std::{path::Path, sync::mpsc};
//! let identity = Identity { cluster: ClusterId(7), member: MemberId(1) };
//! let disk = SimDisk::new();
//! let log = RaftLog::open(disk.shared(), Path::new("/log"), identity, Options::default())?;
//! let id = LogId { term: Term(1), index: LogIndex(1) };
//! let (done, durable) = mpsc::channel();
//! let entry = Entry { id, payload: "hello".into() };
//! log.append(vec![entry.clone()], Box::new(move |result| drop(done.send(result))))?;
//! assert_eq!(log.read(1..2)?, [entry], "readable at once");
//! durable.recv()??;
//! log.close();
//! let log = RaftLog::open(disk.shared(), Path::new("/log"), identity, Options::default())?;
//! assert_eq!(log.state().last, Some(id));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Features
//!
//! - `fuzzing`: Entry points for Quorate's fuzz targets.

mod error;
pub mod format;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzz;
mod log;
mod metainfo_file;
mod recovery;
mod rewrite;
mod scrub;
mod segments;
mod shared_log;
mod survey;
mod types;
mod view;
mod writer;

pub use error::Error;
pub use log::RaftLog;
pub use scrub::{ScrubPosition, Scrubbed};
pub use survey::Survey;
pub use types::{
    Done, Entry, Identity, LogId, LogState, MAX_CALL_BYTES, MAX_QUEUED_BYTES, Options, Stats,
};
