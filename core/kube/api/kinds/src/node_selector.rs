//! Which nodes a `NodeSelector` matches: the required part of a pod's or a volume's node affinity.

use crate::{NodeSelector, NodeSelectorRequirement};
use std::collections::BTreeMap;

/// Whether a node with this name and these labels is selected. As in Kubernetes one matching term
/// is enough, and a term without requirements matches no node.
#[must_use]
pub fn selects_node(
    selector: &NodeSelector,
    name: &str,
    labels: &BTreeMap<String, String>,
) -> bool {
    selector.node_selector_terms.iter().any(|term| {
        let by_label = term.match_expressions.as_deref().unwrap_or_default();
        let by_field = term.match_fields.as_deref().unwrap_or_default();
        let label =
            |one: &NodeSelectorRequirement| holds(one, labels.get(&one.key).map(String::as_str));
        // `metadata.name` is the only field that can be selected.
        let field = |one: &NodeSelectorRequirement| {
            holds(one, (one.key == "metadata.name").then_some(name))
        };
        !(by_label.is_empty() && by_field.is_empty())
            && by_label.iter().all(label)
            && by_field.iter().all(field)
    })
}

fn holds(requirement: &NodeSelectorRequirement, value: Option<&str>) -> bool {
    let values = requirement.values.as_deref().unwrap_or_default();
    meets_node_requirement(&requirement.operator, values, value)
}

/// Whether the value of a node's label or field meets a requirement with this operator and these values.
#[doc(hidden)]
#[must_use]
pub fn meets_node_requirement(operator: &str, values: &[String], value: Option<&str>) -> bool {
    let listed = || value.is_some_and(|value| values.iter().any(|one| one == value));
    let numbers = || value?.parse::<i64>().ok().zip(values.first()?.parse::<i64>().ok());
    match operator {
        "In" => listed(),
        "NotIn" => !listed(),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers().is_some_and(|(value, bound)| value > bound),
        "Lt" => numbers().is_some_and(|(value, bound)| value < bound),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_node_is_selected_by_one_term_whose_requirements_all_hold() {
        let labels = [("zone", "a"), ("cores", "8")].map(|(k, v)| (k.to_owned(), v.to_owned()));
        let selects = |terms: Value| {
            let selector = serde_json::from_value(json!({ "nodeSelectorTerms": terms })).unwrap();
            selects_node(&selector, "n1", &labels.clone().into())
        };
        let one = |key: &str, operator: &str, values: &[&str]| json!({ "key": key, "operator": operator, "values": values });
        let label = |requirements: &[Value]| json!({ "matchExpressions": requirements });
        let in_a = one("zone", "In", &["a", "b"]);
        assert!(selects(json!([label(std::slice::from_ref(&in_a))])));
        assert!(!selects(json!([label(&[in_a.clone(), one("cores", "Gt", &["8"])])])));
        assert!(selects(json!([label(&[one("zone", "In", &["c"])]), label(&[in_a])])));
        assert!(selects(json!([label(&[
            one("cores", "Lt", &["9"]),
            one("gpu", "NotIn", &["x"])
        ])])));
        assert!(selects(json!([{ "matchFields": [one("metadata.name", "In", &["n1"])] }])));
        assert!(!selects(json!([{ "matchFields": [one("metadata.name", "In", &["n2"])] }])));
        assert!(!selects(json!([{}])) && !selects(json!([])), "nothing asked, nothing matched");
    }
}
