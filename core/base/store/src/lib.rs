//! The store contract: range, transaction, watch and lease over a revisioned key space.
//!
//! `raft-store/member` implements it in-process, [`MemoryStore`] is the reference implementation, and the suite in
//! `conformance` compares every other one with it.
//!
//! Invariants: the data model is etcd's (one revision per changing transaction, versions per key,
//! compares evaluated on the state before the transaction). Every error reports whether the request
//! may have taken effect ([`Error::certainty`]); no request is repeated without the caller's
//! knowledge.
//!
//! ```
//! use quorate_store::{MemoryStore, RangeRequest, Store, Txn};
//! # futures::executor::block_on(async {
//! let store = MemoryStore::new(quorate_seams::ManualClock::new());
//! store.txn(Txn::put("greeting", "hello")).await?;
//! let found = store.range(RangeRequest::key("greeting")).await?;
//! assert_eq!(found.kvs[0].value, "hello");
//! # Ok::<(), quorate_store::Error>(()) }).unwrap();
//! ```
//!
//! # Features
//!
//! - `conformance`: The conformance suite, for authors of stores.

mod auth;
mod auto_compaction;
#[cfg(any(test, feature = "conformance"))]
pub mod conformance;
mod error;
#[doc(hidden)]
pub mod join;
mod kv;
mod lease;
mod memory;
mod range;
mod shape;
mod store;
mod txn;
mod unavailability;
mod watch;
pub mod wrapper;

pub use auth::AuthError;
pub use auto_compaction::{AutoCompaction, auto_compact};
pub use error::{Certainty, Error};
pub use kv::KeyValue;
pub use lease::{LeaseGranted, LeaseTimeToLive};
pub use memory::MemoryStore;
pub use range::{
    Consistency, KeyRange, RangeRequest, RangeResponse, RevisionFilter, Sort, SortTarget,
};
pub use store::{SharedStore, Status, Store};
pub use txn::{
    Compare, CompareOp, CompareTarget, Op, OpResponse, PutOp, RequestId, Txn, TxnResponse,
};
pub use unavailability::Unavailability;
pub use watch::{Event, EventKind, ProgressRequester, WatchBatch, WatchRequest, WatchStream};
