//! Explains the scheduler's decision about a pod.

use super::Cluster;
use quorate_scheduler::Explanation;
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
        let (scheduling, cache) = (self.parts.scheduler.clone(), self.cache().clone());
        move |pod| scheduling.as_ref()?.explain(&cache.snapshot(), pod)
    }
}
