//! Resource limits and requests of a container. Pure.

use crate::base::pod_resources::pod_limit;
use quorate_executor::{Capabilities, Resources};
use quorate_kinds::k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use quorate_types::{ContextError, ErrorContext, Quantity};

/// Pods of this priority and above are critical for their node.
const NODE_CRITICAL: i32 = 2_000_001_000;

/// The limits of a container. A limit of zero means no limit.
fn limits(container: &Container) -> Result<Resources, ContextError> {
    let resources = container.resources.as_ref();
    let limits = resources.and_then(|resources| resources.limits.as_ref());
    let limit = |name: &str| {
        let amount = limits.and_then(|limits| limits.get(name)).map(|it| it.0.parse::<Quantity>());
        amount.transpose().with_context(|| format!("container {:?}: limits.{name}", container.name))
    };
    let positive = |value: i128| u64::try_from(value).ok();
    let limits = Resources {
        cpu_milli: limit("cpu")?.and_then(|cpu| positive(cpu.milli())),
        memory_bytes: limit("memory")?.and_then(|memory| positive(memory.units())),
        pids: None,
    };
    Ok(limits.effective())
}

/// The limits of a container in its pod. They cannot exceed the limits of the pod as a whole
/// (`spec.resources`).
pub(super) fn limits_in(spec: &PodSpec, container: &Container) -> Result<Resources, ContextError> {
    let (name, resources) = (container.name.clone(), spec.resources.clone());
    let whole = limits(&Container { name, resources, ..Container::default() })?;
    let own = limits(container)?;
    let least = |own: Option<u64>, whole: Option<u64>| own.into_iter().chain(whole).min();
    // For an ephemeral container, which can have no limit of its own.
    let all_cpu = || u64::try_from(pod_limit(spec, "cpu")?.milli()).ok();
    let all_memory = || u64::try_from(pod_limit(spec, "memory")?.units()).ok();
    Ok(Resources {
        cpu_milli: least(own.cpu_milli, whole.cpu_milli).or_else(all_cpu),
        memory_bytes: least(own.memory_bytes, whole.memory_bytes).or_else(all_memory),
        ..own
    })
}

/// The CPU request of a container in thousandths of a core. It defaults to the limit.
pub(super) fn cpu_request(container: &Container) -> u64 {
    u64::try_from(request(container, "cpu").milli()).unwrap_or(0)
}

/// The CPU request that sets a container's weight within its pod. As with a kubelet, one without a request has the least
/// weight beside those that have one.
pub(super) fn cpu_request_in(spec: &PodSpec, container: &Container) -> u64 {
    let mut all = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    match cpu_request(container) {
        0 => u64::from(all.any(|it| cpu_request(it) > 0)),
        own => own,
    }
}

fn request(container: &Container, name: &str) -> Quantity {
    let resources = container.resources.clone().unwrap_or_default();
    let mut lists = [resources.requests, resources.limits].into_iter().flatten();
    let found = lists.find_map(|list| list.get(name)?.0.parse::<Quantity>().ok());
    found.unwrap_or(Quantity::ZERO)
}

/// How likely the kernel is to kill a container when the machine runs out of memory, from 0 to
/// 1000: 1000 for `BestEffort` pods, 0 for `Guaranteed` ones. For others, the score decreases with
/// the container's share of the node's `memory`. This is the same as with a kubelet.
pub(super) fn oom_score(pod: &Pod, container: &Container, memory: Quantity) -> u16 {
    let class = pod.status.as_ref().and_then(|status| status.qos_class.as_deref());
    let priority = pod.spec.as_ref().and_then(|spec| spec.priority).unwrap_or_default();
    match class {
        _ if priority >= NODE_CRITICAL => 0,
        Some("Guaranteed") => 0,
        Some("BestEffort") => 1000,
        _ => {
            let requested = request(container, "memory").milli().saturating_mul(1000);
            let share = requested.checked_div(memory.milli()).unwrap_or(0);
            u16::try_from(1000i128.saturating_sub(share).clamp(3, 999)).unwrap_or(999)
        }
    }
}

