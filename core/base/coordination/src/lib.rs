//! Typed maps, locks and elections on any [`quorate_store::Store`], without Kubernetes' types.
//!
//! | to | use |
//! |---|---|
//! | share typed values, change them atomically, follow them | [`Map`] |
//! | keep a local copy of any keys, in whole revisions | [`RangeWatcher`] |
//! | own something for as long as this process lives | [`Session`] |
//! | exclude others, and reject the writes of a former holder | [`Session::lock`] |
//! | choose one of several processes, and tell the others which | [`Election`] |
//! | run something only on the Raft leader | [`while_leading`] |
//!
//! Invariants: locks and elections use the keys of etcd's recipes, so they work together with
//! `etcdctl lock`, `etcdctl elect` and Go's package `concurrency`. A write whose outcome is unknown
//! is repeated only with a request id, so that it is applied once.
//!
//! ```
//! use quorate_coordination::{Map, Session};
//! use quorate_store::{MemoryStore, SharedStore, Txn};
//! use std::time::Duration;
//! # #[tokio::main] async fn main() -> Result<(), quorate_coordination::Error> {
//! let store: SharedStore = MemoryStore::new(quorate_seams::SystemClock::shared());
//! let builds = Map::<u64>::new(store.clone(), "/builds/");
//! builds.update("main", |count| Some(count.unwrap_or(0) + 1)).await?;
//!
//! let session = Session::start(store, Duration::from_secs(10)).await?;
//! let lock = session.lock("/locks/reset").await?;
//! // Applied only if the lock is still held.
//! lock.txn(Txn::ops([builds.put_op("main", &0)?])).await?;
//! lock.unlock().await?;
//! # Ok(()) }
//! ```

mod carried;
mod claim;
mod election;
mod error;
mod fence;
mod leader_loss;
mod leading;
mod lock;
mod map;
mod presence;
mod range_watcher;
#[doc(hidden)]
pub mod retry;
mod session;
mod turns;
#[doc(hidden)]
pub mod unstable;

pub use carried::{keep_fence, unfenced};
pub use election::{Election, Leader, Leadership};
pub use error::Error;
pub use fence::Fence;
pub use leader_loss::{leader_found, leader_lost};
pub use leading::{for_each_term, while_leading};
pub use lock::LockGuard;
pub use map::{Entry, Event, Map};
pub use range_watcher::{Changes, RangeWatcher};
pub use session::Session;
