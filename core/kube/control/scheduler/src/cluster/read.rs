//! Follows the objects in the cache.

use super::{ClusterEvent, ClusterState};
use crate::model::entry::PodEntry;
use crate::model::{bound_node, has_ended};
use crate::set_aside::{SetAside, working_on};
use crate::{NodeInfo, PodInfo, placement};
use quorate_kinds::{
    CSIDriver, CSINode, CSIStorageCapacity, Namespace, Node, PersistentVolume,
    PersistentVolumeClaim, PodDisruptionBudget, StorageClass,
};
use quorate_reconcile::Snapshot;
use quorate_resources::{Kind, Object, Typed};
use quorate_seams::bug;
use quorate_types::{GroupKind, ObjectKey, Selector};
use std::sync::Arc;

/// A PodDisruptionBudget.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    pub(crate) pods: Selector,
    /// How many of its pods may be evicted now.
    pub(crate) allowed: i64,
}

impl ClusterState {
    /// Reads everything but the pods. With plugins of the application, the pods on nodes will be
    /// kept in full.
    pub(crate) fn without_pods(snapshot: &Snapshot, has_plugins: bool, aside: &SetAside) -> Self {
        let mut cluster = Self { keeps_all: has_plugins, ..Self::default() };
        for kind in Self::kinds() {
            for object in snapshot.objects(&kind).filter(|object| !aside.has(object)) {
                working_on([&*object], || cluster.follow(snapshot, &kind, &object.key()));
            }
        }
        cluster
    }

    /// Reads pods with this function, and returns those without a node. The pods of a large cluster
    /// come in portions.
    pub(crate) fn read_pods(
        &mut self,
        pods: Vec<Arc<Object>>,
        read: impl Fn(PodInfo) -> PodEntry,
    ) -> Vec<ObjectKey> {
        let (mut waiting, mut last) = (Vec::new(), None::<Arc<PodInfo>>);
        for pod in pods {
            let Some(node) = bound_node(&pod) else {
                waiting.push(pod.key());
                continue;
            };
            if has_ended(&pod) || bug("scheduler-starts-with-empty-nodes") {
                continue;
            }
            working_on([&*pod], || {
                let again = last.as_ref().and_then(|last| last.again(&pod));
                if let Some(info) = again.or_else(|| PodInfo::decode(&pod)) {
                    let entry = Arc::new(read(info));
                    last = Some(Arc::clone(&entry.info));
                    self.put_pod(entry, node);
                }
            });
        }
        waiting
    }

    fn kinds() -> [GroupKind; 9] {
        [
            CSIDriver::group_kind(),
            CSINode::group_kind(),
            CSIStorageCapacity::group_kind(),
            Namespace::group_kind(),
            Node::group_kind(),
            PersistentVolume::group_kind(),
            PersistentVolumeClaim::group_kind(),
            StorageClass::group_kind(),
            PodDisruptionBudget::group_kind(),
        ]
    }

    /// Whether scheduling depends on objects of this kind, other than pods.
    pub(crate) fn follows(kind: &GroupKind) -> bool {
        matches!(
            (kind.group.as_str(), kind.kind.as_str()),
            ("", "Namespace" | "Node" | "PersistentVolume" | "PersistentVolumeClaim")
                | (
                    "storage.k8s.io",
                    "StorageClass" | "CSIDriver" | "CSINode" | "CSIStorageCapacity"
                )
                | ("policy", "PodDisruptionBudget")
        )
    }

    /// Takes over the current state of an object that is not a pod. Returns the event if it may
    /// make pending pods schedulable.
    pub(crate) fn follow(
        &mut self,
        snapshot: &Snapshot,
        kind: &GroupKind,
        key: &ObjectKey,
    ) -> Option<ClusterEvent> {
        if *kind == Node::group_kind() {
            return self.follow_node(snapshot.get::<Node>(key), &key.name);
        }
        if *kind == Namespace::group_kind() {
            return self.follow_namespace(snapshot, key);
        }
        if *kind == PodDisruptionBudget::group_kind() {
            self.budgets.remove(key);
            let budget = snapshot.get::<PodDisruptionBudget>(key).and_then(|found| budget(&found));
            self.budgets.extend(budget.map(|budget| (key.clone(), budget)));
            return None;
        }
        self.volumes.follow(snapshot, kind, key).then_some(ClusterEvent::Volume)
    }

    fn follow_node(&mut self, node: Option<Typed<Node>>, name: &str) -> Option<ClusterEvent> {
        let Some(node) = node else {
            self.remove_node(name);
            return Some(ClusterEvent::NodeRemoved);
        };
        let mut info = NodeInfo::read(&node);
        if self.keeps_all {
            info.annotations.clone_from(&node.object.metadata.annotations);
        }
        let changed = self.put_node(info);
        changed.then_some(ClusterEvent::Node)
    }

    fn follow_namespace(&mut self, snapshot: &Snapshot, key: &ObjectKey) -> Option<ClusterEvent> {
        let labels = snapshot.object(&Namespace::group_kind(), key);
        let labels = labels.map(|namespace| namespace.metadata.labels.clone());
        let before = match &labels {
            Some(labels) => self.namespaces.insert(key.name.clone(), labels.clone()),
            None => self.namespaces.remove(&key.name),
        };
        if before == labels {
            return None;
        }
        self.selections.get_mut().clear();
        Some(ClusterEvent::Namespace)
    }
}

fn budget(object: &Typed<PodDisruptionBudget>) -> Option<Budget> {
    let selector = object.spec.as_ref()?.selector.as_ref();
    let allowed = object.status.as_ref().and_then(|status| status.disruptions_allowed);
    Some(Budget { pods: placement::labels(selector)?, allowed: i64::from(allowed.unwrap_or(0)) })
}
