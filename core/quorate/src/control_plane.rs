//! Agents and pods access objects on separate paths: see [`for_agent`] and `PodApi`.

#[cfg(feature = "server")]
mod agent_objects;
#[cfg(feature = "server")]
mod credentials;
#[cfg(feature = "server")]
mod endpoint_lease;
#[cfg(feature = "server")]
pub(crate) mod pod_api;
#[cfg(feature = "server")]
mod published;

#[cfg(feature = "server")]
pub(crate) use pod_api::PodApi;

use crate::Cluster;
use crate::{Cluster, store_full};
use quorate_resources::Objects;

/// The view of the control plane for an agent in this process.
#[cfg(feature = "server")]
pub(crate) fn for_agent(objects: Objects) -> impl quorate_agent::ControlPlane {
    agent_objects::AgentObjects::new(objects)
}

/// The view of the control plane for an agent in this process.
#[cfg(not(feature = "server"))]
pub(crate) fn for_agent(objects: Objects) -> impl quorate_agent::ControlPlane {
    objects
}

impl Cluster {
    /// The control plane for an [`Agent`](quorate_agent::Agent) that the application itself runs in this process. Its
    /// pods can reach the API like those of the cluster's own nodes.
    #[must_use]
    pub fn agent_control_plane(&self) -> impl quorate_agent::ControlPlane + use<> {
        for_agent(self.objects().clone())
    }
}
