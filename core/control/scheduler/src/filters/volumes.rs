//! Filter: the node can access the pod's persistent volumes.

use crate::placement::NodeTerm;
use crate::{ClusterState, NodeFilter, PodInfo, PreFilter, Refusal};
use quorate_types::ObjectKey;

/// The node affinity of every PersistentVolume that the pod's claims are bound to must match the node. A
/// claim that is not bound allows all nodes.
#[derive(Clone, Copy, Debug)]
pub struct Volumes;

impl PreFilter for Volumes {
    fn name(&self) -> &'static str {
        "VolumeBinding"
    }

    fn pre_filter<'a>(&self, pod: &'a PodInfo, state: &'a ClusterState) -> Option<NodeFilter<'a>> {
        let namespace = pod.key.namespace.as_deref().unwrap_or_default();
        let claims = pod.placement.claims.iter();
        let places: Vec<&'a [NodeTerm]> = claims
            .filter_map(|claim| state.claims.get(&ObjectKey::namespaced(namespace, claim)))
            .map(Vec::as_slice)
            .collect();
        if places.is_empty() {
            return None;
        }
        Some(Box::new(move |node| {
            match places.iter().all(|terms| terms.iter().any(|term| term.matches(node))) {
                true => Ok(()),
                false => Err(Refusal("node(s) had volume node affinity conflict".to_owned())),
            }
        }))
    }
}
