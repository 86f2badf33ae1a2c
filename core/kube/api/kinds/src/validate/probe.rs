//! Validates probes and lifecycle hooks.

use super::rule::Check::{Any, Between, Fields, OneOf, Text, With};
use super::rule::{Check, NOT_NEGATIVE, PORT, POSITIVE, Rules, follow, if_set, optional, required};
use super::{Faults, port_name};
use crate::json::At;

/// The actions, in the order in which Kubernetes takes the first one that is set.
const HANDLERS: &[(&str, Rules)] = &[
    ("exec", &[required("command", Any)]),
    (
        "httpGet",
        &[
            required("port", With(port)),
            required("scheme", OneOf(&["HTTP", "HTTPS"])),
            optional("httpHeaders", With(headers)),
        ],
    ),
    ("tcpSocket", &[required("port", With(port))]),
    ("grpc", &[required("port", PORT)]),
    ("sleep", &[]),
];
const HEADER: Check = Text(
    |name| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'),
    "a valid HTTP header must consist of alphanumeric characters or '-'",
);
const PROBE: Rules = &[
    optional("initialDelaySeconds", NOT_NEGATIVE),
    optional("timeoutSeconds", NOT_NEGATIVE),
    optional("periodSeconds", NOT_NEGATIVE),
    optional("successThreshold", NOT_NEGATIVE),
    optional("failureThreshold", NOT_NEGATIVE),
    if_set("terminationGracePeriodSeconds", POSITIVE),
];
/// For the probes whose failure stops the container.
const STOPS: Check = Fields(&[required("successThreshold", With(single_success))]);
const PROBES: Rules = &[
    if_set("livenessProbe", With(probe)),
    if_set("livenessProbe", STOPS),
    if_set("readinessProbe", With(probe)),
    if_set("readinessProbe", Fields(&[if_set("terminationGracePeriodSeconds", With(no_grace))])),
    if_set("startupProbe", With(probe)),
    if_set("startupProbe", STOPS),
];

/// Validates those of a container in a pod with this grace period.
pub(super) fn probes_and_hooks(container: &At<'_>, grace: i64, faults: &mut Faults) {
    follow(container, PROBES, faults);
    let lifecycle = container.field("lifecycle");
    for hook in ["postStart", "preStop"].map(|name| lifecycle.field(name)) {
        if hook.is_set() && handler(&hook, faults) == Some("sleep") {
            let sleep = hook.field("sleep");
            let seconds = sleep.field("seconds").integer().unwrap_or(0);
            if !(0..=grace).contains(&seconds) {
                faults.push(sleep.invalid(format!(
                    "{seconds}: must be non-negative and less than \
                     terminationGracePeriodSeconds ({grace})"
                )));
            }
        }
    }
}

fn probe(at: &At<'_>, faults: &mut Faults) {
    handler(at, faults);
    follow(at, PROBE, faults);
}

fn single_success(threshold: &At<'_>, faults: &mut Faults) {
    if threshold.integer() != Some(1) {
        faults.push(threshold.invalid("must be 1 for liveness and startup probes"));
    }
}

fn no_grace(period: &At<'_>, faults: &mut Faults) {
    faults.push(period.invalid("must not be set for readinessProbes"));
}

/// Checks that there is one action, and returns its name.
fn handler(at: &At<'_>, faults: &mut Faults) -> Option<&'static str> {
    let mut given = HANDLERS.iter().filter(|(name, _)| at.field(name).is_set());
    let Some((name, rules)) = given.next() else {
        faults.push(at.required("must specify a handler type, such as exec or httpGet"));
        return None;
    };
    follow(&at.field(name), rules, faults);
    let message = "may not specify more than 1 handler type";
    faults.extend(given.map(|(other, _)| at.field(other).forbidden(message)));
    Some(name)
}

fn port(at: &At<'_>, faults: &mut Faults) {
    match at.value.is_string() {
        true => port_name(at, faults),
        false => Between(1, 65_535).apply(at, faults),
    }
}

fn headers(list: &At<'_>, faults: &mut Faults) {
    list.items().for_each(|header| HEADER.apply(&list.holding(&header.value["name"]), faults));
}
