//! The objects that a server serves.

use async_trait::async_trait;
use quorate_reconcile::Cache;
use quorate_resources::Objects;
use quorate_store::SharedStore;
use std::fmt::Debug;
use std::sync::Arc;

/// The space that a full store keeps for its control plane.
#[async_trait]
pub trait Reserve: Debug + Send + Sync {
    /// A store that accepts writes even when it is full; `None` if no member runs.
    async fn store(&self) -> Option<SharedStore>;

    /// The same objects in that store. All their requests go to one member, so do not keep them.
    async fn objects(&self, objects: &Objects) -> Objects {
        self.store().await.map_or_else(|| objects.clone(), |store| objects.over(store))
    }
}

/// The objects of a running cluster.
#[derive(Clone, Debug)]
pub struct Storage {
    pub(crate) objects: Objects,
    pub(crate) cache: Arc<Cache>,
    pub(crate) reserve: Arc<dyn Reserve>,
}

impl Storage {
    /// The objects, their cache, and the reserve for what a starting server must write.
    pub fn new(objects: Objects, cache: Arc<Cache>, reserve: Arc<dyn Reserve>) -> Self {
        Self { objects, cache, reserve }
    }
}
