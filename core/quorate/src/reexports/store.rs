//! The key-value store, with etcd's model: revisions, transactions, watches and leases.
//!
//! ```
//! use quorate::store::{RangeRequest, Txn};
//! # #[tokio::main] async fn main() -> quorate::Result<()> {
//! let cluster = quorate::Cluster::builder().start().await?;
//! cluster.store().txn(Txn::put("/shop/greeting", "hello")).await?;
//! let found = cluster.store().range(RangeRequest::key("/shop/greeting")).await?;
//! assert_eq!(found.kvs[0].value, "hello");
//! # cluster.shutdown().await }
//! ```

#[doc(inline)]
pub use quorate_store::{
    AuthError, AutoCompaction, Certainty, Compare, CompareOp, CompareTarget, Consistency, Error,
    Event, EventKind, KeyRange, KeyValue, LeaseGranted, LeaseTimeToLive, MemoryStore, Op,
    OpResponse, ProgressRequester, PutOp, RangeRequest, RangeResponse, RequestId, RevisionFilter,
    SharedStore, Sort, SortTarget, Status, Store, Txn, TxnResponse, Unavailability, WatchBatch,
    WatchRequest, WatchStream, auto_compact, wrapper,
};
