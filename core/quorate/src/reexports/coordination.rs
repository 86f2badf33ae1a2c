//! Typed maps, locks and elections on the store.
//!
//! ```
//! use quorate::coordination::{Map, Session};
//! # #[tokio::main] async fn main() -> quorate::Result<()> {
//! let cluster = quorate::Cluster::builder().start().await?;
//! let builds = Map::<u64>::new(cluster.store(), "/builds/");
//! let session = Session::start(cluster.store(), std::time::Duration::from_secs(60)).await?;
//! let lock = session.lock("/locks/reset").await?;
//! // Applied only if the lock is still held.
//! lock.txn(quorate::store::Txn::ops([builds.put_op("main", &0)?])).await?;
//! lock.unlock().await?;
//! # cluster.shutdown().await }
//! ```

#[doc(inline)]
pub use quorate_coordination::{
    Changes, Election, Entry, Error, Event, Fence, Leader, Leadership, LockGuard, Map,
    RangeWatcher, Session, for_each_term, leader_found, leader_lost, while_leading,
};
