//! Validates the label selectors of workloads.

use super::Faults;
use crate::json::At;
use quorate_resources::{FieldError, FieldReason, Object};
use quorate_types::Selector;
use std::collections::BTreeMap;

/// Checks that the selector is set and valid, and matches the labels of the template.
pub(super) fn matches_template(selector: &At<'_>, template: &At<'_>, faults: &mut Faults) {
    let parsed = match parse(selector) {
        Ok(parsed) => parsed,
        Err(fault) => {
            faults.push(fault);
            return;
        }
    };
    if parsed.is_empty() {
        let rule = "must have matchLabels or matchExpressions";
        faults.push(match selector.is_set() {
            true => selector.invalid(format!("empty selector is invalid: {rule}")),
            false => selector.required(rule),
        });
        return;
    }
    let labels = template.field("metadata").field("labels");
    let map: BTreeMap<&str, &str> = labels.entries().map(|(key, at)| (key, at.text())).collect();
    if !parsed.matches(map) {
        faults.push(unmatched(&labels));
    }
}

/// The error of labels that their own workload's selector does not match.
pub(super) fn unmatched(labels: &At<'_>) -> FieldError {
    labels.invalid("`selector` does not match template `labels`")
}

/// Parses a selector. An empty one matches everything.
pub(super) fn parse(at: &At<'_>) -> Result<Selector, FieldError> {
    let labels = at.field("matchLabels");
    let pairs: Vec<(&str, &str)> =
        labels.entries().map(|(key, value)| (key, value.text())).collect();
    let mut faults = Vec::new();
    super::pod::labels(&labels, &mut faults);
    if let Some(fault) = faults.pop() {
        return Err(fault);
    }
    let mut selector = Selector::from_labels(pairs);
    for expression in at.field("matchExpressions").items() {
        let values: Vec<String> =
            expression.field("values").items().map(|value| value.text().to_owned()).collect();
        let (key, operator) = (expression.field("key"), expression.field("operator"));
        well_formed(&operator, &expression.field("values"))?;
        selector = selector
            .and_expression(key.text(), operator.text(), &values)
            .map_err(|error| expression.invalid(error.to_string()))?;
    }
    Ok(selector)
}

/// Checks that an operator has values if and only if it needs them.
pub(super) fn well_formed(operator: &At<'_>, values: &At<'_>) -> Result<(), FieldError> {
    match (operator.text(), values.is_empty()) {
        ("In" | "NotIn", false) | ("Exists" | "DoesNotExist", true) => Ok(()),
        ("In" | "NotIn", true) => {
            Err(values.required("must be specified when `operator` is 'In' or 'NotIn'"))
        }
        ("Exists" | "DoesNotExist", false) => {
            let message = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'";
            Err(values.fault(FieldReason::Forbidden, message))
        }
        (other, _) => Err(operator.invalid(format!("{other:?}: not a valid selector operator"))),
    }
}

/// Checks that the selector of an existing workload has not changed.
pub(super) fn unchanged(object: &Object, old: Option<&Object>, faults: &mut Faults) {
    if let Some(old) = old {
        let selector = |object| At::top(object, "spec").field("selector");
        super::immutable(&selector(object), &At { path: String::new(), ..selector(old) }, faults);
    }
}
