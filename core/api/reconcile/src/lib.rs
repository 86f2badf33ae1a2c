//! The reconcile runtime: a cache of all objects, a work queue, and reconcilers whose writes are rejected
//! once another leader is elected.
//!
//! Place: between the objects (`quorate-resources`) and everything that acts on them: the built-in
//! controllers, the scheduler, the node agent, the service proxy, and the reconcilers of applications.
//!
//! Invariants:
//! - A [`Snapshot`] holds every object of every kind at one revision; a later snapshot is never older.
//! - A [`Cache`] has synced. One that may not have is a [`SyncingCache`], which cannot be read until it has.
//! - A reconciler never runs twice at the same time for one key, and always sees its own last write.
//! - A reconciler is not called for an object of its own kind that does not fit the registered type.
//! - Reconcilers run on the Raft leader; each of their writes carries the leader's term.
//! - A reconciler that panics, loops or is expensive slows down itself, not the others.
//! - Nothing polls: without changes and deadlines the runtime is idle.
//!
//! ```
//! use quorate_reconcile::{Cache, Context, Error, Next, Reconciler, Watch};
//! use quorate_types::{GroupKind, ObjectKey};
//!
//! #[derive(Debug)]
//! struct Greeter;
//!
//! #[async_trait::async_trait]
//! impl Reconciler for Greeter {
//!     fn name(&self) -> &'static str {
//!         "greeter"
//!     }
//!     fn watches(&self) -> Vec<Watch> {
//!         vec![Watch::own(GroupKind::new("", "ConfigMap"))]
//!     }
//!     async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
//!         let kind = GroupKind::new("", "ConfigMap");
//!         let Some(_map) = cx.snapshot().object(&kind, key) else { return Ok(Next::Done) };
//!         Ok(Next::Done)
//!     }
//! }
//! ```

mod cache;
mod context;
mod error;
mod event;
mod event_recorder;
mod finalizer;
pub mod index;
mod leading;
mod own_writes;
pub mod queue;
mod reconciler;
mod runtime;
mod snapshot;
#[cfg(test)]
mod testing;
mod undecodable;
mod watch;

pub use cache::{Cache, CacheBuilder, Changes, Feeder, SyncingCache, Update};
pub use context::Context;
pub use error::Error;
#[expect(deprecated, reason = "the former name stays usable")]
pub use event::Occurrence;
pub use event::{EventBuilder, EventType};
pub use event_recorder::EventRecorder;
#[expect(deprecated, reason = "the former names stay usable")]
pub use event_recorder::{News, Recorder};
pub use leading::while_leading;
pub use quorate_seams::Backoff;
pub use reconciler::{Next, Reconciler};
pub use runtime::{Running, Runtime, RuntimeBuilder, RuntimeMetrics};
pub use snapshot::{CacheChange, Snapshot};
pub use watch::Watch;
