//! The state of all nodes.

use crate::placement::{NodeTerm, node_terms};
use crate::{NodeInfo, PodInfo};
use quorate_kinds::{Namespace, Node, PersistentVolume, Pod};
use quorate_reconcile::Snapshot;
use quorate_resources::Object;
use quorate_resources::pod::view;
use quorate_types::ObjectKey;
use std::collections::BTreeMap;
use std::sync::Arc;

/// All nodes, sorted by name, each with its pods.
#[derive(Clone, Debug, Default)]
pub struct ClusterState {
    /// The nodes.
    pub nodes: Vec<NodeInfo>,
    /// The labels of the namespaces.
    pub namespaces: BTreeMap<String, BTreeMap<String, String>>,
    /// For bound claims whose volume is not accessible from every node: the nodes that can access
    /// it.
    pub claims: BTreeMap<ObjectKey, Vec<NodeTerm>>,
}

impl ClusterState {
    /// Reads the nodes and their pods, except pods that have ended.
    #[must_use]
    pub fn read(snapshot: &Snapshot) -> Self {
        let mut nodes: Vec<NodeInfo> =
            snapshot.list::<Node>().map(|node| NodeInfo::read(&node)).collect();
        let at: BTreeMap<String, usize> =
            nodes.iter().enumerate().map(|(at, node)| (node.name.clone(), at)).collect();
        for pod in snapshot.list::<Pod>() {
            let node = bound_node(&pod.object).filter(|_| !has_ended(&pod.object));
            let node = node.and_then(|name| at.get(name));
            if let (Some(&at), Some(info)) = (node, PodInfo::read(&pod)) {
                nodes[at].add(Arc::new(info));
            }
        }
        let namespaces = snapshot.list::<Namespace>().map(|namespace| {
            let metadata = namespace.metadata();
            (metadata.name.clone(), metadata.labels.clone())
        });
        Self { nodes, namespaces: namespaces.collect(), claims: claims(snapshot) }
    }

    /// The pods without a node, in the order in which they are placed: by priority, then by age, then by
    /// name.
    #[must_use]
    pub fn pending(snapshot: &Snapshot, scheduler_name: &str) -> Vec<PodInfo> {
        let mut pods: Vec<PodInfo> = snapshot
            .list::<Pod>()
            .filter(|pod| bound_node(&pod.object).is_none() && !has_ended(&pod.object))
            .filter(|pod| !pod.metadata().is_deleting())
            .filter(|pod| self::scheduler_name(&pod.object) == scheduler_name)
            .filter_map(|pod| PodInfo::read(&pod))
            .collect();
        pods.sort_by(|a, b| {
            let age = |pod: &PodInfo| pod.object.metadata.creation_timestamp.clone();
            b.priority.cmp(&a.priority).then_with(|| age(a).cmp(&age(b))).then(a.key.cmp(&b.key))
        });
        pods
    }
}

/// The node affinity of persistent volumes, by their claims.
fn claims(snapshot: &Snapshot) -> BTreeMap<ObjectKey, Vec<NodeTerm>> {
    let places = snapshot.list::<PersistentVolume>().filter_map(|volume| {
        let spec = volume.spec.as_ref()?;
        let (claim, affinity) = (spec.claim_ref.as_ref()?, spec.node_affinity.as_ref()?);
        let key = ObjectKey::namespaced(claim.namespace.clone()?, claim.name.clone()?);
        Some((key, node_terms(affinity.required.as_ref()?)))
    });
    places.collect()
}

pub(crate) fn bound_node(pod: &Object) -> Option<&str> {
    view::spec(pod).bound_node()
}

pub(crate) fn has_ended(pod: &Object) -> bool {
    view::status(pod).has_ended()
}

pub(crate) fn scheduler_name(pod: &Object) -> &str {
    view::spec(pod).scheduler_name().unwrap_or("default-scheduler")
}
