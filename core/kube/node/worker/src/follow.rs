//! Watches everything that the node's agent and service proxy read, and fills their cache.
//!
//! The agent sees a pod only once the ConfigMaps, Secrets, PersistentVolumeClaims and RuntimeClass that it refers to
//! are in the cache, and the volumes of these claims. Otherwise its start would fail.

use crate::reflect::reflect;
use crate::remote::pods_of;
use crate::sources::{Source, Sources, volumes_in};
use quorate_api_client::{Client, Reflected, Reflector, Selection};
use quorate_kinds::{EndpointSlice, Node, Pod, Service, runtime_class};
use quorate_reconcile::Feeder;
use quorate_resources::{Kind, Object, pod};
use quorate_seams::{SharedClock, TaskSet};
use quorate_types::GroupKind;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::watch;

/// The kinds that have to be listed before the cache has synced.
pub(crate) fn kinds() -> [GroupKind; 4] {
    [Node::group_kind(), Service::group_kind(), EndpointSlice::group_kind(), Pod::group_kind()]
}

/// Starts all watches, which run until the set is dropped. `dir` is the node's directory: it may still contain volumes
/// that no pod uses.
pub(crate) fn start(
    client: &Client,
    feeder: Feeder,
    node: &str,
    dir: &Path,
    deleted: watch::Receiver<bool>,
    clock: &SharedClock,
) -> TaskSet {
    let (feeder, tasks) = (Arc::new(feeder), TaskSet::new());
    let own = Selection::of(Node::group_kind()).field("metadata.name", node);
    let services = Selection::of(Service::group_kind());
    let slices = Selection::of(EndpointSlice::group_kind());
    for selection in [own, services, slices] {
        let (client, feeder) = (client.clone(), Arc::clone(&feeder));
        tasks.spawn(reflect(client, feeder, selection, |_| true, watch::Sender::default()));
    }
    let sources = Sources::new(client.clone(), Arc::clone(&feeder), clock.clone());
    tasks.spawn(pods(client.clone(), pods_of(node), feeder, sources, volumes_in(dir), deleted));
    tasks
}

/// Mirrors the node's pods, and the objects that they refer to. While the node is deleted, it has none: others
/// may run in their place.
async fn pods(
    client: Client,
    selection: Selection,
    feeder: Arc<Feeder>,
    mut sources: Sources,
    left: BTreeSet<Source>,
    mut deleted: watch::Receiver<bool>,
) {
    let kind = Pod::group_kind();
    deleted.mark_changed();
    let mut reflector = Reflector::new(client.clone(), selection.clone());
    sources.fetch(left).await;
    loop {
        let news = tokio::select! {
            news = reflector.next() => Some(news),
            () = sources.claim_changed() => None,
            Ok(()) = deleted.changed() => {
                if *deleted.borrow_and_update() {
                    feeder.replace(&kind, |_| true, Vec::new());
                    // An agent that has started since would wait for them.
                    kinds().iter().for_each(|kind| feeder.mark_synced(kind));
                    reflector = Reflector::new(client.clone(), selection.clone());
                }
                None
            }
        };
        match news {
            Some(Reflected::Listed(list)) => {
                sources.fetch_custom_dns().await;
                sources.fetch(list.items.iter().flat_map(references).collect()).await;
                feeder.replace(&kind, |_| true, list.items);
            }
            Some(Reflected::Put(pod)) => {
                sources.fetch(references(&pod)).await;
                feeder.put(pod);
            }
            Some(Reflected::Deleted(pod)) => feeder.remove(&kind, pod.key()),
            None => sources.fetch(BTreeSet::new()).await,
        }
        let pods = feeder.snapshot();
        sources.retain(&pods.objects(&kind).flat_map(|pod| references(&pod)).collect());
    }
}

/// The objects that the agent reads for a pod.
fn references(pod: &Object) -> BTreeSet<Source> {
    pod::references(pod).into_iter().chain(runtime_class::reference(pod)).collect()
}
