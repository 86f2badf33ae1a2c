//! Registers the cluster's range of loopback addresses on this machine, so that no other cluster uses it.
//!
//! The service proxy listens on these addresses, and so do pods unless the node was given others. If another cluster on
//! the machine owns the range, this is logged together with the remedy.

use quorate_api_client::Client;
use quorate_kinds::{Namespace, Service};
use quorate_network::{ClusterRange, DeclaredCidrs, RangeOwner, RangeRegistry};
use quorate_reconcile::{Snapshot, SyncingCache};
use quorate_resources::{Error, Kind};
use quorate_seams::SharedClock;
use quorate_types::{ObjectKey, Revision, Uid};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

/// Pause between two attempts to reach a server.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Registers the range, and again whenever the cluster moves to another one. `file` stands for the node's directory.
/// Runs for as long as it is polled.
pub(crate) async fn enter(
    client: Client,
    cache: SyncingCache,
    node: Ipv4Addr,
    declared: DeclaredCidrs,
    file: PathBuf,
    clock: SharedClock,
) {
    let Some(cluster) = cluster(&client, &clock).await else { return };
    let (registry, owner) = (RangeRegistry::shared(), RangeOwner { file, cluster: Some(cluster) });
    let (cache, mut entered) = (cache.wait_for_sync().await, None);
    let mut seen = Revision::NONE;
    loop {
        if let Some(range) = range(&cache.snapshot(), node, &declared)
            && entered != Some(range)
        {
            match registry.other_owner(range, &owner) {
                None => registry.enter(range, &owner),
                Some(other) => tracing::error!(%range, owner = %other.owner.data_dir().display(),
                    "another cluster on this machine uses the addresses of this node's cluster, so Services may lead to the wrong pods: if that cluster or its pods still run, uninstall it"),
            }
            entered = Some(range);
        }
        seen = cache.wait_for(seen.next()).await.revision();
    }
}

/// The id by which all data directories of one cluster are recognized; `None` if the servers do not let nodes read it.
async fn cluster(client: &Client, clock: &SharedClock) -> Option<Uid> {
    loop {
        match client.get(&Namespace::group_kind(), &ObjectKey::cluster("default")).await {
            Ok(namespace) => return namespace.metadata.uid,
            Err(Error::Store(_)) => clock.sleep(RETRY_INTERVAL).await,
            Err(error) => {
                tracing::info!(%error, "cannot register the cluster's addresses on this machine");
                return None;
            }
        }
    }
}

/// The default range, if the cluster's pods have it: that of the Services, or of the node as long as there are none.
fn range(snapshot: &Snapshot, node: Ipv4Addr, declared: &DeclaredCidrs) -> Option<ClusterRange> {
    // This one is never in a range that was added later.
    let api = snapshot.get::<Service>(&ObjectKey::namespaced("default", "kubernetes"));
    let services = api.into_iter().chain(snapshot.list::<Service>());
    let services = services.filter_map(|it| it.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok());
    let pods = declared.resolve(services.chain([node]))?.pods()[0];
    ClusterRange::containing(pods.first()).filter(|range| range.cidrs().pods() == [pods])
}
