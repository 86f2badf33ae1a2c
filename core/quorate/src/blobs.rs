//! The cluster's blobs for nodes and clients, also in other processes.

#[cfg(feature = "worker")]
pub(crate) mod client;
#[cfg(feature = "server")]
pub(crate) mod paths;
pub(crate) mod store;

use crate::{BlobStore, NodeContext};
use quorate_images::Blobs;
use std::sync::Arc;

/// Where the API has them.
#[cfg(feature = "worker")]
const PATH: &str = "/quorate/blobs";

/// Where the executors of a node find `blob://` images.
#[derive(Clone, Default)]
pub(crate) struct BlobSource {
    /// For a node that shares no process with the store.
    pub(crate) remote: Option<Arc<dyn Blobs>>,
}

impl BlobSource {
    pub(crate) fn of(&self, node: &NodeContext) -> Option<Arc<dyn Blobs>> {
        match &node.store {
            Some(store) => Some(Arc::new(BlobStore::new(store.clone()))),
            None => self.remote.clone(),
        }
    }
}
