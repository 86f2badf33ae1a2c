//! Validates roles and bindings.

use super::Faults;
use super::common::{LABEL_SELECTOR, SEGMENT, SUBDOMAIN};
use super::table::Rule::{Fields, Forbidden, If, OneOf, Optional, Required, With};
use super::table::{self, Rule, Table};
use crate::json::At;
use quorate_resources::Object;

/// The group of roles, users and groups.
const GROUP: Rule = OneOf(&["rbac.authorization.k8s.io"]);

const ROLE: Table = &[
    ("rules[]", &[With(rule)]),
    (
        "rules[].nonResourceURLs",
        &[Optional, Forbidden("namespaced rules cannot apply to non-resource URLs")],
    ),
];

const CLUSTER_ROLE: Table = &[
    ("rules[]", &[With(rule)]),
    ("aggregationRule?.clusterRoleSelectors", &[Required]),
    ("aggregationRule.clusterRoleSelectors[]", &[With(role_selector)]),
];

pub(crate) fn role(object: &Object, _old: Option<&Object>) -> Faults {
    table::check(object, ROLE)
}

pub(crate) fn cluster_role(object: &Object, _old: Option<&Object>) -> Faults {
    table::check(object, CLUSTER_ROLE)
}

/// A rule applies either to resources or to paths.
fn rule(rule: &At<'_>, faults: &mut Faults) {
    table::fields(rule, &[("verbs", &[Required])], faults);
    let paths = rule.field("nonResourceURLs");
    if paths.is_empty() {
        table::fields(rule, &[("apiGroups", &[Required]), ("resources", &[Required])], faults);
    } else if ["apiGroups", "resources", "resourceNames"]
        .iter()
        .any(|it| !rule.field(it).is_empty())
    {
        let message = "rules cannot apply to both regular resources and non-resource URLs";
        faults.push(paths.invalid(message));
    }
}

fn role_selector(selector: &At<'_>, faults: &mut Faults) {
    let before = faults.len();
    table::value(selector, &[LABEL_SELECTOR], faults);
    if faults.len() > before {
        faults.push(selector.invalid("invalid label selector"));
    }
}

const ACCOUNT: Table = &[
    ("name", &[Optional, SUBDOMAIN]),
    ("apiGroup", &[Optional, Forbidden("must be empty: service accounts are in the core group")]),
];

const BINDING: Table = &[
    ("roleRef.apiGroup", &[GROUP]),
    ("roleRef.name", &[Required, SEGMENT]),
    ("subjects[].name", &[Required]),
    ("subjects[].kind", &[OneOf(&["ServiceAccount", "User", "Group"])]),
    ("subjects[]", &[If("kind", &["ServiceAccount"]), Fields(ACCOUNT)]),
    ("subjects[]", &[If("kind", &["User", "Group"]), Fields(&[("apiGroup", &[GROUP])])]),
];

const CLUSTER_BINDING: Table = &[
    ("roleRef.kind", &[OneOf(&["ClusterRole"])]),
    ("subjects[]", &[If("kind", &["ServiceAccount"]), Fields(&[("namespace", &[Required])])]),
];

pub(crate) fn role_binding(object: &Object, old: Option<&Object>) -> Faults {
    binding(object, old, &[("roleRef.kind", &[OneOf(&["Role", "ClusterRole"])])])
}

pub(crate) fn cluster_role_binding(object: &Object, old: Option<&Object>) -> Faults {
    binding(object, old, CLUSTER_BINDING)
}

fn binding(object: &Object, old: Option<&Object>, own: Table) -> Faults {
    let mut faults = table::check(object, BINDING);
    faults.extend(table::check(object, own));
    let role = At::top(object, "roleRef");
    if old.is_some_and(|old| At::top(old, "roleRef").value != role.value) {
        faults.push(
            role.invalid("cannot change roleRef: field is immutable, so create the binding again"),
        );
    }
    faults
}
