//! Sends the existing objects to all reconcilers that start.
//!
//! All reconcilers receive the same objects, a few at a time: each object is decoded once for all
//! of them, and the start of a large cluster takes little more memory than normal operation.

use crate::{Cache, Update};
use quorate_types::Revision;
use std::sync::Arc;
use tokio::sync::mpsc::Sender;
use tokio::task::yield_now;

/// How many portions may be queued for a reconciler.
pub(super) const QUEUE_CAPACITY: usize = 2;

/// Sends the objects of one snapshot to all listeners, in portions, once the cache has reached a
/// revision. Listeners must have subscribed to the changes before.
pub(super) async fn show(cache: Arc<Cache>, from: Revision, listeners: Vec<Sender<Update>>) {
    let snapshot = cache.wait_for(from).await;
    for portion in snapshot.existing() {
        let update = Update { snapshot: snapshot.clone(), changes: portion.into() };
        for listener in &listeners {
            // An error means that the reconciler has stopped.
            let _ = listener.send(update.clone()).await;
        }
        // Lets other tasks run before more objects are decoded.
        yield_now().await;
    }
}
