//! Validates the policies that decide when a job has failed or succeeded.

use super::Faults;
use super::rule::Check::{Each, OneOf, With};
use super::rule::{
    NOT_NEGATIVE, QUALIFIED_NAME, Rules, at_most, duplicate, follow, optional, required, texts,
};
use crate::json::At;
use std::collections::BTreeSet;

/// The most rules of a policy, and patterns of a rule.
const MAX_RULES: usize = 20;

const FAILURE_RULE: Rules = &[
    required("action", OneOf(&["Count", "FailIndex", "FailJob", "Ignore"])),
    optional("onPodConditions", With(|list, faults| at_most(list, MAX_RULES, faults))),
    optional(
        "onPodConditions",
        Each(&[
            required("type", QUALIFIED_NAME),
            required("status", OneOf(&["False", "True", "Unknown"])),
        ]),
    ),
];
const EXIT_CODES: Rules = &[
    required("operator", OneOf(&["In", "NotIn"])),
    required("values", With(|list, faults| at_most(list, 255, faults))),
];

/// Validates `podFailurePolicy` and `podReplacementPolicy` in the spec of a job.
pub(super) fn failure(spec: &At<'_>, faults: &mut Faults) {
    let (policy, replacement) =
        (spec.field("podFailurePolicy"), spec.field("podReplacementPolicy"));
    if replacement.is_set() {
        let allowed: &[_] =
            if policy.is_set() { &["Failed"] } else { &["Failed", "TerminatingOrFailed"] };
        OneOf(allowed).apply(&replacement, faults);
    }
    if policy.is_empty() {
        return;
    }
    let pod = spec.field("template").field("spec");
    let mut containers = texts(&pod.field("containers"), "name");
    containers.append(&mut texts(&pod.field("initContainers"), "name"));
    at_most(&policy.field("rules"), MAX_RULES, faults);
    for rule in policy.field("rules").items() {
        follow(&rule, FAILURE_RULE, faults);
        let (action, codes) = (rule.field("action"), rule.field("onExitCodes"));
        if action.text() == "FailIndex" && !spec.field("backoffLimitPerIndex").is_set() {
            faults.push(action.invalid("must not be FailIndex without backoffLimitPerIndex"));
        }
        if codes.is_set() {
            exit_codes(&codes, &containers, faults);
        }
        if codes.is_set() != rule.field("onPodConditions").is_empty() {
            faults.push(rule.invalid("must have one of onExitCodes, onPodConditions"));
        }
    }
}

fn exit_codes(codes: &At<'_>, containers: &BTreeSet<&str>, faults: &mut Faults) {
    follow(codes, EXIT_CODES, faults);
    let (name, values) = (codes.field("containerName"), codes.field("values"));
    if name.is_set() && !containers.contains(name.text()) {
        let rule = "must be one of the container or initContainer names in the pod template";
        faults.push(name.invalid(format!("{:?}: {rule}", name.text())));
    }
    let mut seen = BTreeSet::new();
    for code in values.items() {
        if code.integer() == Some(0) && codes.value["operator"] == "In" {
            faults.push(code.invalid("must not be 0 for the In operator"));
        }
        if !seen.insert(code.integer()) {
            faults.push(duplicate(&code, &code.value.to_string()));
        }
    }
    if !values.items().map(|code| code.integer()).is_sorted() {
        faults.push(values.invalid(format!("{}: must be ordered", values.value)));
    }
}

/// Validates `successPolicy` in the spec of an indexed job.
pub(super) fn success(spec: &At<'_>, faults: &mut Faults) {
    let policy = spec.field("successPolicy");
    if !policy.is_set() {
        return;
    }
    let rules = policy.field("rules");
    if rules.is_empty() {
        faults.push(rules.required("must have at least one rule"));
    }
    at_most(&rules, MAX_RULES, faults);
    let completions = spec.field("completions").integer().unwrap_or(i64::MAX);
    for rule in rules.items() {
        let (listed, count) = (rule.field("succeededIndexes"), rule.field("succeededCount"));
        if !listed.is_set() && !count.is_set() {
            faults.push(rule.required("must have succeededIndexes or succeededCount"));
        }
        if listed.text().len() > 64 * 1024 {
            faults.push(listed.invalid("must be at most 64 KiB"));
        }
        let most = if listed.is_set() {
            indexes(&listed, completions, faults).iter().map(|(first, last)| last - first + 1).sum()
        } else {
            completions
        };
        NOT_NEGATIVE.apply(&count, faults);
        if count.integer() > Some(most) {
            let rule = format!("must be less than or equal to {most}, the number of indexes");
            faults.push(count.invalid(rule));
        }
    }
}

/// Checks a list of indexes such as `1,3-5`, and returns the first and last of each interval.
pub(super) fn indexes(at: &At<'_>, completions: i64, faults: &mut Faults) -> Vec<(i64, i64)> {
    let (mut intervals, mut next) = (Vec::new(), 0);
    for part in at.text().split(',').filter(|_| !at.is_empty()) {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let bounds = first.parse::<i64>().ok().zip(last.parse::<i64>().ok());
        let fits = |(first, last): &(i64, i64)| {
            next <= *first && *last < completions && (first < last || !part.contains('-'))
        };
        let Some((first, last)) = bounds.filter(fits) else {
            let rule = "must be indexes below completions in increasing order, as in 1,3-5";
            faults.push(at.invalid(format!("{part:?}: {rule}")));
            return Vec::new();
        };
        intervals.push((first, last));
        next = last + 1;
    }
    intervals
}
