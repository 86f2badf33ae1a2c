//! The requests and limits in the spec of a pod: their sums, and its quality of service class.

use crate::json::Fields;
use quorate_resources::pod::{Amounts, aggregate};
pub(crate) use quorate_resources::pod::{is_pod_level, quantity};
use quorate_types::Quantity;
use serde_json::Value;

/// The resources that determine the class, and that can be resized.
pub(crate) const COMPUTE: [&str; 2] = ["cpu", "memory"];
/// The start of the names of huge pages, which end with the size of a page.
pub(crate) const HUGE_PAGES: &str = "hugepages-";

/// The most that the containers request at any time, or the same for another `list`: `limits`.
pub(crate) fn of_containers<'v>(spec: &'v Fields, list: &str) -> Amounts<'v> {
    aggregate(spec, |container| {
        let amounts = container["resources"][list].as_object().into_iter().flatten();
        amounts.filter_map(|(name, amount)| Some((name.as_str(), quantity(amount)?)))
    })
}

/// The containers in the order in which they start, each with the name of its list.
pub(crate) fn containers(spec: &Fields) -> impl Iterator<Item = (&'static str, &Value)> {
    ["initContainers", "containers"].into_iter().flat_map(move |list| {
        let items = spec.get(list).and_then(Value::as_array).into_iter().flatten();
        items.map(move |container| (list, container))
    })
}

/// `Guaranteed` if every container has limits for CPU and memory and equal requests, `BestEffort`
/// if no container has any, and `Burstable` otherwise. The pod's own resources take the place of
/// those of its containers. The class decides which pods are killed first when memory runs out.
pub(crate) fn qos_class(spec: &Fields) -> &'static str {
    let own = spec.get("resources").filter(|own| !own.is_null());
    let others = containers(spec).filter(|_| own.is_none()).map(|(_, it)| &it["resources"]);
    let (mut requests, mut limits, mut bounded) = (Amounts::new(), Amounts::new(), true);
    for resources in own.into_iter().chain(others) {
        add(&resources["requests"], &mut requests);
        bounded &= add(&resources["limits"], &mut limits) == COMPUTE.len();
    }
    match (requests.is_empty() && limits.is_empty(), bounded && requests == limits) {
        (true, _) => "BestEffort",
        (false, true) => "Guaranteed",
        (false, false) => "Burstable",
    }
}

/// Adds amounts above zero to the sums, and returns how many there are.
fn add(amounts: &Value, sums: &mut Amounts<'_>) -> usize {
    let mut count = 0;
    for name in COMPUTE {
        if let Some(amount) = quantity(&amounts[name]).filter(|it| *it > Quantity::ZERO) {
            let sum = sums.entry(name).or_default();
            *sum = sum.plus(amount);
            count += 1;
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_class_is_the_one_that_kubernetes_gives() {
        let both = json!({ "cpu": "500m", "memory": "64Mi" });
        let same = json!({ "cpu": 0.5, "memory": "64Mi" });
        let of =
            |containers: Value| qos_class(json!({ "containers": containers }).as_object().unwrap());
        let one = |resources: Value| of(json!([{ "resources": resources }]));
        for (resources, expected) in [
            (json!({}), "BestEffort"),
            (json!({ "requests": { "cpu": "0" } }), "BestEffort"),
            (json!({ "requests": { "ephemeral-storage": "1Gi" } }), "BestEffort"),
            (json!({ "requests": { "cpu": "1" } }), "Burstable"),
            (json!({ "limits": both, "requests": { "cpu": "1m", "memory": "64Mi" } }), "Burstable"),
            (json!({ "limits": { "cpu": "1" }, "requests": { "cpu": "1" } }), "Burstable"),
            (json!({ "limits": both, "requests": same }), "Guaranteed"),
        ] {
            assert_eq!(one(resources.clone()), expected, "{resources}");
        }
        let limited = json!({ "resources": { "limits": both, "requests": both } });
        assert_eq!(of(json!([limited, limited])), "Guaranteed");
        assert_eq!(of(json!([limited, { "resources": {} }])), "Burstable");
        let shared = json!({ "containers": [{}], "resources": limited["resources"] });
        assert_eq!(qos_class(shared.as_object().unwrap()), "Guaranteed");
    }

    #[test]
    fn an_init_container_counts_with_the_sidecars_before_it() {
        let cpu = |cpu: u8, policy: &str| json!({ "restartPolicy": policy, "resources": { "limits": { "cpu": cpu } } });
        for (init, expected) in [
            (json!([cpu(1, "Always"), cpu(5, "")]), 6),
            (json!([cpu(5, ""), cpu(1, "Always")]), 5),
            (json!([cpu(1, ""), cpu(1, "Always")]), 3),
        ] {
            let spec = json!({ "initContainers": init, "containers": [cpu(2, "")] });
            let total = of_containers(spec.as_object().unwrap(), "limits");
            assert_eq!(total["cpu"], Quantity::from_units(expected), "{init}");
        }
    }
}
