//! The limits and the CPU request of a pod as a whole, as in Kubernetes. Pure.

use quorate_executor::PodResources;
use quorate_kinds::k8s_openapi::api::core::v1::{Container, PodSpec, ResourceRequirements};
use quorate_kinds::k8s_openapi::apimachinery::pkg::api::resource::Quantity as Text;
use quorate_types::Quantity;
use std::collections::BTreeMap;

/// What a container without a CPU request weighs.
const DEFAULT_REQUEST: Quantity = Quantity::from_milli(100);

/// The limit of a pod for a resource, without its overhead: its own, or else that of its containers
/// if all of them have one.
pub(crate) fn pod_limit(spec: &PodSpec, name: &str) -> Option<Quantity> {
    limit_with(spec, name, |_| None)
}

/// Whether a pod or one of its containers has a request or limit of CPU or memory.
pub(crate) fn has_resources(spec: &PodSpec) -> bool {
    let containers = spec.init_containers.iter().flatten().chain(&spec.containers);
    let all = containers.map(|container| &container.resources).chain([&spec.resources]).flatten();
    let mut lists = all.flat_map(|it| [it.requests.as_ref(), it.limits.as_ref()]);
    lists.any(|list| amount(list, "cpu").or(amount(list, "memory")).is_some())
}

/// What a pod's control group enforces. A container counts with the limits that it still `runs_with`
/// if those are higher, so that the pod's grow before those of its containers, and shrink after them.
pub(crate) fn pod_resources(
    spec: &PodSpec,
    runs_with: impl Fn(&str) -> Option<ResourceRequirements>,
) -> PodResources {
    let overhead = |name| amount(spec.overhead.as_ref(), name).unwrap_or(Quantity::ZERO);
    let limit = |name| Some(limit_with(spec, name, &runs_with)?.plus(overhead(name)));
    let request = |of: &Option<ResourceRequirements>| amount(of.as_ref()?.requests.as_ref(), "cpu");
    let of_containers = || peak(spec, |it| request(&it.resources).or(Some(DEFAULT_REQUEST)));
    let request = request(&spec.resources).or_else(of_containers).unwrap_or(Quantity::ZERO);
    let mut whole = PodResources::default();
    whole.limits.cpu_milli = limit("cpu").and_then(|cpu| cpu.milli().try_into().ok());
    whole.limits.memory_bytes = limit("memory").and_then(|memory| memory.units().try_into().ok());
    whole.cpu_request_milli = request.plus(overhead("cpu")).milli().try_into().unwrap_or(u64::MAX);
    whole
}

fn limit_with(
    spec: &PodSpec,
    name: &str,
    runs_with: impl Fn(&str) -> Option<ResourceRequirements>,
) -> Option<Quantity> {
    let limit = |of: Option<&ResourceRequirements>| amount(of?.limits.as_ref(), name);
    let of_container = |container: &Container| {
        let (own, actual) = (container.resources.as_ref(), runs_with(&container.name));
        Some(limit(own)?.max(limit(actual.as_ref().or(own))?))
    };
    limit(spec.resources.as_ref()).or_else(|| peak(spec, of_container))
}

/// The largest sum for containers that run at the same time; `None` if one has no amount.
fn peak(spec: &PodSpec, of: impl Fn(&Container) -> Option<Quantity>) -> Option<Quantity> {
    let (mut lasting, mut peak) = (Quantity::ZERO, Quantity::ZERO);
    for init in spec.init_containers.iter().flatten() {
        let together = lasting.plus(of(init)?);
        match init.restart_policy.as_deref() {
            Some("Always") => lasting = together,
            _ => peak = peak.max(together),
        }
    }
    let all = spec.containers.iter().try_fold(lasting, |sum, it| Some(sum.plus(of(it)?)));
    Some(all?.max(peak))
}

fn amount(list: Option<&BTreeMap<String, Text>>, name: &str) -> Option<Quantity> {
    list?.get(name)?.0.parse().ok().filter(|amount| *amount > Quantity::ZERO)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, from_value, json};

    fn with(limit: &str) -> Value {
        json!({"name": limit, "resources": {"limits": {"memory": limit}}})
    }

    #[test]
    fn a_pod_has_a_limit_if_all_its_containers_have() {
        let mut sidecar = with("10");
        sidecar["restartPolicy"] = json!("Always");
        let (own, overhead) = (json!({"limits": {"memory": "7"}}), json!({"memory": "20"}));
        for (spec, expected) in [
            (json!({"containers": [with("1"), with("2")], "overhead": overhead}), Some(23)),
            (json!({"containers": [with("1"), with("0")], "overhead": overhead}), None),
            (json!({"containers": [with("1")], "initContainers": [sidecar, with("5")]}), Some(15)),
            (json!({"containers": [with("1")], "initContainers": [with("0")]}), None),
            (json!({"containers": [with("0")], "resources": own}), Some(7)),
        ] {
            let whole = pod_resources(&from_value(spec).unwrap(), |_| None);
            assert_eq!(whole.limits.memory_bytes, expected);
        }
    }

    #[test]
    fn during_a_resize_each_container_counts_with_its_higher_limit() {
        let spec = from_value(json!({"containers": [with("1"), with("8")]})).unwrap();
        for (actual, expected) in [("4", Some(12)), ("0", None)] {
            let whole = pod_resources(&spec, |_| from_value(with(actual)["resources"].take()).ok());
            assert_eq!((whole.limits.memory_bytes, whole.cpu_request_milli), (expected, 200));
        }
    }
}
