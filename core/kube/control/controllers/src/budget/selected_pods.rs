//! The pods that a budget selects, and totals over them.

use crate::objects::pods;
use crate::workload::pod_view::PodView;
use crate::workload::totals::{self, Totals};
use quorate_kinds::{Pod, PodDisruptionBudget};
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Object, Registry, Typed};
use quorate_types::{ContextError, Selector, Uid};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How many levels of owners are searched. A pod of a deployment has two.
const MAX_OWNER_DEPTH: usize = 8;

/// The data needed to evaluate pods.
#[derive(Clone, Copy, Debug)]
pub(super) struct View<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) budget: &'a Typed<PodDisruptionBudget>,
    /// `None` if the budget selects no pods.
    pub(super) selector: Option<&'a Selector>,
}

/// The pods of one budget, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SelectedPods {
    pods: BTreeMap<String, SelectedPod>,
    /// How many pods are ready and not being deleted.
    pub(super) healthy: usize,
    /// How many pods each controller has.
    controllers: BTreeMap<Uid, usize>,
    /// How many pods have no controller.
    pub(super) unmanaged: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SelectedPod {
    is_healthy: bool,
    controller: Option<Uid>,
}

impl PodView for View<'_> {
    type Pods = SelectedPods;

    fn snapshot(&self) -> &Snapshot {
        self.snapshot
    }

    fn workload(&self) -> &Object {
        &self.budget.object
    }

    fn candidates(&self) -> impl Iterator<Item = Arc<Object>> {
        let namespace = self.budget.metadata().namespace.as_deref().unwrap_or_default();
        let all = |selector| self.snapshot.select_objects(&Pod::group_kind(), namespace, selector);
        self.selector.map(all).unwrap_or_default().into_iter()
    }

    fn evaluate(&self, pod: &Arc<Object>, _before: Option<&SelectedPod>) -> Option<SelectedPod> {
        self.selector.filter(|selector| selector.matches_map(&pod.metadata.labels))?;
        let controller = pod.metadata.controller().map(|owner| owner.uid.clone());
        let is_healthy = pods::is_active(pod) && pods::is_ready(self.snapshot, pod);
        Some(SelectedPod { is_healthy, controller })
    }
}

impl SelectedPods {
    pub(super) fn len(&self) -> usize {
        self.pods.len()
    }

    pub(super) fn is_healthy(&self, name: &str) -> bool {
        self.pods.get(name).is_some_and(|pod| pod.is_healthy)
    }

    /// The controllers of the pods, and theirs in turn.
    pub(super) fn owners(&self, snapshot: &Snapshot) -> BTreeSet<Uid> {
        let above = |uid: &Uid| Some(snapshot.by_uid(uid)?.metadata.controller()?.uid.clone());
        let chain =
            |uid: &Uid| std::iter::successors(Some(uid.clone()), above).take(MAX_OWNER_DEPTH);
        self.controllers.keys().flat_map(chain).collect()
    }

    /// The number of replicas that the pods' controllers want. Pods without a controller are left
    /// out, as in Kubernetes.
    pub(super) fn scale(
        &self,
        snapshot: &Snapshot,
        registry: &Registry,
        namespace: Option<&str>,
    ) -> Result<i32, ContextError> {
        let mut scales: BTreeMap<Uid, i64> = BTreeMap::new();
        for controller in self.controllers.keys() {
            let (uid, replicas) = scale_of(snapshot, registry, namespace, controller).ok_or_else(|| {
                let mut pods = self.pods.iter();
                let pod = pods.find(|(_, pod)| pod.controller.as_ref() == Some(controller));
                let name = pod.map(|(name, _)| name.as_str()).unwrap_or_default();
                format!(
                    "found no controllers for pod {name:?}: set minAvailable to an integer value"
                )
            })?;
            scales.insert(uid, replicas);
        }
        Ok(i32::try_from(scales.values().sum::<i64>()).unwrap_or(i32::MAX))
    }
}

impl Totals for SelectedPods {
    type Item = SelectedPod;

    fn items(&mut self) -> &mut BTreeMap<String, SelectedPod> {
        &mut self.pods
    }

    fn count(&mut self, _: &str, pod: &SelectedPod, adds: bool) {
        totals::add(&mut self.healthy, usize::from(pod.is_healthy), adds);
        match &pod.controller {
            Some(controller) => totals::tally(&mut self.controllers, controller, adds),
            None => totals::add(&mut self.unmanaged, 1, adds),
        }
    }
}

/// The topmost owner of a controller's pods that can be scaled, and its number of replicas.
fn scale_of(
    snapshot: &Snapshot,
    registry: &Registry,
    namespace: Option<&str>,
    controller: &Uid,
) -> Option<(Uid, i64)> {
    let mut found = None;
    let mut next = Some(controller.clone());
    for _ in 0..MAX_OWNER_DEPTH {
        let Some(object) = next.take().and_then(|uid| snapshot.by_uid(&uid)) else { break };
        if object.metadata.namespace.as_deref().is_some_and(|own| Some(own) != namespace) {
            break;
        }
        let paths = registry.kind(&object.group_kind()).and_then(|info| info.scale.as_ref());
        if let (Some(paths), Some(uid)) = (paths, &object.metadata.uid) {
            let replicas = object.pointer(&paths.spec_replicas).and_then(Value::as_i64);
            found = Some((uid.clone(), replicas.unwrap_or(1)));
        }
        next = object.metadata.controller().map(|owner| owner.uid.clone());
    }
    found
}
