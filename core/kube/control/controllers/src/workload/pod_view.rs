//! The pods of a workload, with totals over them. All pods are evaluated once, and after that only
//! changed ones.

use crate::objects::pods;
use crate::workload::cache::{Version, WorkloadCache};
use crate::workload::totals::Totals;
use quorate_reconcile::Snapshot;
use quorate_resources::Object;
use quorate_types::ObjectKey;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The data kept for one pod.
type CachedPod<V> = <<V as PodView>::Pods as Totals>::Item;

/// A workload at one moment, with everything that determines how it sees its pods.
pub(crate) trait PodView: Copy {
    /// The pods of the workload, by name.
    type Pods: Totals + Default;

    fn snapshot(&self) -> &Snapshot;

    fn workload(&self) -> &Object;

    /// All pods are evaluated again when this changes.
    fn version(&self) -> Version {
        Version::of(self.workload())
    }

    /// All pods that may belong to the workload.
    fn candidates(&self) -> impl Iterator<Item = Arc<Object>>;

    /// The initial state, without pods.
    fn none(&self) -> Self::Pods {
        Self::Pods::default()
    }

    /// Evaluates a pod; `None` if it does not belong to the workload. `before` is the result of its
    /// last evaluation.
    fn evaluate(
        &self,
        pod: &Arc<Object>,
        before: Option<&CachedPod<Self>>,
    ) -> Option<CachedPod<Self>>;

    /// Evaluates all pods.
    fn evaluate_all(&self, before: &mut Self::Pods) -> Self::Pods {
        let mut all = self.none();
        for pod in self.candidates() {
            let name = pod.metadata.name.clone();
            let known = self.evaluate(&pod, before.items().get(&name));
            all.put(name, known);
        }
        all
    }

    /// Evaluates the pods with these names again.
    fn reevaluate(&self, pods: &mut Self::Pods, names: BTreeSet<String>) {
        let mut found = self.pods(&names).into_iter().peekable();
        for name in names {
            let pod = found.next_if(|pod| pod.metadata.name == name);
            let known = pod.and_then(|pod| self.evaluate(&pod, pods.items().get(&name)));
            pods.put(name, known);
        }
    }

    /// The pods with these names that exist.
    fn pods<'n>(&self, names: impl IntoIterator<Item = &'n String>) -> Vec<Arc<Object>> {
        pods::named(self.snapshot(), self.workload().metadata.namespace.as_deref(), names)
    }

    /// The pods, in the form that a [`WorkloadCache`] keeps.
    fn seen(&self, pods: Self::Pods) -> CachedPods<Self::Pods> {
        CachedPods { version: self.version(), pods }
    }
}

/// Pods, and the version of the workload for which they were evaluated.
#[derive(Clone, Debug, Default)]
pub(crate) struct CachedPods<P> {
    version: Version,
    pods: P,
}

impl<P> CachedPods<P> {
    /// Pods after writes with an unknown outcome: all will be evaluated again.
    pub(crate) fn stale(pods: P) -> Self {
        Self { version: Version::default(), pods }
    }
}

impl<P: Totals + Default> WorkloadCache<CachedPods<P>> {
    /// The current pods of a workload. All of them are evaluated only if the workload itself has
    /// changed.
    pub(crate) fn look<V: PodView<Pods = P>>(&self, key: &ObjectKey, view: V) -> P {
        let (known, changed) = self.take(key);
        let CachedPods { version, mut pods } = known.unwrap_or_default();
        if version != view.version() {
            return view.evaluate_all(&mut pods);
        }
        view.reevaluate(&mut pods, changed);
        pods
    }
}
