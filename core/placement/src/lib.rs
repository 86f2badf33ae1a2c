//! Gives items owners among the instances of a cluster, on any [`quorate_store::Store`].
//!
//! An instance has one [`Registration`], which keeps one lease alive. For each [`Placement`] that it
//! opens, it follows the items and their grants (`view`). If it serves the placement, it runs a task
//! for each item that it is given (`worker`), and may be elected to carry out what
//! `quorate-planner` decides (`controller`). The instance's `inventory` admits each task
//! to its resources. A planned move takes three writes:
//!
//! ```text
//! controller   creates the move                       the successor's task starts
//! successor    marks the move as ready                the owner's task ends
//! owner        rewrites the grant, deletes the move   `Assignment::acquire` returns
//! ```
//!
//! Invariants: a grant is attached to its owner's lease. Only the owner changes or deletes it, and
//! only after its task has ended; the controller merely creates grants that do not exist. So a grant
//! that an instance has not released is its own for as long as its lease lives, however outdated its
//! view is. Each write of a grant or a move compares the revisions on which it was decided, so it is
//! safe to repeat. A grant's epoch is the revision that wrote it, plus [`Options::epoch_offset`].
//! The one exception is that of [`Policy::fast_failover`], with which others may delete a grant (`takeover`).
//!
//! Any instance can call an item's owner, by [`Placement::to`] (`calls`). Each logs who comes and goes (`presence`), and
//! what moves (`transfers`).
//!
//! ```
//! use quorate_placement::{InstanceInfo, Options, Policy, Registration};
//! # #[tokio::main] async fn main() -> Result<(), quorate_placement::Error> {
//! let store = quorate_store::MemoryStore::new(quorate_seams::SystemClock::shared());
//! let instance = Registration::start(store, Options::new(InstanceInfo::new("a"))).await?;
//! let feeds = instance.placement::<u32, String>("feeds", Policy::new()).await?;
//! let _serving = feeds.serve(|assignment| async move {
//!     let grant = assignment.acquire().await;
//!     println!("reading {} in epoch {}", assignment.value(), grant.epoch());
//!     Ok(())
//! });
//! feeds.insert(&1, &"weather".to_owned()).await?;
//! assert_eq!(feeds.wait_for_owner(&1).await?.name(), "a");
//! instance.shutdown().await;
//! # Ok(()) }
//! ```
//!
//! # Features
//!
//! - `http`: A tower layer that passes requests to their owners.

mod assignment;
mod backoff;
mod calls;
mod context;
mod controller;
mod drain;
mod edit;
mod error;
mod event_log;
mod explanation;
mod follow;
mod grant;
mod holdings;
mod instance;
mod instance_changes;
mod inventory;
mod item;
mod item_type;
mod keys;
mod known_names;
mod lease;
mod load;
mod metrics;
mod names;
#[doc(hidden)]
pub mod operator;
mod options;
#[doc(hidden)]
pub mod overview;
mod owner;
mod owner_changes;
mod pin;
mod placement;
mod presence;
mod records;
mod registration;
mod replica_counts;
mod restore;
mod roster;
mod shape;
mod signal;
mod status;
mod succession;
mod takeover;
mod transfers;
#[doc(hidden)]
pub mod unstable;
mod view;
mod worker;
mod writes;

pub use assignment::{Assignment, Serving, TaskError};
#[cfg(feature = "http")]
pub use calls::http;
pub use calls::{
    CallError, CallErrorKind, Callee, Handlers, Handling, Method, Owned, Replies, Responder,
    StreamMethod,
};
pub use error::Error;
pub use explanation::Explanation;
pub use grant::{Grant, Observer};
pub use instance_changes::InstanceChange;
pub use load::Load;
pub use options::Options;
pub use owner::Owner;
pub use placement::Placement;
pub use quorate_planner::{InstanceInfo, Policy};
pub use registration::Registration;
pub use status::Status;
