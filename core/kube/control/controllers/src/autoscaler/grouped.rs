//! Determines which pods' metrics are used, and the target usage of each pod. Pure.
//!
//! The rules are those of "Algorithm details" in the Kubernetes documentation of the Horizontal Pod
//! Autoscaler, with its default times.

use super::measure::MetricFailure;
use super::metrics::PodSample;
use super::replicas::{Groups, Load};
use crate::objects::{condition, pods};
use quorate_kinds::Pod;
use quorate_resources::{Typed, timestamp};
use quorate_types::Quantity;
use serde_json::Value;
use std::collections::BTreeMap;

/// For this many seconds after its start, a pod's CPU usage counts only while the pod is ready.
const CPU_INITIALISATION: i64 = 300;
/// A pod that becomes unready within this many seconds after its start counts as never having been ready.
const INITIAL_READINESS: i64 = 30;

/// Groups pods by whether their metric is used.
pub(super) fn group(
    pods: &[Typed<Pod>],
    samples: &BTreeMap<String, PodSample>,
    is_cpu: bool,
    now: i64,
) -> Groups {
    let mut groups = Groups::default();
    for pod in pods {
        let name = pod.object.metadata.name.clone();
        if pod.object.metadata.is_deleting() || pods::is_terminal(&pod.object) {
            continue;
        }
        let group = match samples.get(&name) {
            _ if pods::phase(&pod.object) == "Pending" => &mut groups.unready,
            None => &mut groups.missing,
            Some(sample) if is_cpu && is_starting(pod, sample, now) => &mut groups.unready,
            Some(_) => &mut groups.ready,
        };
        group.insert(name);
    }
    groups
}

/// Whether a pod is still starting, so that its CPU usage says nothing about its load.
fn is_starting(pod: &Typed<Pod>, sample: &PodSample, now: i64) -> bool {
    let text = |value: Option<&Value>| value.and_then(Value::as_str).and_then(timestamp::parse);
    let ready = condition::ready(&pod.object);
    let (Some(start), Some(ready)) = (text(pod.object.pointer("/status/startTime")), ready) else {
        return true;
    };
    let turned = text(ready.get("lastTransitionTime")).unwrap_or(start);
    let is_ready = ready["status"] == "True";
    if start + CPU_INITIALISATION > now {
        !is_ready || sample.time < turned + sample.window
    } else {
        !is_ready && start + INITIAL_READINESS > turned
    }
}

/// Usage and target for a target given as a percentage of the requests. Fails if a container has no
/// request.
pub(super) fn by_request(
    pods: &[Typed<Pod>],
    samples: &BTreeMap<String, PodSample>,
    (resource, container): (&str, Option<&str>),
    percent: i32,
) -> Result<Load, MetricFailure> {
    let mut load = Load { used: used(samples), ..Load::default() };
    for pod in pods.iter().filter(|pod| pods::is_active(&pod.object)) {
        let name = &pod.object.metadata.name;
        let request = request(pod, resource, container)
            .ok_or_else(|| format!("missing request for {resource} in pod {name}"))?;
        let share = |percent: i32| request * f64::from(percent) / 100.0;
        load.wanted.insert(name.clone(), share(percent));
        load.full.insert(name.clone(), share(percent.max(100)));
    }
    Ok(load)
}

/// Usage and target for a target given as the same amount for every pod.
pub(super) fn by_amount(
    pods: &[Typed<Pod>],
    samples: &BTreeMap<String, PodSample>,
    amount: Quantity,
) -> Load {
    let each: BTreeMap<String, f64> =
        pods.iter().map(|pod| (pod.object.metadata.name.clone(), float(amount))).collect();
    Load { used: used(samples), wanted: each.clone(), full: each }
}

fn used(samples: &BTreeMap<String, PodSample>) -> BTreeMap<String, f64> {
    samples.iter().map(|(name, sample)| (name.clone(), float(sample.value))).collect()
}

/// A pod's request of a resource, for one container or all.
fn request(pod: &Typed<Pod>, resource: &str, container: Option<&str>) -> Option<f64> {
    let wanted = pods::lasting_containers(&pod.object)
        .filter(|one| container.is_none_or(|name| one["name"] == name))
        .map(|one| {
            let text = one["resources"]["requests"].get(resource)?.as_str()?;
            Some(float(text.parse::<Quantity>().ok()?))
        });
    wanted.sum()
}

/// A quantity as a float, exact up to 2^53 thousandths.
#[allow(clippy::cast_precision_loss, reason = "ratios need no more than a float has")]
pub(super) fn float(quantity: Quantity) -> f64 {
    quantity.milli() as f64 / 1000.0
}

/// A float as a quantity, rounded to thousandths.
#[allow(clippy::cast_possible_truncation, reason = "figures are far below what fits")]
pub(super) fn quantity(number: f64) -> Quantity {
    Quantity::from_milli((number * 1000.0).round() as i128)
}
