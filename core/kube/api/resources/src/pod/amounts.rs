//! How much of each resource a pod requests, and how much it may use, over all of its containers.
//!
//! The rules are those of "Sidecar Containers" and "Pod Overhead" in the Kubernetes documentation.
//! Everything that counts the resources of pods must use these functions: if scheduler and quotas
//! disagreed, pods would wait although there is room for them.

use super::view::{Container, ContainerList, Entries, PodSpec, ResourceList};
use quorate_types::Quantity;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// Amounts by the names of resources.
pub type Amounts<'p> = BTreeMap<&'p str, Quantity>;

/// The requests of a pod with this `spec`, for the resources that `counts` accepts.
///
/// ```
/// use quorate_resources::pod;
/// let cpu = |cores: i32| serde_json::json!({ "resources": { "requests": { "cpu": cores } } });
/// let spec = serde_json::json!({ "containers": [cpu(1), cpu(2)], "initContainers": [cpu(2)] });
/// assert_eq!(pod::requests(&spec, |name| name == "cpu")["cpu"].milli(), 3000);
/// ```
#[must_use]
pub fn requests(spec: &Value, counts: impl Fn(&str) -> bool) -> Amounts<'_> {
    let spec = PodSpec::new(spec);
    let mut total = of_containers(spec, ResourceList::Requests, &counts);
    // A limit of the whole pod counts as its request for resources that no container requests.
    for (name, amount) in as_a_whole(spec, ResourceList::Limits, &counts) {
        total.entry(name).or_insert(amount);
    }
    total.extend(as_a_whole(spec, ResourceList::Requests, &counts));
    add(&mut total, listed(spec.overhead(), &counts));
    total
}

/// The limits of a pod with this `spec`, for the resources that `counts` accepts. Resources without
/// a limit are left out.
#[must_use]
pub fn limits(spec: &Value, counts: impl Fn(&str) -> bool) -> Amounts<'_> {
    let spec = PodSpec::new(spec);
    let mut total = of_containers(spec, ResourceList::Limits, &counts);
    total.extend(as_a_whole(spec, ResourceList::Limits, &counts));
    for (name, amount) in listed(spec.overhead(), &counts) {
        // The overhead raises an existing limit, but does not set one.
        if let Some(sum) = total.get_mut(name) {
            *sum = sum.plus(amount);
        }
    }
    total
}

/// Whether a resource is an extended one, such as `example.com/gpu`: its name has a domain other
/// than that of Kubernetes.
#[must_use]
pub fn is_extended_resource(name: &str) -> bool {
    name.contains('/') && !name.contains("kubernetes.io/")
}

/// Whether a pod can have a request or a limit of this resource for all its containers together.
#[must_use]
pub fn is_pod_level(name: &str) -> bool {
    matches!(name, "cpu" | "memory") || name.starts_with("hugepages-")
}

/// What the containers need that run at the same time: all except init containers that end, or one
/// of these together with the sidecars that were started before it, whichever is more.
/// `amounts` reads the requests or the limits of one container.
pub fn aggregate<'p, I: Iterator<Item = (&'p str, Quantity)>>(
    spec: &'p Map<String, Value>,
    amounts: impl Fn(&'p Value) -> I,
) -> Amounts<'p> {
    let mut total = Amounts::new();
    for container in ContainerList::Containers.among(spec) {
        add(&mut total, amounts(container.json()));
    }
    let (mut sidecars, mut starting) = (Amounts::new(), Amounts::new());
    for container in ContainerList::InitContainers.among(spec) {
        // What only the sidecars before it need was counted when they started.
        let beside = |name: &str| sidecars.get(name).copied().unwrap_or_default();
        let own = amounts(container.json());
        let needed: Amounts<'_> = own.map(|(name, own)| (name, beside(name).plus(own))).collect();
        if container.is_sidecar() {
            sidecars.extend(needed.clone());
        }
        raise(&mut starting, needed);
    }
    add(&mut total, sidecars);
    raise(&mut total, starting);
    total
}

fn of_containers<'p>(
    spec: PodSpec<'p>,
    list: ResourceList,
    counts: &impl Fn(&str) -> bool,
) -> Amounts<'p> {
    let amounts =
        |container: &'p Value| listed(Container::new(container).resources().list(list), counts);
    spec.json().as_object().map(|spec| aggregate(spec, amounts)).unwrap_or_default()
}

