//! All nodes of the cluster, for a node whose pods have network namespaces of their own: their addresses lead to the
//! pods on other machines.

use crate::network::StreamedObjects;
use crate::reflect::reflect;
use quorate_agent::PodAddresses;
use quorate_api_client::{Client, Selection};
use quorate_reconcile::{Feeder, SyncingCache};
use quorate_seams::SharedClock;
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;
use tokio::sync::watch;

/// The stream of nodes, reduced to what leads to their pods.
const PATH: &str = "/quorate/network/nodes";

pub(crate) fn kind() -> GroupKind {
    GroupKind::new("", "Node")
}

/// Fills a cache with all nodes. As long as the node's pods have loopback addresses, it needs none of them.
pub(crate) async fn follow(
    client: Client,
    feeder: Arc<Feeder>,
    own: SyncingCache,
    name: String,
    clock: SharedClock,
) {
    let (own, key) = (own.wait_for_sync().await, ObjectKey::cluster(name));
    let mut snapshot = own.snapshot();
    loop {
        if let Some(node) = snapshot.object(&kind(), &key) {
            let range =
                node.pointer("/spec/podCIDR").and_then(|range| range.as_str()?.parse().ok());
            if !range.is_some_and(|range: PodAddresses| range.is_loopback()) {
                break;
            }
            feeder.mark_synced(&kind());
        }
        snapshot = own.wait_for(snapshot.revision().next()).await;
    }
    drop(snapshot);
    let mut streamed = StreamedObjects::new(Arc::clone(&feeder), kind());
    streamed.follow_while_served(&client, PATH, &clock).await;
    drop(streamed);
    // Servers of earlier releases have only whole objects.
    reflect(client, feeder, Selection::of(kind()), |_| true, watch::Sender::default()).await;
}