/// A message about limits that this node cannot enforce.
pub(super) fn unenforced(container: &Container, capabilities: Capabilities) -> Option<String> {
    let limits = limits(container).ok()?;
    let cpu = limits.cpu_milli.filter(|_| !capabilities.limits_cpu).map(|_| "cpu");
    let memory = limits.memory_bytes.filter(|_| !capabilities.limits_memory).map(|_| "memory");
    let names: Vec<&str> = cpu.into_iter().chain(memory).collect();
    (!names.is_empty()).then(|| {
        let names = names.join(" and ");
        format!(
            "This node cannot enforce limits of {names}: container {} runs without them",
            container.name
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn container(resources: Value) -> Container {
        serde_json::from_value(json!({"name": "main", "resources": resources})).unwrap()
    }

    #[test]
    fn a_limit_of_zero_is_none_and_a_limit_stands_in_for_a_request() {
        let none = limits(&container(json!({"limits": {"cpu": "0", "memory": 0}}))).unwrap();
        assert_eq!(none, Resources::default());
        assert_eq!(cpu_request(&container(json!({"requests": {"cpu": "250m"}}))), 250);
        assert_eq!(cpu_request(&container(json!({"limits": {"cpu": 2}}))), 2000);
        assert_eq!(cpu_request(&container(Value::Null)), 0);
    }

    #[test]
    fn the_oom_score_rises_as_requests_fall() {
        let score = |class: &str, priority: i32, memory: Value| {
            let pod = json!({"spec": {"containers": [], "priority": priority}, "status": {"qosClass": class}});
            let container = container(json!({"requests": {"memory": memory}}));
            oom_score(
                &serde_json::from_value(pod).unwrap(),
                &container,
                Quantity::from_units(8 << 30),
            )
        };
        assert_eq!(score("BestEffort", 0, json!("0")), 1000);
        let burstable = ["0", "2Gi", "8Gi", "80Gi"].map(|it| score("Burstable", 0, json!(it)));
        assert_eq!(burstable, [999, 750, 3, 3]);
        assert_eq!(score("Guaranteed", 0, json!("1Gi")), 0);
        assert_eq!(score("BestEffort", NODE_CRITICAL, json!("0")), 0);
    }

    #[test]
    fn no_container_has_more_than_its_pod() {
        let pod = json!({"containers": [], "resources": {"limits": {"memory": "64Mi"}}});
        let pod: PodSpec = serde_json::from_value(pod).unwrap();
        let memory = |own: Value| limits_in(&pod, &container(own)).unwrap().memory_bytes;
        assert_eq!(memory(Value::Null), Some(64 << 20));
        assert_eq!(memory(json!({"limits": {"memory": "32Mi"}})), Some(32 << 20));
        let limits = limits_in(&pod, &container(json!({"limits": {"cpu": 1}}))).unwrap();
        assert_eq!((limits.cpu_milli, limits.memory_bytes), (Some(1000), Some(64 << 20)));
    }

    #[test]
    fn unenforced_limits_are_reported() {
        let limited = container(json!({"limits": {"cpu": 1, "memory": "1Gi"}}));
        let mut capabilities = Capabilities::default();
        let said = unenforced(&limited, capabilities).unwrap();
        assert!(said.contains("limits of cpu and memory: container main"), "{said}");
        (capabilities.limits_cpu, capabilities.limits_memory) = (true, true);
        assert_eq!(unenforced(&limited, capabilities), None);
        assert_eq!(unenforced(&container(Value::Null), Capabilities::default()), None);
    }

    #[test]
    fn a_container_without_a_request_has_the_least_weight_only_beside_one_with_a_request() {
        for (other, expected) in [("20m", [1, 20]), ("0", [0, 0])] {
            let resources = json!({"requests": {"cpu": other}});
            let spec =
                json!({"containers": [{"name": "a"}, {"name": "b", "resources": resources}]});
            let spec: PodSpec = serde_json::from_value(spec).unwrap();
            assert_eq!([0, 1].map(|at| cpu_request_in(&spec, &spec.containers[at])), expected);
        }
    }
}
