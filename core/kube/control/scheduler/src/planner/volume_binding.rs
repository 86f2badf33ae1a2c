//! Filter: the node can access the pod's persistent volumes.

use super::local::Refused;
use crate::cluster::Cluster;
use crate::entry::PodEntry;
use crate::placement::NodeTerm;
use crate::{ClusterState, NodeInfo, PodInfo, Refusal, SchedulerProfile};
use quorate_types::ObjectKey;

/// For each node whether the pod's claims can be satisfied there; empty if they are satisfied
/// everywhere.
pub(crate) fn check(
    cluster: &Cluster,
    profile: &SchedulerProfile,
    pod: &PodEntry,
) -> Vec<Result<(), Refused>> {
    if !profile.enabled.volumes || pod.info.placement.claims.is_empty() {
        return Vec::new();
    }
    let nodes = &cluster.state.nodes;
    let binding = |verdict: Result<(), Refusal>| match profile.enabled.volume_binding {
        true => verdict.map_err(|why| ("VolumeBinding", why)),
        false => Ok(()),
    };
    if let Some(volumes) = &cluster.volumes {
        if profile.enabled.volume_restrictions
            && let Some(why) = volumes.in_use(&pod.info)
        {
            return vec![Err(("VolumeRestrictions", why)); nodes.len()];
        }
        if volumes.are_met_everywhere(&pod.info) {
            return Vec::new();
        }
        let limited = volumes.limited(&pod.info);
        let limits = |node| match profile.enabled.volume_limits {
            true => limited(node).map_err(|why| ("NodeVolumeLimits", why)),
            false => Ok(()),
        };
        let checked = volumes.check(&pod.info, nodes).into_iter().map(binding).zip(nodes);
        return checked.map(|(verdict, node)| verdict.and_then(|()| limits(node))).collect();
    }
    let filter = affinity(&pod.info, &cluster.state);
    let filter = filter.as_ref();
    nodes.iter().map(|node| binding(filter.map_or(Ok(()), |filter| filter(node)))).collect()
}

/// The node affinity of the volumes, if nothing else is known of them.
pub(crate) fn affinity<'a>(
    pod: &PodInfo,
    state: &'a ClusterState,
) -> Option<impl Fn(&NodeInfo) -> Result<(), Refusal> + use<'a>> {
    let namespace = pod.key.namespace.as_deref().unwrap_or_default();
    let claims = pod.placement.claims.iter();
    let places: Vec<&'a [NodeTerm]> = claims
        .filter_map(|claim| state.claims.get(&ObjectKey::namespaced(namespace, claim)))
        .map(Vec::as_slice)
        .collect();
    if places.is_empty() {
        return None;
    }
    Some(move |node: &NodeInfo| {
        match places.iter().all(|terms| terms.iter().any(|term| term.matches(node))) {
            true => Ok(()),
            false => Err(Refusal("node(s) had volume node affinity conflict".to_owned())),
        }
    })
}
