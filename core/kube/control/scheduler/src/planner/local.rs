//! Filters and scores that depend on one node alone. Pure.

use crate::framework::{POINT, SchedulerProfile};
use crate::model::entry::PodEntry;
use crate::plugins::{fit, scores};
use crate::{NodeInfo, PodInfo, Refusal};
use quorate_kinds::tolerates;

/// The points of a node that cannot take the pod. Adding other points to it never reaches a valid
/// sum.
pub(crate) const REFUSED: i64 = i64::MIN / 64;
/// Whether a sum of points is that of a node that can take the pod.
pub(crate) const fn is_feasible(points: i64) -> bool {
    points > REFUSED / 2
}

/// The range of image sizes over which the score grows, in bytes per container.
const IMAGE_SIZE_RANGE: (i64, i64) = (23 << 20, 1000 << 20);

/// Numbers of this many bits still fit into 32 bits after a multiplication by 100.
const NARROW_BITS: u32 = 25;

/// A refusal and the plugin that it comes from.
pub(crate) type Refused = (&'static str, Refusal);

/// Whether the node itself suits the pod, regardless of the pods that run there.
pub(crate) fn check_node(
    profile: &SchedulerProfile,
    pod: &PodInfo,
    node: &NodeInfo,
) -> Result<(), Refused> {
    let filters = &profile.of_nodes;
    filters
        .iter()
        .try_for_each(|filter| filter.filter(pod, node).map_err(|refusal| (filter.name(), refusal)))
}

/// Whether the node has enough free resources for the pod.
#[inline]
pub(crate) fn check_free(
    profile: &SchedulerProfile,
    pod: &PodEntry,
    node: &NodeInfo,
) -> Result<(), Refused> {
    if profile.enabled.ports && pod.demand.ports.iter().any(|port| node.ports.has(port)) {
        let reason = "node(s) didn't have free ports for the requested pod ports";
        return Err(("NodePorts", Refusal(reason.to_owned())));
    }
    if !profile.enabled.fit {
        return Ok(());
    }
    fit::check(&pod.info, node).map_err(|refusal| (fit::NAME, refusal))?;
    // Fast path: most pods request nothing else, and this runs for every changed node.
    if pod.demand.resources.is_empty() {
        return Ok(());
    }
    let allocatable = &node.other_allocatable;
    for (name, amount) in &pod.demand.resources {
        let used = node.other_requested.get(name).copied().unwrap_or(0);
        if *amount > 0 && used.saturating_add(*amount) > allocatable.get(name).copied().unwrap_or(0)
        {
            return Err((fit::NAME, Refusal(format!("Insufficient {name}"))));
        }
    }
    Ok(())
}

/// Points by plugin.
type Points<const N: usize> = [(&'static str, i64); N];

#[inline]
pub(crate) fn sum<const N: usize>(points: Points<N>) -> i64 {
    points.iter().map(|(_, points)| points).sum()
}

/// The scores that do not depend on the pods of the node.
pub(crate) fn node_points(
    profile: &SchedulerProfile,
    pod: &PodEntry,
    node: &NodeInfo,
) -> Points<3> {
    let weights = profile.weights;
    let avoided = node.taints.iter().filter(|taint| {
        taint.effect == "PreferNoSchedule"
            && !pod.info.tolerations.iter().any(|toleration| tolerates(toleration, taint))
    });
    let avoided = i64::try_from(avoided.count()).unwrap_or(i64::MAX);
    let preferred = scores::preferred_nodes(&pod.info, node);
    [
        ("TaintToleration", POINT * weights.taints * 100 / avoided.saturating_add(1)),
        ("NodeAffinity", POINT * weights.node_affinity * preferred),
        ("ImageLocality", POINT * weights.images * image_points(pod, node)),
    ]
}

/// The score for images of the pod that the node already has.
fn image_points(pod: &PodEntry, node: &NodeInfo) -> i64 {
    if node.images.is_empty() {
        return 0;
    }
    let images = &pod.demand.images;
    let sizes = images.iter().filter_map(|image| node.images.get(image));
    let containers = i64::try_from(images.len()).unwrap_or(1).max(1);
    let (least, most) = (IMAGE_SIZE_RANGE.0, IMAGE_SIZE_RANGE.1 * containers);
    (sizes.copied().fold(0, i64::saturating_add).clamp(least, most) - least) * 100 / (most - least)
}

/// The scores that depend on the resources left on the node.
#[inline]
pub(crate) fn free_points(
    profile: &SchedulerProfile,
    pod: &PodEntry,
    node: &NodeInfo,
) -> Points<2> {
    let weights = profile.weights;
    let info = &pod.info;
    let used = node.requested.plus(info.requests).plus(node.assumed).plus(info.assumed());
    let have = node.allocatable;
    // Divisions dominate the time here, so both scores use the same shares.
    let share = |used: i64, have: i64| percent(used.clamp(0, have.max(0)), have.max(1));
    let (cpu_share, memory_share) =
        (share(used.cpu_milli, have.cpu_milli), share(used.memory_bytes, have.memory_bytes));
    let points = |share, have: i64| if have > 0 { profile.strategy.of_percent(share) } else { 0 };
    let (cpu, memory) =
        (points(cpu_share, have.cpu_milli), points(memory_share, have.memory_bytes));
    let free = match &profile.resources[..] {
        [] => POINT * (cpu + memory) / 2,
        resources => {
            let of = |name: &str| match name {
                "cpu" => (have.cpu_milli > 0).then_some(cpu),
                "memory" => (have.memory_bytes > 0).then_some(memory),
                _ => scalar_use(pod, node, name)
                    .map(|(used, have)| profile.strategy.points(used, have)),
            };
            average(resources.iter().filter_map(|(name, weight)| Some((of(name)?, *weight))))
        }
    };
    let apart = (cpu_share - memory_share).abs();
    [
        ("NodeResourcesFit", weights.fit * free),
        ("NodeResourcesBalancedAllocation", POINT * weights.balanced * (200 - apart) / 2),
    ]
}

/// `part` as a percentage of `whole`, rounded down.
///
/// Processors divide short numbers several times as fast as long ones such as bytes of memory. So
/// the lowest bits are dropped first; the result is then off by at most one, which is corrected.
#[inline]
fn percent(part: i64, whole: i64) -> i64 {
    let cut = (i64::BITS - whole.leading_zeros()).saturating_sub(NARROW_BITS);
    let near = (part >> cut) * 100 / (whole >> cut);
    let rest = part * 100 - near * whole;
    near + i64::from(rest >= whole) - i64::from(rest < 0)
}

/// The amount of an extended resource that would be in use, and the amount that exists. As in
/// Kubernetes, it counts only for pods that request it.
fn scalar_use(pod: &PodEntry, node: &NodeInfo, name: &str) -> Option<(i64, i64)> {
    let asked = pod.demand.resources.get(name).copied().filter(|asked| *asked > 0)?;
    let have = node.other_allocatable.get(name).copied().filter(|have| *have > 0)?;
    Some((node.other_requested.get(name).copied().unwrap_or(0) + asked, have))
}

/// The weighted average of scores.
fn average(points: impl Iterator<Item = (i64, i64)>) -> i64 {
    let (sum, weights) = points
        .fold((0, 0), |(sum, weights), (points, weight)| (sum + points * weight, weights + weight));
    POINT * sum / weights.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::amounts::MAX_AMOUNT;

    #[test]
    fn hundredths_are_exact_however_long_the_numbers_are() {
        let wholes =
            [1, 3, 100, 32_000, (1 << NARROW_BITS) - 1, 1 << NARROW_BITS, 128 << 30, MAX_AMOUNT];
        for whole in wholes.into_iter().flat_map(|whole| [whole, whole + 1]) {
            for hundredths in 0..=100 {
                let part = whole * hundredths / 100;
                for part in (part - 2..=part + 2).filter(|part| (0..=whole).contains(part)) {
                    assert_eq!(percent(part, whole), part * 100 / whole, "{part} of {whole}");
                }
            }
        }
    }
}
