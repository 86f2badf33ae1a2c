//! Explains the scheduler's decision about a pod.

use super::Cluster;
use quorate_kinds::Pod;
use quorate_scheduler::{Explanation, explain};
use quorate_types::ObjectKey;

impl Cluster {
    /// Explains how the scheduler judges every node for a pod: which plugins filter a node out and why, the scores of
    /// the best nodes, which pods preemption would evict, and what would help. This changes nothing. `None` if there is
    /// no such pod, or if this cluster has no scheduler for it.
    #[must_use]
    pub fn explain(&self, pod: &ObjectKey) -> Option<Explanation> {
        self.explainer()(pod)
    }

    /// [`Self::explain`] as a function that does not borrow the cluster.
    pub(crate) fn explainer(
        &self,
    ) -> impl Fn(&ObjectKey) -> Option<Explanation> + Send + Sync + use<> {
        let scheduling = self.parts.scheduler.as_ref();
        let profiles = scheduling.map(|scheduling| scheduling.profiles.clone()).unwrap_or_default();
        let cache = self.cache().clone();
        move |pod| {
            let snapshot = cache.snapshot();
            let found = snapshot.get::<Pod>(pod)?;
            let name = found.spec.as_ref().and_then(|spec| spec.scheduler_name.as_deref());
            let name = name.unwrap_or("default-scheduler");
            let profile = profiles.iter().find(|profile| profile.name() == name)?;
            explain(&snapshot, pod, profile)
        }
    }
}