/// The amounts of the pod as a whole, which replace the sum over its containers.
fn as_a_whole<'p>(
    spec: PodSpec<'p>,
    list: ResourceList,
    counts: &impl Fn(&str) -> bool,
) -> impl Iterator<Item = (&'p str, Quantity)> {
    listed(spec.resources().list(list), counts).filter(|(name, _)| is_pod_level(name))
}

/// The amounts of a list, for the resources that `counts` accepts. Invalid ones are ignored:
/// validation refuses them before they are stored.
pub(super) fn listed<'p>(
    list: Entries<'p>,
    counts: &impl Fn(&str) -> bool,
) -> impl Iterator<Item = (&'p str, Quantity)> {
    let counted = list.iter().filter(move |&(name, _)| counts(name));
    counted.filter_map(|(name, amount)| Some((name, quantity(amount)?.max(Quantity::ZERO))))
}

/// A quantity may be a string or a number.
#[must_use]
pub fn quantity(value: &Value) -> Option<Quantity> {
    match value {
        Value::String(text) => text.parse().ok(),
        Value::Number(number) => number.to_string().parse().ok(),
        _ => None,
    }
}

fn add<'p>(total: &mut Amounts<'p>, more: impl IntoIterator<Item = (&'p str, Quantity)>) {
    for (name, amount) in more {
        let sum = total.entry(name).or_insert(Quantity::ZERO);
        *sum = sum.plus(amount);
    }
}

pub(super) fn raise<'p>(
    total: &mut Amounts<'p>,
    least: impl IntoIterator<Item = (&'p str, Quantity)>,
) {
    for (name, amount) in least {
        let known = total.entry(name).or_insert(amount);
        *known = (*known).max(amount);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn container(cpu: i32) -> Value {
        json!({ "resources": { "requests": { "cpu": cpu }, "limits": { "cpu": cpu } } })
    }

    fn sidecar(cpu: i32) -> Value {
        let mut sidecar = container(cpu);
        sidecar["restartPolicy"] = json!("Always");
        sidecar
    }

    fn cores(amounts: &Amounts<'_>) -> Option<i128> {
        amounts.get("cpu").map(|amount| amount.units())
    }

    #[test]
    fn sidecar_requests_add_to_later_containers() {
        for (initial, expected) in [
            (json!([]), 1),
            (json!([sidecar(1)]), 2),
            (json!([sidecar(1), container(4)]), 5),
            (json!([container(4), sidecar(1)]), 4),
            (json!([sidecar(1), container(4), sidecar(2), container(3)]), 6),
            (json!([container(1), container(1)]), 1),
        ] {
            let spec = json!({ "containers": [container(1)], "initContainers": initial });
            let all = |_: &str| true;
            assert_eq!(cores(&requests(&spec, all)), Some(expected), "{initial}");
            assert_eq!(cores(&limits(&spec, all)), Some(expected), "{initial}");
        }
    }

    #[test]
    fn pod_level_resources_take_precedence_and_overhead_is_added() {
        let of = |whole: Value, containers: &[Value]| {
            let overhead = json!({ "cpu": "1", "memory": "1Mi" });
            let spec =
                json!({ "containers": containers, "resources": whole, "overhead": overhead });
            let all = |_: &str| true;
            assert!(!limits(&spec, all).contains_key("memory"), "nobody limits it");
            (cores(&requests(&spec, all)), cores(&limits(&spec, all)))
        };
        let whole = |list: &str| json!({ list: { "cpu": "7", "example.com/gpu": "1" } });
        assert_eq!(of(json!(null), &[container(2)]), (Some(3), Some(3)));
        assert_eq!(of(whole("requests"), &[container(2)]), (Some(8), Some(3)));
        assert_eq!(of(whole("limits"), &[container(2)]), (Some(3), Some(8)));
        assert_eq!(of(whole("limits"), &[json!({})]), (Some(8), Some(8)));
        assert_eq!(of(json!(null), &[json!({})]), (Some(1), None));
        let spec = json!({ "containers": [], "resources": whole("requests") });
        assert!(requests(&spec, |name| name != "cpu").is_empty(), "a gpu is a container's");
    }
}
