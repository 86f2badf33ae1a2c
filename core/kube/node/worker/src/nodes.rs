//! All nodes of the cluster, for a node whose pods have network namespaces of their own: their addresses lead to the
//! pods on other machines. Also for a node whose WebAssembly guests have to be kept from them.

use crate::network::{RETRY_INTERVAL, StreamedObjects};
use quorate_agent::PodAddresses;
use quorate_api_client::Client;
use quorate_reconcile::{Cache, Feeder, SyncingCache};
use quorate_seams::SharedClock;
use quorate_types::{GroupKind, ObjectKey};
use std::sync::Arc;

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
    let own = own.wait_for_sync().await;
    if wait_for_node(&own, &name, |_| true).await == Pods::OnLoopback {
        feeder.mark_synced(&kind());
        wait_for_node(&own, &name, |pods| pods == Pods::Routed).await;
    }
    follow_stream(&client, feeder, &clock).await;
}

/// Fills a cache with all nodes where [`follow`] does not. `assigned` has the node's own cache and its name, if that
/// function runs too.
pub(crate) async fn follow_addresses(
    client: Client,
    feeder: Arc<Feeder>,
    assigned: Option<(SyncingCache, String)>,
    clock: SharedClock,
) {
    if let Some((own, name)) = assigned {
        let own = own.wait_for_sync().await;
        wait_for_node(&own, &name, |pods| pods == Pods::OnLoopback).await;
    }
    follow_stream(&client, feeder, &clock).await;
}

async fn follow_stream(client: &Client, feeder: Arc<Feeder>, clock: &SharedClock) {
    let mut streamed = StreamedObjects::new(feeder, kind());
    // The stream is refused until the node has registered.
    loop {
        streamed.follow_while_served(client, PATH, clock).await;
        clock.sleep(RETRY_INTERVAL).await;
    }
}

/// Where the pods of a node have their addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pods {
    OnLoopback,
    Routed,
}

/// Waits until the node exists and has the wanted kind of addresses.
async fn wait_for_node(own: &Cache, name: &str, is_wanted: fn(Pods) -> bool) -> Pods {
    let key = ObjectKey::cluster(name);
    let mut snapshot = own.snapshot();
    loop {
        if let Some(node) = snapshot.object(&kind(), &key) {
            let range =
                node.pointer("/spec/podCIDR").and_then(|range| range.as_str()?.parse().ok());
            let is_loopback = range.is_some_and(|range: PodAddresses| range.is_loopback());
            let pods = if is_loopback { Pods::OnLoopback } else { Pods::Routed };
            if is_wanted(pods) {
                return pods;
            }
        }
        snapshot = own.wait_for(snapshot.revision().next()).await;
    }
}
