//! Validates how a pod resolves names: `dnsConfig` and `hostAliases`.

use super::Faults;
use super::rule::Check::{Each, Fields, Items, Text, With};
use super::rule::{Check, Rules, SUBDOMAIN, at_most, follow, if_set, optional, required};
use crate::address::{ip_ambiguity, parse_ip};
use crate::json::At;

pub(super) const ADDRESS: Check = With(ip_address);
const SEARCH: Check = Text(is_search, "must be a lowercase domain name, in which '_' may occur");
/// The longest search list that resolvers take, with the spaces between its domains.
const SEARCH_CHARACTERS: usize = 2048;

const NAMES: Rules = &[
    if_set(
        "dnsConfig",
        Fields(&[
            optional("nameservers", With(|list, faults| at_most(list, 3, faults))),
            optional("nameservers", Items(&ADDRESS)),
            optional("searches", With(searches)),
            optional("options", Items(&With(option))),
        ]),
    ),
    optional(
        "hostAliases",
        Each(&[required("ip", ADDRESS), optional("hostnames", Items(&SUBDOMAIN))]),
    ),
];

pub(super) fn names(spec: &At<'_>, faults: &mut Faults) {
    follow(spec, NAMES, faults);
    let config = spec.field("dnsConfig");
    if spec.value["dnsPolicy"] != "None" {
        return;
    }
    if !config.is_set() {
        faults.push(config.required("must provide `dnsConfig` when `dnsPolicy` is None"));
    } else if config.field("nameservers").is_empty() {
        let message = "must provide at least one DNS nameserver when `dnsPolicy` is None";
        faults.push(config.field("nameservers").required(message));
    }
}

fn searches(list: &At<'_>, faults: &mut Faults) {
    at_most(list, 32, faults);
    if list.items().map(|domain| domain.text().len() + 1).sum::<usize>() > SEARCH_CHARACTERS + 1 {
        let message = format!("must have at most {SEARCH_CHARACTERS} characters, with spaces");
        faults.push(list.invalid(message));
    }
    list.items().for_each(|domain| SEARCH.apply(&domain, faults));
}

fn is_search(text: &str) -> bool {
    let domain = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| is_word(label.strip_prefix('_').unwrap_or(label));
    text == "." || domain.len() <= 253 && domain.split('.').all(is_label)
}

/// Whether a text consists of lower case letters and digits, with `-` and `_` between them.
pub(super) fn is_word(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    text.starts_with(plain)
        && text.ends_with(plain)
        && text.chars().all(|c| plain(c) || c == '-' || c == '_')
}

fn option(option: &At<'_>, faults: &mut Faults) {
    if option.field("name").is_empty() {
        faults.push(option.required("must have a name"));
    }
}

fn ip_address(at: &At<'_>, faults: &mut Faults) {
    let text = at.text();
    let rule = match parse_ip(text) {
        Some(_) => ip_ambiguity(text),
        None => Some("must be a valid IP address, such as 10.9.8.7"),
    };
    faults.extend(rule.map(|rule| at.invalid(format!("{text:?}: {rule}"))));
}
