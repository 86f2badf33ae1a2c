//! Filter: the node can access the pod's persistent volumes.

use super::local::Refused;
use crate::cluster::ClusterState;
use crate::model::entry::PodEntry;
use crate::{Refusal, SchedulerProfile};

/// For each node whether the pod's claims can be satisfied there; empty if they are satisfied
/// everywhere.
pub(crate) fn check(
    cluster: &ClusterState,
    profile: &SchedulerProfile,
    pod: &PodEntry,
) -> Vec<Result<(), Refused>> {
    if !profile.enabled.volumes || pod.info.placement.claims.is_empty() {
        return Vec::new();
    }
    let nodes = &cluster.nodes;
    let binding = |verdict: Result<(), Refusal>| match profile.enabled.volume_binding {
        true => verdict.map_err(|why| ("VolumeBinding", why)),
        false => Ok(()),
    };
    let volumes = &cluster.volumes;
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
    checked.map(|(verdict, node)| verdict.and_then(|()| limits(node))).collect()
}
