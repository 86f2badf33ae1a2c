//! Tables of rules for the fields of pods and workloads.
//!
//! A rule names a field, says whether it may be missing, and what its value must be. Rules that
//! relate several fields are functions, which a table can call.

use super::{Faults, unsupported};
use crate::json::At;
use quorate_resources::{FieldError, FieldReason};
use quorate_types::name::{self, NameError};
use std::collections::BTreeSet;

/// The rules for the fields of a structure.
pub(super) type Rules = &'static [Rule];

#[derive(Clone, Copy, Debug)]
pub(super) struct Rule {
    field: &'static str,
    presence: Presence,
    check: Check,
}

#[derive(Clone, Copy, Debug)]
enum Presence {
    Required,
    Optional,
    IfSet,
}

/// What a value must be.
#[derive(Clone, Copy, Debug)]
pub(super) enum Check {
    Any,
    /// A name that this function accepts.
    Name(fn(&str) -> Result<(), NameError>),
    /// A text that this function accepts, and the requirement in words.
    Text(fn(&str) -> bool, &'static str),
    OneOf(&'static [&'static str]),
    /// A number within these bounds, inclusive.
    Between(i64, i64),
    /// A structure whose fields follow these rules.
    Fields(Rules),
    /// A list of such structures.
    Each(Rules),
    /// A list whose items pass this check.
    Items(&'static Check),
    With(fn(&At<'_>, &mut Faults)),
    /// No value is allowed, for this reason.
    Forbidden(&'static str),
}

pub(super) const DNS_LABEL: Check = Check::Name(name::check_dns_label);
pub(super) const SUBDOMAIN: Check = Check::Name(name::check_dns_subdomain);
pub(super) const QUALIFIED_NAME: Check = Check::Name(name::check_label_key);
pub(super) const LABEL_VALUE: Check = Check::Name(name::check_label_value);
pub(super) const NOT_NEGATIVE: Check = Check::With(super::not_negative);
pub(super) const POSITIVE: Check = Check::With(super::positive);
pub(super) const PORT: Check = Check::With(super::port_number);

/// The field must be set, and not to `""`, `0` or `[]`.
pub(super) const fn required(field: &'static str, check: Check) -> Rule {
    Rule { field, presence: Presence::Required, check }
}

/// The field is checked unless it is missing or empty.
pub(super) const fn optional(field: &'static str, check: Check) -> Rule {
    Rule { field, presence: Presence::Optional, check }
}

/// The field is checked if it is set, even to `""`, `0` or `{}`: it is a pointer in Kubernetes.
pub(super) const fn if_set(field: &'static str, check: Check) -> Rule {
    Rule { field, presence: Presence::IfSet, check }
}

/// Checks the fields of a structure.
pub(super) fn follow(at: &At<'_>, rules: Rules, faults: &mut Faults) {
    for rule in rules {
        let field = at.field(rule.field);
        match rule.presence {
            Presence::Required if field.is_empty() && !field.value.is_object() => {
                faults.push(field.required("must be set"));
            }
            Presence::Optional if field.is_empty() => {}
            Presence::IfSet if !field.is_set() => {}
            _ => rule.check.apply(&field, faults),
        }
    }
}

impl Check {
    pub(super) fn apply(self, at: &At<'_>, faults: &mut Faults) {
        match self {
            Self::Name(check) => {
                faults.extend(check(at.text()).err().map(|error| at.invalid(error.to_string())));
            }
            Self::Text(accepts, rule) if !accepts(at.text()) => {
                faults.push(at.invalid(format!("{:?}: {rule}", at.text())));
            }
            Self::OneOf(allowed) if !allowed.contains(&at.text()) => {
                faults.push(unsupported(at, allowed));
            }
            Self::Between(least, most) => {
                let number = at.integer().unwrap_or(0);
                if !(least..=most).contains(&number) {
                    let rule = format!("must be between {least} and {most}, inclusive");
                    faults.push(at.invalid(format!("{number}: {rule}")));
                }
            }
            Self::Fields(rules) => follow(at, rules, faults),
            Self::Each(rules) => at.items().for_each(|item| follow(&item, rules, faults)),
            Self::Items(check) => at.items().for_each(|item| check.apply(&item, faults)),
            Self::With(check) => check(at, faults),
            Self::Forbidden(reason) => faults.push(at.forbidden(reason)),
            Self::Any | Self::Text(..) | Self::OneOf(_) => {}
        }
    }
}

/// Rejects a list with more than `most` items.
pub(super) fn at_most(list: &At<'_>, most: usize, faults: &mut Faults) {
    if list.count() > most {
        faults.push(list.invalid(format!("must have at most {most} items, has {}", list.count())));
    }
}

/// The error of a value that occurs twice.
pub(super) fn duplicate(at: &At<'_>, value: &str) -> FieldError {
    at.fault(FieldReason::Duplicate, format!("{value:?} occurs twice"))
}

/// The error of a name that refers to nothing.
pub(super) fn not_found(at: &At<'_>, name: &str, reason: &str) -> FieldError {
    at.fault(FieldReason::NotFound, format!("{name:?}: {reason}"))
}

/// The texts in one field of all items of a list.
pub(super) fn texts<'v>(list: &At<'v>, field: &str) -> BTreeSet<&'v str> {
    let items = list.value.as_array().into_iter().flatten();
    items.map(|item| item[field].as_str().unwrap_or_default()).collect()
}
