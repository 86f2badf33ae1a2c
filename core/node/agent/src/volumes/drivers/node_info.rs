//! The drivers' information about the node: its identifier and its topology.
//!
//! A driver's backend may start later than the agent, for example after a power failure. The agent
//! asks again until the driver responds, without holding up pods.

use super::{Driver, Drivers};
use crate::csi::NodeGetInfoResponse;
use futures::future::join_all;
use quorate_reconcile::Backoff;
use quorate_resources::Metadata;
use quorate_seams::{SharedClock, timeout};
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

impl Driver {
    /// Asks the driver until it has responded once.
    async fn learn(&self, clock: &SharedClock) {
        let mut failures = 0;
        while self.info.get().is_none() {
            let info = self.driver.node_get_info();
            match self.answer(clock, "NodeGetInfo", info).await {
                Ok(info) => {
                    self.info.get_or_init(|| info);
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot get the node's topology, trying again");
                    failures += 1;
                    clock.sleep(RETRY.ceiling(failures)).await;
                }
            }
        }
    }
}

impl Drivers {
    /// Waits briefly for the drivers' information about the node.
    pub(crate) async fn await_node_info(self: &Arc<Self>) {
        timeout(&*self.node.seams.clock, STARTUP_TIMEOUT, self.clone().fetch_node_info()).await;
    }

    /// Asks the drivers until all have responded. The next heartbeat publishes the result.
    pub(crate) async fn fetch_node_info(self: Arc<Self>) {
        join_all(self.all.values().map(|driver| driver.learn(&self.node.seams.clock))).await;
    }

    /// The information of the drivers that have responded, by driver name.
    pub(super) fn infos(&self) -> impl Iterator<Item = (&String, &NodeGetInfoResponse)> {
        self.all.iter().filter_map(|(name, driver)| Some((name, driver.info.get()?)))
    }

    /// The topology labels, with which volumes specify where they are accessible.
    pub(crate) fn labels(&self) -> BTreeMap<String, String> {
        self.infos().flat_map(|(_, info)| info.accessible_topology.clone()).collect()
    }

    /// The annotation with the drivers' identifiers for the node, if there are any.
    pub(crate) fn annotations(&self) -> BTreeMap<String, String> {
        let named = self.infos().filter(|(_, info)| !info.node_id.is_empty());
        let ids: BTreeMap<&String, &String> =
            named.map(|(name, info)| (name, &info.node_id)).collect();
        let text = (!ids.is_empty()).then(|| serde_json::to_string(&ids).unwrap_or_default());
        text.map(|text| (NODE_IDS.to_owned(), text)).into_iter().collect()
    }

    /// Whether the Node object contains this information.
    pub(crate) fn are_shown(&self, node: &Metadata) -> bool {
        let has = |shown: &BTreeMap<String, String>, told: BTreeMap<String, String>| {
            told.iter().all(|(key, value)| shown.get(key) == Some(value))
        };
        has(&node.labels, self.labels()) && has(&node.annotations, self.annotations())
    }
}
