//! The quality of service class of a pod. It follows from the requests and limits of its
//! containers, and decides which pods are killed first when a node runs out of memory.

use crate::json::Fields;
use quorate_types::Quantity;
use serde_json::Value;
use std::collections::BTreeMap;

/// The resources that determine the class.
const COUNTED: [&str; 2] = ["cpu", "memory"];

type Sums = BTreeMap<&'static str, Quantity>;

/// `Guaranteed` if every container has limits for both resources and equal requests, `BestEffort`
/// if no container has any, and `Burstable` otherwise.
pub(super) fn class(spec: &Fields) -> &'static str {
    let lists = ["containers", "initContainers"].map(|list| spec.get(list)?.as_array());
    let (mut requests, mut limits, mut bounded) = (Sums::new(), Sums::new(), true);
    for container in lists.into_iter().flatten().flatten() {
        add(&container["resources"]["requests"], &mut requests);
        bounded &= add(&container["resources"]["limits"], &mut limits) == COUNTED.len();
    }
    match (requests.is_empty() && limits.is_empty(), bounded && requests == limits) {
        (true, _) => "BestEffort",
        (false, true) => "Guaranteed",
        (false, false) => "Burstable",
    }
}

/// Adds amounts above zero to the sums, and returns how many there are.
fn add(amounts: &Value, sums: &mut Sums) -> usize {
    let given = COUNTED.iter().filter_map(|name| {
        let text = match amounts.get(name)? {
            Value::String(text) => text.clone(),
            number => number.to_string(),
        };
        let amount: Quantity = text.parse().ok()?;
        (amount > Quantity::ZERO).then_some((*name, amount))
    });
    let mut count = 0;
    for (name, amount) in given {
        let sum = sums.entry(name).or_default();
        *sum = sum.plus(amount);
        count += 1;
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
            |containers: Value| class(json!({ "containers": containers }).as_object().unwrap());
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
    }
}
