//! A term of a node affinity.

use crate::NodeInfo;
use quorate_kinds::{NodeSelectorRequirement, NodeSelectorTerm, meets_node_requirement};

/// A node must meet all its conditions. As in Kubernetes, a term without conditions matches no node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeTerm {
    labels: Vec<Condition>,
    names: Vec<Condition>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Condition {
    key: String,
    operator: String,
    values: Vec<String>,
}

impl NodeTerm {
    pub(crate) fn read(term: &NodeSelectorTerm) -> Self {
        let conditions = |all: &Option<Vec<NodeSelectorRequirement>>| {
            all.iter().flatten().map(Condition::read).collect()
        };
        Self { labels: conditions(&term.match_expressions), names: conditions(&term.match_fields) }
    }

    /// A label that every matching node must have, if there is one.
    pub(crate) fn label(&self) -> Option<(&str, &str)> {
        self.labels.iter().find_map(|condition| match &condition.values[..] {
            [value] if condition.operator == "In" => Some((&*condition.key, value.as_str())),
            _ => None,
        })
    }

    /// Whether the term matches a node.
    pub(crate) fn matches(&self, node: &NodeInfo) -> bool {
        let label = |condition: &Condition| {
            condition.holds(node.labels.get(&condition.key).map(String::as_str))
        };
        // `metadata.name` is the only field that can be selected.
        let name = |condition: &Condition| {
            condition.key == "metadata.name" && condition.holds(Some(&node.name))
        };
        let asks = !self.labels.is_empty() || !self.names.is_empty();
        asks && self.labels.iter().all(label) && self.names.iter().all(name)
    }
}

impl Condition {
    fn read(requirement: &NodeSelectorRequirement) -> Self {
        Self {
            key: requirement.key.clone(),
            operator: requirement.operator.clone(),
            values: requirement.values.clone().unwrap_or_default(),
        }
    }

    fn holds(&self, value: Option<&str>) -> bool {
        meets_node_requirement(&self.operator, &self.values, value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_selector_operators_match_as_in_kubernetes() {
        let labels = [("zone", "a"), ("cores", "8")].map(|(k, v)| (k.to_owned(), v.to_owned()));
        let node = NodeInfo { name: "n1".into(), labels: labels.into(), ..NodeInfo::default() };
        let matches = |key: &str, operator: &str, values: &[&str]| {
            let requirement = NodeSelectorRequirement {
                key: key.to_owned(),
                operator: operator.to_owned(),
                values: Some(values.iter().map(|value| (*value).to_owned()).collect()),
            };
            let expressions = Some(vec![requirement]);
            let term = match key {
                "metadata.name" => {
                    NodeSelectorTerm { match_fields: expressions, match_expressions: None }
                }
                _ => NodeSelectorTerm { match_expressions: expressions, match_fields: None },
            };
            NodeTerm::read(&term).matches(&node)
        };
        assert!(matches("zone", "In", &["b", "a"]) && !matches("rack", "In", &["a"]));
        assert!(matches("rack", "NotIn", &["a"]) && !matches("zone", "NotIn", &["a"]));
        assert!(matches("zone", "Exists", &[]) && !matches("rack", "Exists", &[]));
        assert!(matches("rack", "DoesNotExist", &[]) && !matches("zone", "DoesNotExist", &[]));
        assert!(matches("cores", "Gt", &["4"]) && !matches("cores", "Gt", &["8"]));
        assert!(matches("cores", "Lt", &["9"]) && !matches("zone", "Lt", &["9"]));
        assert!(matches("metadata.name", "In", &["n1"]));
        assert!(!matches("zone", "Near", &["a"]), "unknown operators match nothing");
        assert!(!NodeTerm::default().matches(&node));
    }
}
