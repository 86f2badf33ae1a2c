//! Warnings about renamed node labels in selectors.

use crate::json::At;

/// Renamed node labels, with their warnings.
const RENAMED: &[(&str, &str)] = &[
    ("beta.kubernetes.io/arch", "deprecated since v1.14; use \"kubernetes.io/arch\" instead"),
    ("beta.kubernetes.io/os", "deprecated since v1.14; use \"kubernetes.io/os\" instead"),
    (
        "failure-domain.beta.kubernetes.io/region",
        "deprecated since v1.17; use \"topology.kubernetes.io/region\" instead",
    ),
    (
        "failure-domain.beta.kubernetes.io/zone",
        "deprecated since v1.17; use \"topology.kubernetes.io/zone\" instead",
    ),
    (
        "beta.kubernetes.io/instance-type",
        "deprecated since v1.17; use \"node.kubernetes.io/instance-type\" instead",
    ),
];

/// The warning for a renamed label.
pub(super) fn renamed(label: &str) -> Option<&'static str> {
    RENAMED.iter().find(|(name, _)| *name == label).map(|(_, message)| *message)
}

/// Checks a field whose value is the name of a label.
pub(super) fn key(at: &At<'_>, found: &mut Vec<String>) {
    let message = renamed(at.text());
    found.extend(message.map(|message| format!("{}: {} is {message}", at.path, at.text())));
}

/// Checks the terms of a node selector.
pub(super) fn terms(terms: &At<'_>, found: &mut Vec<String>) {
    terms.items().for_each(|one| term(&one, found));
}

pub(super) fn term(term: &At<'_>, found: &mut Vec<String>) {
    for expression in term.field("matchExpressions").items() {
        key(&expression.field("key"), found);
    }
}
