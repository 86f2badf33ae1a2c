//! Calculates the number of replicas from metrics. Pure.
//!
//! As in Kubernetes it is the current number times measured value over target value, unchanged
//! within a tolerance. Pods that are not ready or have no value dampen the change: they count as
//! fully used when scaling down, and as unused when scaling up, and never reverse the direction.

use std::collections::{BTreeMap, BTreeSet};

/// How far the ratio may fall below 1, and rise above it, before the number of replicas changes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Tolerance {
    pub(super) down: f64,
    pub(super) up: f64,
}

impl Tolerance {
    pub(super) const DEFAULT: Self = Self { down: 0.1, up: 0.1 };

    fn covers(self, ratio: f64) -> bool {
        (1.0 - self.down..=1.0 + self.up).contains(&ratio)
    }
}

/// The pods, grouped by whether their metric is used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Groups {
    /// Ready pods with a value.
    pub(super) ready: BTreeSet<String>,
    /// Pods that are not ready: their value is ignored.
    pub(super) unready: BTreeSet<String>,
    /// Pods without a value.
    pub(super) missing: BTreeSet<String>,
}

/// A number of replicas, and the ratio that it is based on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Proposal {
    pub(super) replicas: i32,
    /// Measured value over target value of the ready pods.
    pub(super) ratio: f64,
}

/// The usage of each pod and its target, in the same unit.
#[derive(Clone, Debug, Default)]
pub(super) struct Load {
    /// The usage of the pods that have a value.
    pub(super) used: BTreeMap<String, f64>,
    /// The target for each pod, by name.
    pub(super) wanted: BTreeMap<String, f64>,
    /// The usage that is assumed for a pod without a value when scaling down.
    pub(super) full: BTreeMap<String, f64>,
}

/// The number of replicas for per-pod metrics. `None` if no ready pod has a value.
pub(super) fn by_pods(
    current: i32,
    load: &Load,
    groups: &Groups,
    tolerance: Tolerance,
) -> Option<Proposal> {
    let mut used: BTreeMap<&str, f64> = groups
        .ready
        .iter()
        .filter_map(|name| Some((name.as_str(), *load.used.get(name)?)))
        .collect();
    let ratio = ratio(&used, load)?;
    let grows = ratio > 1.0;
    let unready = grows && !groups.unready.is_empty();
    if !unready && groups.missing.is_empty() {
        let replicas = if tolerance.covers(ratio) { current } else { ceil(ratio, used.len()) };
        return Some(Proposal { replicas, ratio });
    }
    for name in &groups.missing {
        let figure = if grows { 0.0 } else { load.full.get(name).copied().unwrap_or(0.0) };
        used.insert(name, figure);
    }
    if unready {
        used.extend(groups.unready.iter().map(|name| (name.as_str(), 0.0)));
    }
    let cautious = self::ratio(&used, load)?;
    let turned = if grows { cautious < 1.0 } else { cautious > 1.0 };
    let replicas = ceil(cautious, used.len());
    let contrary = if cautious < 1.0 { replicas > current } else { replicas < current };
    let stays = tolerance.covers(cautious) || turned || contrary;
    Some(Proposal { replicas: if stays { current } else { replicas }, ratio })
}

/// The sum of the usage over the sum of the targets of the same pods.
fn ratio(used: &BTreeMap<&str, f64>, load: &Load) -> Option<f64> {
    let wanted: f64 = used.keys().filter_map(|name| load.wanted.get(*name)).sum();
    let total: f64 = used.values().sum();
    (!used.is_empty() && wanted > 0.0).then(|| total / wanted)
}

/// The number of replicas for a metric with one value, compared with its target. Without ready
/// replicas there is no number to multiply and no tolerance: the ratio itself is the result, as in
/// Kubernetes.
pub(super) fn by_value(
    current: i32,
    ready: usize,
    value: f64,
    wanted: f64,
    tolerance: Tolerance,
) -> Proposal {
    let ratio = value / wanted;
    let replicas = match current {
        0 => ceil(ratio, 1),
        _ if tolerance.covers(ratio) => current,
        _ => ceil(ratio, ready),
    };
    Proposal { replicas, ratio }
}

/// The number of replicas for a metric whose value is divided among them.
pub(super) fn by_share(
    current: i32,
    total: f64,
    wanted_each: f64,
    tolerance: Tolerance,
) -> Proposal {
    let ratio = total / (wanted_each * f64::from(current.max(1)));
    let stays = current != 0 && tolerance.covers(ratio);
    Proposal { replicas: if stays { current } else { ceil(total / wanted_each, 1) }, ratio }
}

/// The product, rounded up.
fn ceil(ratio: f64, times: usize) -> i32 {
    let times = f64::from(i32::try_from(times).unwrap_or(i32::MAX));
    // Rounding errors must not add a replica.
    let product = (ratio * times * 1e9).round() / 1e9;
    rounded(product.ceil())
}

/// A float as a number of replicas, within the bounds of that type.
#[allow(clippy::cast_possible_truncation, reason = "bounded just before")]
pub(super) fn rounded(number: f64) -> i32 {
    number.clamp(0.0, f64::from(i32::MAX)) as i32
}
