//! Validates the kinds of API priority and fairness.

use super::common::{DNS_LABEL, SUBDOMAIN};
use super::table::Rule::{
    AtLeast, Between, Fields, Forbidden, If, OneOf, Required, Text, Unique, With,
};
use super::table::{self, Rule, Table};
use super::{Faults, formats};
use crate::json::At;
use quorate_resources::Object;
use quorate_types::name::{NameError, check_dns_label, check_dns_subdomain};

/// The name of the schema and of the level for requests that never wait.
const EXEMPT: &str = "exempt";

/// A list in which `*` stands for everything.
pub(super) const WILDCARD_ALONE: Rule = With(|list, faults| {
    let items = table::texts(list);
    if items.len() > 1 && items.contains(&"*") {
        faults.push(list.invalid("if '*' is present, must not specify other items"));
    }
});

const VERBS: Rule = With(|list, faults| {
    let known = &[
        "*",
        "create",
        "delete",
        "deletecollection",
        "get",
        "list",
        "patch",
        "proxy",
        "update",
        "watch",
    ];
    table::value(list, &[Required, WILDCARD_ALONE], faults);
    list.items()
        .for_each(|verb| table::value(&table::renamed(&verb, &list.path), &[OneOf(known)], faults));
});

const CONDITIONS: Table =
    &[("status.conditions", &[Unique("type")]), ("status.conditions[].type", &[Required])];

const RULE: Table = &[
    ("subjects", &[Required]),
    ("subjects[].kind", &[OneOf(&["Group", "ServiceAccount", "User"])]),
    ("subjects[]", &[With(subject)]),
    ("", &[With(some_rules)]),
    ("resourceRules[].verbs", &[VERBS]),
    ("resourceRules[].apiGroups", &[Required, WILDCARD_ALONE]),
    ("resourceRules[].resources", &[Required, WILDCARD_ALONE]),
    ("resourceRules[].namespaces", &[WILDCARD_ALONE]),
    ("resourceRules[].namespaces[]", &[Text(any_namespace)]),
    ("nonResourceRules[].verbs", &[VERBS]),
    ("nonResourceRules[].nonResourceURLs", &[Required, WILDCARD_ALONE]),
    ("nonResourceRules[].nonResourceURLs[]", &[Text(url_pattern)]),
];

const FLOW_SCHEMA: Table = &[
    ("spec.matchingPrecedence", &[Between(1, 10_000)]),
    ("spec.distinguisherMethod?.type", &[OneOf(&["ByNamespace", "ByUser"])]),
    ("spec.priorityLevelConfiguration.name", &[Required, SUBDOMAIN]),
    ("spec.rules[]", &[Fields(RULE)]),
];

pub(crate) fn flow_schema(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, FLOW_SCHEMA);
    let precedence = table::at(object, "spec.matchingPrecedence");
    if precedence.integer() == Some(1) && object.metadata.name != EXEMPT {
        faults.push(precedence.invalid("only the schema named 'exempt' may have the value 1"));
    }
    faults.extend(table::check(object, CONDITIONS));
    faults
}

/// The kinds of subjects, with the field for each and its rules.
const SUBJECTS: &[(&str, &str, Table)] = &[
    ("User", "user", &[("name", &[Required])]),
    ("Group", "group", &[("name", &[Required])]),
    (
        "ServiceAccount",
        "serviceAccount",
        &[("name", &[Required, Text(any_account)]), ("namespace", &[Required, DNS_LABEL])],
    ),
];

fn subject(subject: &At<'_>, faults: &mut Faults) {
    let given = subject.field("kind").text();
    if !SUBJECTS.iter().any(|(kind, ..)| *kind == given) {
        return;
    }
    for (kind, name, rules) in SUBJECTS {
        let at = subject.field(name);
        match (*kind == given, at.is_set()) {
            (true, true) => table::fields(&at, rules, faults),
            (true, false) => faults.push(at.required(&format!("must be set for the kind {kind}"))),
            (false, true) => {
                faults.push(at.forbidden(format!("may only be set for the kind {kind}")));
            }
            (false, false) => {}
        }
    }
}

