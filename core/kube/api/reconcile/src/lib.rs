//! The reconcile runtime: a cache of all objects, a work queue, and reconcilers whose writes are rejected
//! once another leader is elected.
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
//! use quorate_kinds::{ConfigMap, Namespace};
//! use quorate_reconcile::{Cache, Context, Error, Next, Reconciler, Runtime, Watch};
//! use quorate_resources::{Kind, Object, ObjectKey, Objects};
//! # use std::{sync::Arc, time::Duration};
//!
//! /// Gives every namespace a ConfigMap.
//! struct Settings;
//!
//! #[async_trait::async_trait]
//! impl Reconciler for Settings {
//!     fn name(&self) -> &'static str {
//!         "settings"
//!     }
//!     fn watches(&self) -> Vec<Watch> {
//!         vec![Watch::own(Namespace::group_kind())]
//!     }
//!     async fn reconcile(&self, cx: &Context, key: &ObjectKey) -> Result<Next, Error> {
//!         let (snapshot, map) = (cx.snapshot(), ObjectKey::namespaced(&key.name, "settings"));
//!         if snapshot.get::<Namespace>(key).is_some() && snapshot.get::<ConfigMap>(&map).is_none() {
//!             cx.objects().create(Object::new::<ConfigMap>(map)).await?;
//!         }
//!         Ok(Next::Done)
//!     }
//! }
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let seams = quorate_seams::Seams::system();
//! # let (clock, store) = (seams.clock.clone(), quorate_store::MemoryStore::new(seams.clock.clone()));
//! let objects = Objects::new(store, quorate_kinds::registry().into(), seams);
//! let cache = Cache::start(objects.clone()).await?;
//! let _running = Runtime::builder(objects.clone(), cache.clone()).reconciler(Arc::new(Settings)).start();
//!
//! objects.create(Object::new::<Namespace>(ObjectKey::cluster("shop"))).await?;
//! let map = ObjectKey::namespaced("shop", "settings");
//! assert!(cache.until(&clock, Duration::from_secs(60), |it| it.get::<ConfigMap>(&map)).await.is_some());
//! # Ok(()) }
//! ```

mod cache;
mod context;
mod error;
mod event;
mod event_recorder;
mod event_series;
mod finalizer;
pub mod index;
mod own_writes;
mod reconciler;
mod runtime;
mod snapshot;
#[cfg(test)]
mod testing;
mod undecodable;
mod watch;

#[doc(hidden)]
pub use cache::Subscription;
pub use cache::{Cache, CacheBuilder, Changes, Feeder, SyncingCache, Update};
pub use context::Context;
pub use error::Error;
pub use event::{EventBuilder, EventType};
pub use event_recorder::EventRecorder;
#[doc(hidden)]
pub use event_series::EventSeries;
pub use quorate_coordination::while_leading;
pub use quorate_seams::Backoff;
pub use quorate_workqueue::{Next, RuntimeMetrics, queue};
pub use reconciler::{Reconciler, Triggers};
pub use runtime::{Running, Runtime, RuntimeBuilder};
#[doc(hidden)]
pub use snapshot::StoredEntry;
pub use snapshot::{CacheChange, Snapshot};
pub use watch::Watch;
