//! Warnings about renamed node labels in selectors.

use super::Warnings;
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
    ("node-role.kubernetes.io/master", "use \"node-role.kubernetes.io/control-plane\" instead"),
];

/// The warning for a renamed label.
pub(super) fn renamed(label: &str) -> Option<&'static str> {
    RENAMED.iter().find(|(name, _)| *name == label).map(|(_, message)| *message)
}

/// Checks a field whose value is the name of a label.
pub(super) fn key(at: &At<'_>, found: &mut Warnings) {
    let message = renamed(at.text());
    found.extend(message.map(|message| format!("{}: {} is {message}", at.path, at.text())));
}

/// Checks the terms of a node selector.
pub(super) fn terms(terms: &At<'_>, found: &mut Warnings) {
    terms.items().for_each(|one| term(&one, found));
}

pub(super) fn term(term: &At<'_>, found: &mut Warnings) {
    for expression in term.field("matchExpressions").items() {
        key(&expression.field("key"), found);
    }
}

/// Warns of values in a term that no label can have.
pub(super) fn values(term: &At<'_>, found: &mut Warnings) {
    const FORM: &str = "a valid label must be an empty string or consist of alphanumeric \
        characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. \
        'MyValue',  or 'my_value',  or '12345', regex used for validation is \
        '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')";
    for value in term.field("matchExpressions").items().flat_map(|it| it.field("values").items()) {
        let text = value.text();
        if quorate_types::name::check_label_value(text).is_err() {
            let rule = if text.len() > 63 { "must be no more than 63 characters" } else { FORM };
            found.push(format!("{}: {text} is invalid, {rule}", value.path));
        }
    }
}
