//! The drivers' information about the node: its identifier and its topology.
//!
//! A driver's backend may start later than the agent, for example after a power failure. The agent
//! asks again until the driver responds, without holding up pods.

use super::{Driver, Drivers};
use crate::csi::NodeGetInfoResponse;
use futures::future::join_all;
use quorate_reconcile::Backoff;
use quorate_resources::Metadata;
use quorate_seams::timeout;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The annotation of the Node object with the drivers' identifiers for the node, as a kubelet
/// writes it.
const NODE_IDS: &str = "csi.volume.kubernetes.io/nodeid";
/// How long the agent waits for the drivers when it starts, so that the Node object has their
/// labels from the beginning.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(2);
/// The wait before a driver is asked again.
pub(super) const RETRY: Backoff =
    Backoff { base: Duration::from_secs(1), limit: Duration::from_secs(60) };

impl Drivers {
    /// Asks the driver until it has responded once.
    async fn query_node_info(&self, driver: &Driver) {
        let mut failures = 0;
        while driver.info.get().is_none() {
            let info = driver.driver.node_get_info();
            match self.answer(driver, "NodeGetInfo", info).await {
                Ok(info) => {
                    driver.info.get_or_init(|| info);
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot get the node's topology, trying again");
                    failures += 1;
                    self.node.seams.clock.sleep(RETRY.ceiling(failures)).await;
                }
            }
        }
    }

    /// Waits briefly for the drivers' information about the node.
    pub(crate) async fn await_node_info(self: &Arc<Self>) {
        timeout(&*self.node.seams.clock, STARTUP_TIMEOUT, self.clone().fetch_node_info()).await;
    }

    /// Asks the drivers until all have responded. The next heartbeat publishes the result.
    pub(crate) async fn fetch_node_info(self: Arc<Self>) {
        let all = self.all.borrow().clone();
        join_all(all.values().map(|driver| self.query_node_info(driver))).await;
    }

    /// The information of the drivers that have responded, by driver name.
    pub(super) fn infos(&self) -> impl Iterator<Item = (String, NodeGetInfoResponse)> {
        let all = self.all.borrow().clone();
        all.into_iter().filter_map(|(name, driver)| Some((name, driver.info.get()?.clone())))
    }

    /// The topology labels, with which volumes specify where they are accessible.
    pub(crate) fn labels(&self) -> BTreeMap<String, String> {
        self.infos().flat_map(|(_, info)| info.accessible_topology).collect()
    }

    /// The annotation with the drivers' identifiers for the node, if there are any.
    pub(crate) fn annotations(&self) -> BTreeMap<String, String> {
        let named = self.infos().filter(|(_, info)| !info.node_id.is_empty());
        let ids: BTreeMap<String, String> =
            named.map(|(name, info)| (name, info.node_id)).collect();
        let text = (!ids.is_empty()).then(|| serde_json::to_string(&ids).unwrap_or_default());
        text.map(|text| (NODE_IDS.to_owned(), text)).into_iter().collect()
    }

    /// Whether the Node object contains this information.
    pub(crate) fn are_shown(&self, node: &Metadata) -> bool {
        let has = |shown: &BTreeMap<String, String>, reported: BTreeMap<String, String>| {
            reported.iter().all(|(key, value)| shown.get(key) == Some(value))
        };
        has(&node.labels, self.labels()) && has(&node.annotations, self.annotations())
    }
}
