//! Removes a terminating pod from Services before its containers are asked to stop.

use super::PodWorker;
use crate::network::NetworkMode;
use quorate_kinds::EndpointSlice;
use std::time::Duration;

/// Time for all nodes in a local network to learn that Services no longer route to a pod. Until then, the pod still
/// accepts connections.
const WITHDRAWAL: Duration = Duration::from_millis(200);

impl PodWorker {
    /// The minimum time before a terminating container is asked to stop, whatever its `preStop`
    /// hook does. It applies if the kernel routes Services to the pod, because the kernel does not
    /// try another pod when one refuses a connection.
    pub(super) fn withdrawal(&self) -> Option<Duration> {
        let record = &self.history.record;
        if !self.ends() || !matches!(self.managers.network.mode(), NetworkMode::Own(_)) {
            return None;
        }
        let address = record.pod_ip?.to_string();
        let snapshot = self.node.cache.snapshot()?;
        let serves = snapshot.list_in::<EndpointSlice>(&record.namespace).any(|slice| {
            let mut endpoints = slice.endpoints.iter().flatten();
            endpoints.any(|endpoint| endpoint.addresses.contains(&address))
        });
        serves.then(|| self.managers.lease.time_limit(WITHDRAWAL))
    }
}
