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
        let label = |one: &NodeSelectorRequirement| holds(one, labels.get(&one.key));
        // `metadata.name` is the only field that can be selected.
        let field = |one: &NodeSelectorRequirement| {
            holds(one, (one.key == "metadata.name").then(|| name.to_owned()).as_ref())
        };
        !(by_label.is_empty() && by_field.is_empty())
            && by_label.iter().all(label)
            && by_field.iter().all(field)
    })
}

fn holds(requirement: &NodeSelectorRequirement, value: Option<&String>) -> bool {
    let values = requirement.values.as_deref().unwrap_or_default();
    let number = |text: Option<&String>| text.and_then(|text| text.parse::<i64>().ok());
    let compared = |wanted: fn(i64, i64) -> bool| {
        number(value).zip(number(values.first())).is_some_and(|(own, bound)| wanted(own, bound))
    };
    match requirement.operator.as_str() {
        "In" => value.is_some_and(|value| values.contains(value)),
        "NotIn" => value.is_none_or(|value| !values.contains(value)),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => compared(|own, bound| own > bound),
        "Lt" => compared(|own, bound| own < bound),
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
