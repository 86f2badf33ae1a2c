//! The desired state of a pod.

use super::plan::{read_ephemeral, read_plan};
use crate::base::pod_spec::grace_seconds;
use crate::volumes::without_api_access;
use quorate_executor::Capabilities;
use quorate_kinds::k8s_openapi::api::core::v1::Pod;
use quorate_resources::Object;
use quorate_supervisor::hooks::Hooks;
use quorate_supervisor::machine::{ContainerPlan, PodPlan};
use quorate_supervisor::message::printable;
use quorate_types::ContextError;
use std::sync::Arc;
use std::time::Duration;

/// The desired state of a pod, as the control plane specifies it.
#[derive(Debug, Default)]
pub(super) struct DesiredPod {
    /// The pod's object as last received; `None` once it is deleted.
    pub(super) pod: Option<Arc<Pod>>,
    /// The same, but it stays when the object is deleted.
    pub(super) last_pod: Option<Arc<Pod>>,
    /// The plan that follows from the specification. It stays when the object is deleted.
    pub(super) plan: PodPlan,
    /// Containers that were added to the running pod.
    pub(super) ephemeral: Vec<ContainerPlan>,
    /// Set if the pod is being deleted: the grace period within which it has to terminate.
    pub(super) deleting: Option<Duration>,
}

impl DesiredPod {
    /// Takes over a new version of the pod's object. `executor` holds the capabilities of the pod's
    /// executor, or the reason why there is none. Returns the pod, or `None` if the object is not a
    /// valid pod.
    pub(super) fn update(
        &mut self,
        object: &Object,
        executor: Result<Capabilities, ContextError>,
    ) -> Option<Arc<Pod>> {
        let pod = match object.decode::<Pod>() {
            Ok(pod) => Arc::new(without_api_access(pod)),
            Err(error) => {
                self.plan.refused = Some(printable(&error.to_string()));
                return None;
            }
        };
        self.plan = read_plan(&pod, executor);
        self.ephemeral = read_ephemeral(&pod);
        if object.metadata.is_deleting() {
            let given = object.metadata.deletion_grace_period_seconds;
            let given =
                given.map_or_else(|| grace_seconds(&pod), |s| u64::try_from(s).unwrap_or(0));
            self.deleting = Some(Duration::from_secs(given));
        }
        self.pod = Some(Arc::clone(&pod));
        self.last_pod.clone_from(&self.pod);
        Some(pod)
    }

    /// Records that the pod's object is deleted: the pod has to terminate within this grace period,
    /// or within a shorter one that applied before.
    pub(super) fn remove(&mut self, grace: Duration) {
        self.deleting = Some(self.deleting.map_or(grace, |deleting| deleting.min(grace)));
        self.pod = None;
    }

    /// The lifecycle hooks of a container.
    pub(super) fn hooks(&self, container: &str) -> Option<&Hooks> {
        let mut containers = self.plan.containers();
        containers.find(|plan| plan.name == container).map(|plan| &plan.hooks)
    }
}
