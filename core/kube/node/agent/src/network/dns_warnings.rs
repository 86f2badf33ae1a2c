//! Reports the parts of the ConfigMap `coredns-custom` that the node's DNS server ignores.

use crate::base::object::new_object;
use crate::context::NodeContext;
use crate::dns::Zone;
use crate::lifecycle::status::ContainerEvent;
use quorate_kinds::ConfigMap;
use quorate_reconcile::Snapshot;
use quorate_resources::Kind;
use quorate_seams::timeout;
use quorate_types::ObjectKey;
use std::time::Duration;

/// Time between two reports of the same faults; events expire.
const REPORT_PERIOD: Duration = Duration::from_secs(1800);

/// Reports after each change of the ConfigMap, until the future is dropped.
pub(super) async fn report(node: &NodeContext) {
    let kind = ConfigMap::group_kind();
    let mut changes = node.cache.wait_for_sync().await.changes().only_if(move |change| {
        change.kind == kind && Zone::depends_on_object(&change.kind, &change.key)
    });
    loop {
        let has_warned = warn(node, &changes.catch_up());
        let changed = async { changes.next().await.is_some() };
        let goes_on = if has_warned {
            timeout(&*node.seams.clock, REPORT_PERIOD, changed).await.unwrap_or(true)
        } else {
            changed.await
        };
        if !goes_on {
            return;
        }
    }
}

/// Writes the warnings to the log and to an event of the ConfigMap. Returns `false` if there are none.
fn warn(node: &NodeContext, snapshot: &Snapshot) -> bool {
    let kind = ConfigMap::group_kind();
    let key = ObjectKey::namespaced("kube-system", "coredns-custom");
    let Some(map) = snapshot.object(&kind, &key) else { return false };
    let mut zone = Zone::default();
    zone.update(snapshot, &kind, &key);
    if zone.warnings().is_empty() {
        return false;
    }
    let message = format!("Parts of coredns-custom have no effect: {}", zone.warnings().join("; "));
    tracing::warn!("{message}");
    let mut regarding = new_object("v1", "ConfigMap", key);
    regarding.metadata.uid.clone_from(&map.metadata.uid);
    node.events.record_about(regarding, ContainerEvent::warning("", "DNSConfigIgnored", message));
    true
}
