//! Controllers: a [`Reconciler`] is called with the key of each object that has changed.
//!
//! ```
//! use quorate::{prelude::*, reconcile::Error};
//!
//! #[derive(Debug)]
//! struct Announcer(tokio::sync::mpsc::UnboundedSender<ObjectKey>);
//!
//! #[async_trait]
//! impl Reconciler for Announcer {
//!     fn name(&self) -> &'static str {
//!         "announcer"
//!     }
//!
//!     fn watches(&self) -> Vec<Watch> {
//!         vec![Watch::own(GroupKind::new("", "Secret"))]
//!     }
//!
//!     async fn reconcile(&self, _: &Context, key: &ObjectKey) -> Result<Next, Error> {
//!         self.0.send(key.clone()).map_err(Error::failed)?;
//!         Ok(Next::Done)
//!     }
//! }
//!
//! # #[tokio::main] async fn main() -> quorate::Result<()> {
//! let (sender, mut keys) = tokio::sync::mpsc::unbounded_channel();
//! let cluster = Cluster::builder().reconciler(Announcer(sender)).start().await?;
//! cluster.load("key.yaml", "{apiVersion: v1, kind: Secret, metadata: {name: key}}").await?;
//! assert_eq!(keys.recv().await, Some(ObjectKey::namespaced("default", "key")));
//! # cluster.shutdown().await }
//! ```

#[doc(inline)]
pub use quorate_reconcile::{
    Cache, CacheBuilder, CacheChange, Context, Error, EventType, Next, Reconciler, RuntimeMetrics,
    Snapshot, SyncingCache, Triggers, Watch, while_leading,
};
