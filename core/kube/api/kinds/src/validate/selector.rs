//! Validates label selectors.

use super::rule::Check::{Each, Items, With};
use super::rule::{LABEL_VALUE, QUALIFIED_NAME, Rules, follow, optional, required};
use super::{Faults, pod};
use crate::json::At;
use quorate_resources::FieldError;
use quorate_types::Selector;

const SELECTOR: Rules = &[
    optional("matchLabels", With(pod::labels)),
    optional("matchExpressions", Items(&With(operator))),
    optional("matchExpressions", Each(REQUIREMENT)),
];
/// The key and the values of a requirement for labels.
pub(super) const REQUIREMENT: Rules =
    &[required("key", QUALIFIED_NAME), optional("values", Items(&LABEL_VALUE))];

/// Checks a selector, which may be missing.
pub(super) fn check(at: &At<'_>, faults: &mut Faults) {
    follow(at, SELECTOR, faults);
}

/// Checks the operator of a requirement, and that it has values if and only if it needs them.
pub(super) fn operator(requirement: &At<'_>, faults: &mut Faults) {
    let (operator, values) = (requirement.field("operator"), requirement.field("values"));
    faults.push(match (operator.text(), values.is_empty()) {
        ("In" | "NotIn", false) | ("Exists" | "DoesNotExist", true) => return,
        ("In" | "NotIn", true) => {
            values.required("must be specified when `operator` is 'In' or 'NotIn'")
        }
        ("Exists" | "DoesNotExist", false) => {
            values.forbidden("may not be specified when `operator` is 'Exists' or 'DoesNotExist'")
        }
        (other, _) => operator.invalid(format!("{other:?}: not a valid selector operator")),
    });
}

/// Parses a selector. An empty one matches everything.
fn parse(at: &At<'_>) -> Result<Selector, FieldError> {
    let mut faults = Faults::default();
    check(at, &mut faults);
    if let Some(fault) = faults.into_iter().next() {
        return Err(fault);
    }
    let labels = at.field("matchLabels");
    let mut selector = Selector::from_labels(labels.entries().map(|(key, it)| (key, it.text())));
    for expression in at.field("matchExpressions").items() {
        let values: Vec<String> =
            expression.field("values").items().map(|value| value.text().to_owned()).collect();
        let (key, operator) = (expression.field("key"), expression.field("operator"));
        selector = selector
            .and_expression(key.text(), operator.text(), &values)
            .map_err(|error| expression.invalid(error.to_string()))?;
    }
    Ok(selector)
}

/// Checks the selector in the spec of a workload, and that it matches the labels of the template.
/// Returns it if it is valid.
pub(super) fn of_template(spec: &At<'_>, faults: &mut Faults) -> Option<Selector> {
    let at = spec.field("selector");
    check(&at, faults);
    let selector = parse(&at).ok()?;
    let labels = spec.field("template").field("metadata").field("labels");
    let pairs = labels.entries().map(|(key, value)| (key, value.text()));
    if !at.is_set() || !(selector.is_empty() || selector.matches(pairs)) {
        faults.push(unmatched(&labels));
    }
    Some(selector)
}

/// The error of labels that their own workload's selector does not match.
pub(super) fn unmatched(labels: &At<'_>) -> FieldError {
    labels.invalid(format!("{}: `selector` does not match template `labels`", labels.value))
}
