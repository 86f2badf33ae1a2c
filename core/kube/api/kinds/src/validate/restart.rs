//! Validates a container's own `restartPolicy`, and its `restartPolicyRules`.

use super::Faults;
use super::rule::Check::{Each, Fields, OneOf, With};
use super::rule::{Rules, at_most, follow, if_set, optional, required};
use crate::json::At;

const CONTAINER: Rules = &[
    if_set("restartPolicy", OneOf(&["Always", "Never", "OnFailure"])),
    optional("restartPolicyRules", With(|rules, faults| at_most(rules, 20, faults))),
    optional("restartPolicyRules", Each(RULE)),
];
const RULE: Rules = &[
    required("action", OneOf(&["Restart", "RestartAllContainers"])),
    required("exitCodes", Fields(EXIT_CODES)),
];
const EXIT_CODES: Rules = &[
    required("operator", OneOf(&["In", "NotIn"])),
    optional("values", With(|codes, faults| at_most(codes, 255, faults))),
];

/// For containers and init containers.
pub(super) fn policy_and_rules(container: &At<'_>, faults: &mut Faults) {
    follow(container, CONTAINER, faults);
    let policy = container.field("restartPolicy");
    if !policy.is_set() && !container.field("restartPolicyRules").is_empty() {
        faults.push(policy.required("must specify restartPolicy when restart rules are used"));
    }
}
