//! Services in the kernel, for pods with their own network namespaces: nftables rules built from
//! the same table as the proxy's.
//!
//! The proxy still listens for all addresses, and the rules redirect to it what they do not forward:
//!
//! - connections to endpoints that are not pods, unless the client is a pod;
//! - connections to the API, to loopback addresses, and to Services that scale to zero.
//!
//! While the kernel does not accept the rules, the proxy handles everything on the ports of the
//! Services themselves.
//!
//! A port of a node on which another program listens, such as a login server, stays that program's.
//!
//! Invariants:
//! - The rules outlive this process. The next process replaces them once it knows all Services and
//!   their endpoints.
//! - Rules that the kernel no longer lets this process change are removed, or replaced as soon as
//!   it accepts new ones.

mod desired;
mod kernel;

use crate::proxy::{Shared, next_snapshot};
use crate::table::Changed;
use crate::{ClusterRange, DeclaredCidrs};
pub(crate) use desired::DesiredRules;
use kernel::Kernel;
use quorate_pod_network::{ClusterCidrs, PodNetwork, ServiceRules};
use quorate_reconcile::Cache;
use quorate_seams::spawn_blocking;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;

/// A change of the proxy's table.
#[derive(Debug)]
pub(crate) struct TableUpdate {
    pub(crate) changed: Changed,
    /// Whether the table is complete.
    pub(crate) is_whole: bool,
}

/// Keeps the rules in line with the table, the policies and the ranges that are declared in `cache`
/// until the future is dropped.
pub(crate) async fn follow(
    shared: Arc<Shared>,
    cache: Arc<Cache>,
    mut updates: UnboundedReceiver<TableUpdate>,
) {
    let (clock, mut policies) =
        (Arc::clone(&shared.seams.clock), shared.dialer.policies.subscribe());
    let mut occupied = shared.listeners.occupied.subscribe();
    let (mut redirects, mut declarations) =
        (shared.listeners.redirects.subscribe(), cache.changes().only_if(DeclaredCidrs::concerns));
    let (mut kernel, mut desired, mut cleared) =
        (Kernel::new(shared), DesiredRules::default(), None);
    desired.set_declared(DeclaredCidrs::read(&declarations.catch_up()));
    let mut ports = desired.set_occupied(&occupied.borrow_and_update());
    loop {
        // In each round, so that no port gets an endpoint ahead of its policies.
        let table = Arc::clone(&policies.borrow_and_update());
        let here = table.has_policies().then(PodNetwork::machine_addresses).and_then(Result::ok);
        kernel.has_new_policies |= desired.set_policies(table, here.unwrap_or_default());
        let next = kernel.follow(&desired, &mut ports).await;
        if let Some(cidrs) = desired.cidrs.as_ref().filter(|it| Some(*it) != cleared.as_ref()) {
            remove_abandoned(former_ranges(cidrs)).await;
            cleared = Some(cidrs.clone());
        }
        let resync = async {
            match next {
                Some(next) => clock.sleep_until(next).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            update = updates.recv() => {
                let Some(mut update) = update else { return };
                while let Ok(more) = updates.try_recv() {
                    update.changed.extend(more.changed);
                    update.is_whole = more.is_whole;
                }
                desired.is_whole = update.is_whole;
                ports.extend(desired.change(update.changed));
            }
            _ = policies.changed() => {}
            _ = occupied.changed() => {
                ports.extend(desired.set_occupied(&occupied.borrow_and_update()));
            }
            _ = redirects.changed() => kernel.redirect(&redirects.borrow_and_update()),
            all = next_snapshot(&mut declarations, DeclaredCidrs::concerns) => {
                desired.set_declared(DeclaredCidrs::read(&all));
            }
            () = resync => {}
        }
    }
}

/// Removes the rules that earlier processes have left for a cluster that now only uses the proxy.
pub(crate) async fn yield_to_proxy(cache: Arc<Cache>, mut updates: UnboundedReceiver<TableUpdate>) {
    let mut desired = DesiredRules::default();
    while let Some(TableUpdate { changed, .. }) = updates.recv().await {
        desired.set_declared(DeclaredCidrs::read(&cache.snapshot()));
        desired.change(changed);
        if let Some(cidrs) = desired.cidrs.take() {
            let mut all = former_ranges(&cidrs);
            all.extend(Some(cidrs).filter(|cidrs| !cidrs.is_loopback()));
            return remove_abandoned(all).await;
        }
    }
}

/// The other private ranges that a cluster with default ranges may have had before.
fn former_ranges(cidrs: &ClusterCidrs) -> Vec<ClusterCidrs> {
    let own = cidrs.pods().first().and_then(|pods| ClusterRange::containing(pods.first()));
    let own = own.filter(|range| range.cidrs().id() == cidrs.id());
    let all = own.into_iter().flat_map(ClusterRange::private).map(ClusterRange::cidrs);
    all.filter(|other| other.id() != cidrs.id()).collect()
}

/// Removes the rules that earlier processes have left for these ranges.
async fn remove_abandoned(all: Vec<ClusterCidrs>) {
    let remove = move || {
        for cidrs in all {
            // A process without the rights has never made any rules.
            if let Err(error) = ServiceRules::remove_abandoned_in(&cidrs) {
                tracing::debug!(%error, ?cidrs, "cannot delete the nftables rules of an unused address range");
            }
        }
    };
    spawn_blocking(remove).await;
}