fn some_rules(rule: &At<'_>, faults: &mut Faults) {
    if rule.field("resourceRules").is_empty() && rule.field("nonResourceRules").is_empty() {
        faults.push(rule.required("must have resourceRules or nonResourceRules"));
    }
    for rule in rule.field("resourceRules").items() {
        if rule.field("namespaces").is_empty() && rule.field("clusterScope").is_empty() {
            faults.push(rule.field("namespaces").required("must be set without clusterScope"));
        }
    }
}

fn any_namespace(name: &str) -> Result<(), NameError> {
    if name == "*" { Ok(()) } else { check_dns_label(name) }
}

fn any_account(name: &str) -> Result<(), NameError> {
    if name == "*" { Ok(()) } else { check_dns_subdomain(name) }
}

fn url_pattern(path: &str) -> Result<(), NameError> {
    let ok = path.starts_with('/')
        && !path.contains("//")
        && !path.strip_suffix("/*").unwrap_or(path).contains([' ', '*']);
    formats::follows(ok || path == "*", path, "must be an absolute path, which may end with /*")
}

const SHARES: Table =
    &[("nominalConcurrencyShares", &[AtLeast(0)]), ("lendablePercent", &[Between(0, 100)])];
const OTHER_TYPE: &[Rule] = &[Forbidden("may not be set for this type")];

const QUEUING: Table = &[
    ("queuing", &[Required]),
    ("queuing?.queueLengthLimit", &[AtLeast(1)]),
    ("queuing?.queues", &[Between(1, 10_000_000)]),
    ("queuing?", &[With(hand_size)]),
];

const LIMITED: Table = &[
    ("exempt", OTHER_TYPE),
    ("limited", &[Required, Fields(SHARES)]),
    ("limited.borrowingLimitPercent", &[AtLeast(0)]),
    ("limited?.limitResponse.type", &[OneOf(&["Queue", "Reject"])]),
    ("limited.limitResponse", &[If("type", &["Queue"]), Fields(QUEUING)]),
    ("limited.limitResponse", &[If("type", &["Reject"]), Fields(&[("queuing", OTHER_TYPE)])]),
];

const PRIORITY_LEVEL: Table = &[
    ("spec.type", &[OneOf(&["Exempt", "Limited"])]),
    ("spec", &[If("type", &["Limited"]), Fields(LIMITED)]),
    (
        "spec",
        &[
            If("type", &["Exempt"]),
            Fields(&[("limited", OTHER_TYPE), ("exempt", &[Fields(SHARES)])]),
        ],
    ),
];

pub(crate) fn priority_level(object: &Object, _old: Option<&Object>) -> Faults {
    let mut faults = table::check(object, PRIORITY_LEVEL);
    let kind = table::at(object, "spec.type");
    if (kind.text() == "Exempt") != (object.metadata.name == EXEMPT) {
        faults.push(kind.invalid("must be 'Exempt' if and only if the name is 'exempt'"));
    }
    faults.extend(table::check(object, CONDITIONS));
    faults
}

/// A hand is dealt from the queues with a hash of 60 bits.
fn hand_size(queuing: &At<'_>, faults: &mut Faults) {
    let hand = queuing.field("handSize");
    let (size, queues) =
        (hand.integer().unwrap_or(0), queuing.field("queues").integer().unwrap_or(0));
    let hands = u32::try_from(size).ok().and_then(|size| queues.checked_pow(size));
    if !(1..=queues).contains(&size) || hands.is_none_or(|hands| hands > 1 << 60) {
        let message = "must be between 1 and `queues`, and need at most 60 bits of entropy";
        faults.push(hand.invalid(format!("{message}, is {size}")));
    }
}
