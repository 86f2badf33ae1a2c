//! Services in the kernel, for pods with their own network namespaces: nftables rules built from
//! the same table as the proxy's.
//!
//! The proxy still listens on all addresses. It handles everything while the kernel does not accept
//! the rules, and in any case:
//!
//! - connections to and from pods that NetworkPolicies restrict, because it knows both ends;
//! - connections to pods in their node's network, and to endpoints outside the cluster;
//! - load balancers that admit only some clients;
//! - connections to loopback addresses, and to Services without a ready pod.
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

use crate::ClusterRange;
use crate::proxy::Shared;
use crate::table::{Changed, Frontend};
use desired::DesiredRules;
use kernel::Kernel;
use quorate_pod_network::{ServiceRules, Subnet};
use quorate_seams::spawn_blocking;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;

/// A change of the proxy's table.
#[derive(Debug)]
pub(crate) struct TableUpdate {
    pub(crate) changed: Changed,
    /// Whether the table is complete.
    pub(crate) is_whole: bool,
}

/// Keeps the rules in line with the table and the policies until the future is dropped.
pub(crate) async fn follow(shared: Arc<Shared>, mut updates: UnboundedReceiver<TableUpdate>) {
    let (clock, mut policies) = (Arc::clone(&shared.seams.clock), shared.policies.subscribe());
    let mut occupied = shared.occupied.subscribe();
    let (mut kernel, mut desired, mut cleared) =
        (Kernel::new(shared), DesiredRules::default(), None);
    let mut ports = desired.set_policies(&policies.borrow_and_update());
    ports.extend(desired.set_occupied(&occupied.borrow_and_update()));
    loop {
        let next = kernel.follow(&desired, &mut ports).await;
        if desired.addresses() != cleared {
            cleared = desired.addresses();
            remove_unused(cleared, desired.range).await;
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
            _ = policies.changed() => {
                ports.extend(desired.set_policies(&policies.borrow_and_update()));
            }
            _ = occupied.changed() => {
                ports.extend(desired.set_occupied(&occupied.borrow_and_update()));
            }
            () = resync => {}
        }
    }
}

/// Removes the rules that earlier processes have left for a cluster that now only uses the proxy.
pub(crate) async fn yield_to_proxy(mut updates: UnboundedReceiver<TableUpdate>) {
    while let Some(TableUpdate { changed, .. }) = updates.recv().await {
        if let Some(addresses) = changed.keys().find_map(|frontend| services_of(*frontend)) {
            return remove_unused(Some(addresses), None).await;
        }
    }
}

/// Removes rules that earlier processes have left for unused address ranges of the same cluster.
async fn remove_unused(addresses: Option<ClusterRange>, range: Option<ClusterRange>) {
    let all = addresses.into_iter().flat_map(ClusterRange::private);
    let former: Vec<ClusterRange> = all.filter(|it| Some(*it) != range).collect();
    let remove = move || {
        for range in former {
            // A process without the rights has never made any rules.
            if let Err(error) = ServiceRules::remove_abandoned(subnet(range)) {
                tracing::debug!(%error, %range, "cannot delete the nftables rules of an unused address range");
            }
        }
    };
    spawn_blocking(remove).await;
}

/// The range of the cluster, if the address is that of a Service.
fn services_of(frontend: Frontend) -> Option<ClusterRange> {
    let SocketAddr::V4(address) = frontend.address else { return None };
    let range = ClusterRange::containing(*address.ip())?;
    range.is_service_address(*address.ip()).then_some(range)
}

fn subnet(range: ClusterRange) -> Subnet {
    Subnet::new(range.node_subnet(0), 16)
}
