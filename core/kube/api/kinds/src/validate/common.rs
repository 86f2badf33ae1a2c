//! Rules for fields and types that several kinds have.

use super::table::Rule::{
    self, As, AtLeast, AtMost, Between, Fields, If, Keys, OneOf, Optional, Required, Text, Unique,
    Unless, With,
};
use super::table::{self, Table};
use super::{Faults, formats};
use crate::json::At;
use quorate_resources::FieldReason;
use quorate_types::name;

pub(super) const DNS_LABEL: Rule = Text(name::check_dns_label);
pub(super) const DNS_1035_LABEL: Rule = Text(name::check_dns_1035_label);
pub(super) const SUBDOMAIN: Rule = Text(name::check_dns_subdomain);
pub(super) const QUALIFIED: Rule = Text(name::check_label_key);
pub(super) const LABEL_VALUE: Rule = Text(name::check_label_value);
pub(super) const SEGMENT: Rule = Text(formats::path_segment);
pub(super) const PORT: Rule = Between(1, 65_535);
pub(super) const PROTOCOL: Rule = OneOf(&["SCTP", "TCP", "UDP"]);
pub(super) const TAINT_EFFECT: Rule = OneOf(&["NoSchedule", "PreferNoSchedule", "NoExecute"]);

/// A port by its number or its name.
pub(super) const PORT_OR_NAME: Rule = With(|port, faults| {
    let rule = if port.value.is_string() { Text(formats::port_name) } else { PORT };
    table::value(port, &[rule], faults);
});

/// A map of labels. Errors are reported for the map.
pub(super) const LABELS: Rule = With(|labels, faults| {
    table::value(labels, &[Keys(name::check_label_key)], faults);
    for (_, value) in table::entries(labels) {
        table::format(labels, value.text(), name::check_label_value, faults);
    }
});

const NO_VALUES: Table = &[(
    "values",
    &[
        Optional,
        Rule::Forbidden("may not be specified when `operator` is 'Exists' or 'DoesNotExist'"),
    ],
)];
const ONE_VALUE: Table = &[("values", &[Required, AtMost(1)])];

/// A requirement of any selector, except for its operator.
const REQUIREMENT: Table = &[
    ("", &[If("operator", &["In", "NotIn"]), Fields(&[("values", &[Required])])]),
    ("", &[If("operator", &["Exists", "DoesNotExist"]), Fields(NO_VALUES)]),
    ("key", &[QUALIFIED]),
    ("values[]", &[LABEL_VALUE]),
];

pub(super) const LABEL_SELECTOR: Rule = Fields(&[
    ("matchLabels", &[LABELS]),
    ("matchExpressions[].operator", &[OneOf(&["In", "NotIn", "Exists", "DoesNotExist"])]),
    ("matchExpressions[]", &[Fields(REQUIREMENT)]),
]);

const NODE_SELECTOR_TERM: Table = &[
    (
        "matchExpressions[].operator",
        &[OneOf(&["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"])],
    ),
    (
        "matchExpressions[]",
        &[Fields(REQUIREMENT), If("operator", &["Gt", "Lt"]), Fields(ONE_VALUE)],
    ),
    ("matchFields[].operator", &[OneOf(&["In", "NotIn"])]),
    ("matchFields[].key", &[OneOf(&["metadata.name"])]),
    ("matchFields[]", &[If("operator", &["In", "NotIn"]), Fields(ONE_VALUE)]),
    ("matchFields[]", &[If("key", &["metadata.name"]), Fields(&[("values[]", &[SUBDOMAIN])])]),
];

pub(super) const NODE_SELECTOR: Rule = Fields(&[
    ("nodeSelectorTerms", &[Required]),
    ("nodeSelectorTerms[]", &[Fields(NODE_SELECTOR_TERM)]),
]);

pub(super) const TOLERATION: Rule = Fields(&[
    ("key", &[Optional, QUALIFIED]),
    ("operator", &[Optional, OneOf(&["Equal", "Exists"])]),
    ("effect", &[Optional, TAINT_EFFECT]),
    ("", &[If("key", &[""]), Fields(&[("operator", &[OneOf(&["Exists"])])])]),
    ("", &[If("operator", &["", "Equal"]), Fields(&[("value", &[As("operator"), LABEL_VALUE])])]),
    ("", &[If("operator", &["Exists"]), Unless("value", &[""]), With(value_without_use)]),
    ("", &[Unless("effect", &["NoExecute"]), With(seconds_without_use)]),
]);

fn value_without_use(toleration: &At<'_>, faults: &mut Faults) {
    let message = "value must be empty when `operator` is 'Exists'";
    faults.push(toleration.field("operator").invalid(message));
}

fn seconds_without_use(toleration: &At<'_>, faults: &mut Faults) {
    if toleration.field("tolerationSeconds").is_set() {
        let message = "effect must be 'NoExecute' when `tolerationSeconds` is set";
        faults.push(toleration.field("effect").invalid(message));
    }
}

/// A list of the API's standard conditions.
pub(super) const CONDITIONS: Rule = Fields(&[
    ("", &[Unique("type")]),
    ("[].type", &[QUALIFIED]),
    ("[].status", &[OneOf(&["False", "True", "Unknown"])]),
    ("[].observedGeneration", &[AtLeast(0)]),
    ("[].lastTransitionTime", &[With(given_time)]),
    ("[].reason", &[Required, AtMost(1024), Text(reason)]),
    ("[].message", &[AtMost(32_768)]),
]);

fn given_time(time: &At<'_>, faults: &mut Faults) {
    if time.is_empty() || time.text() == quorate_resources::timestamp::ZERO {
        faults.push(time.required("must be set"));
    }
}

fn reason(text: &str) -> Result<(), name::NameError> {
    let ok = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && !text.ends_with([',', ':'])
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_,:".contains(c));
    formats::follows(ok, text, "a condition's reason must be one word, such as MyReason")
}

/// The most bytes in the data of a ConfigMap or Secret.
pub(super) const MAX_DATA: usize = 1024 * 1024;

/// Checks the size of a map's contents.
pub(super) fn size(map: &At<'_>, bytes: usize, most: usize, faults: &mut Faults) {
    if bytes > most {
        let message = format!("may not be more than {most} bytes, is {bytes}");
        faults.push(map.fault(FieldReason::TooLong, message));
    }
}

/// The bytes of a base64 text.
pub(super) fn decoded(at: &At<'_>) -> Vec<u8> {
    let bytes = serde_json::from_value::<crate::ByteString>(at.value.clone());
    bytes.map(|bytes| bytes.0).unwrap_or_default()
}

/// Whether a base64 text contains a certificate in PEM format.
pub(super) fn has_certificate(at: &At<'_>) -> bool {
    String::from_utf8_lossy(&decoded(at)).contains("-----BEGIN CERTIFICATE-----")
}

/// A list of at most one range of each IP family.
pub(super) const DUAL_STACK: Rule = With(|ranges, faults| {
    let is_v4 = |text: &str| crate::address::parse_cidr(text).map(|cidr| cidr.addr().is_ipv4());
    let fits = match table::texts(ranges)[..] {
        [] | [_] => true,
        [one, other] => is_v4(one).zip(is_v4(other)).is_some_and(|(one, other)| one != other),
        _ => false,
    };
    if !fits {
        let message = "may specify no more than one CIDR for each IP family";
        faults.push(ranges.invalid(format!("{}: {message}", ranges.value)));
    }
});
