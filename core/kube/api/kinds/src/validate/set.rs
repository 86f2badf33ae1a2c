//! Validates daemon sets, stateful sets and controller revisions.

use super::rule::Check::{Fields, Items, OneOf, With};
use super::rule::{Check, DNS_LABEL, NOT_NEGATIVE, Rules, follow, if_set, optional, required};
use super::{Faults, checked_share, fixed, not_negative, status, storage, unsupported, workload};
use crate::equivalent::fields;
use crate::json::At;
use quorate_resources::Object;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Fields of a stateful set's spec that may change.
const MUTABLE: &[&str] = &[
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
];

/// Why other fields may not change, in the words that tools look for before they replace a stateful set.
const UPDATES: &str = "updates to statefulset spec for fields other than 'replicas', 'ordinals', \
    'template', 'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and \
    'minReadySeconds' are forbidden";

const STRATEGIES: &[&str] = &["RollingUpdate", "OnDelete"];
const DAEMON_SET: Rules = &[
    optional("minReadySeconds", NOT_NEGATIVE),
    optional("revisionHistoryLimit", NOT_NEGATIVE),
    required("template", With(workload::running_template)),
    required("updateStrategy", With(daemon_strategy)),
];
const RETENTION: Check = OneOf(&["Retain", "Delete"]);
const STATEFUL_SET: Rules = &[
    required("podManagementPolicy", OneOf(&["OrderedReady", "Parallel"])),
    required("updateStrategy", With(stateful_strategy)),
    if_set("ordinals", Fields(&[optional("start", NOT_NEGATIVE)])),
    if_set(
        "persistentVolumeClaimRetentionPolicy",
        Fields(&[required("whenDeleted", RETENTION), required("whenScaled", RETENTION)]),
    ),
];
/// These fields cannot change, so they are checked only in new stateful sets.
const NEW_STATEFUL_SET: Rules = &[
    optional("serviceName", DNS_LABEL),
    optional(
        "volumeClaimTemplates",
        Items(&With(|claim, faults| storage::claim_spec(&claim.field("spec"), faults))),
    ),
];

pub(crate) fn daemon_set(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    let spec = At::top(object, "spec");
    workload::selects_some(&spec, &mut faults);
    follow(&spec, DAEMON_SET, &mut faults);
    workload::same_selector(&spec, old, &mut faults);
    status::check(object, old, status::daemons, &mut faults);
    faults
}

fn daemon_strategy(strategy: &At<'_>, faults: &mut Faults) {
    if !is_rolling(strategy, faults) {
        return;
    }
    let rolling = strategy.field("rollingUpdate");
    let (down, more) = (rolling.field("maxUnavailable"), rolling.field("maxSurge"));
    match (checked_share(&down, faults), checked_share(&more, faults)) {
        (0, 0) => faults.push(down.invalid("may not be 0 when `maxSurge` is 0")),
        (0, _) | (_, 0) => {}
        _ => faults.push(more.invalid("may not be set when maxUnavailable is non-zero")),
    }
}

/// Checks the type of an update strategy, and returns whether it is a rolling update.
fn is_rolling(strategy: &At<'_>, faults: &mut Faults) -> bool {
    let kind = strategy.holding(&strategy.value["type"]);
    if !STRATEGIES.contains(&kind.text()) {
        faults.push(unsupported(&kind, STRATEGIES));
    }
    kind.text() == "RollingUpdate"
}

pub(crate) fn stateful_set(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    let spec = At::top(object, "spec");
    follow(&spec, workload::COUNTS, &mut faults);
    follow(&spec, STATEFUL_SET, &mut faults);
    match old {
        None => follow(&spec, NEW_STATEFUL_SET, &mut faults),
        Some(old) => unchanged(&spec, &At::top(old, "spec"), &mut faults),
    }
    let template = spec.field("template");
    match workload::required_selector(&spec, &mut faults) {
        true => workload::running_template(&template.holding(&completed(&spec)), &mut faults),
        false => follow(&template.field("spec"), workload::KEPT_RUNNING, &mut faults),
    }
    status::check(object, old, status::replicas, &mut faults);
    faults
}

/// The template as the controller completes it: with a volume for each claim, which replaces one of
/// the same name, and without the names that it sets itself.
fn completed(spec: &At<'_>) -> Value {
    let mut template = spec.value["template"].clone();
    let Some(Value::Object(pod)) = template.get_mut("spec") else { return template };
    pod.remove("hostname");
    pod.remove("subdomain");
    let claims = spec.field("volumeClaimTemplates").items();
    let names: BTreeSet<_> = claims.map(|it| it.field("metadata").field("name").text()).collect();
    let claim = |name| json!({ "name": name, "persistentVolumeClaim": { "claimName": name } });
    let own = spec.field("template").field("spec").field("volumes").items();
    let own = own.filter(|it| !names.contains(it.field("name").text())).map(|it| it.value.clone());
    pod.insert("volumes".to_owned(), names.iter().map(claim).chain(own).collect());
    template
}

fn stateful_strategy(strategy: &At<'_>, faults: &mut Faults) {
    let rolling = strategy.field("rollingUpdate");
    if is_rolling(strategy, faults) {
        not_negative(&rolling.field("partition"), faults);
    } else if rolling.is_set() && strategy.value["type"] == "OnDelete" {
        faults.push(rolling.invalid("only allowed for updateStrategy 'RollingUpdate'"));
    }
}

/// Checks that only mutable fields have changed: pods and claims depend on the others.
fn unchanged(new: &At<'_>, old: &At<'_>, faults: &mut Faults) {
    let names: BTreeSet<&str> = new.keys().chain(old.keys()).collect();
    let differs = |name: &&str| {
        !MUTABLE.contains(name) && !fields(name, &new.value[*name], &old.value[*name])
    };
    let changed: Vec<&str> = names.into_iter().filter(differs).collect();
    if !changed.is_empty() {
        faults.push(new.forbidden(format!("{UPDATES}; this one changes {}", changed.join(", "))));
    }
}

pub(crate) fn controller_revision(object: &Object, old: Option<&Object>) -> Faults {
    let mut faults = Faults::default();
    not_negative(&At::top(object, "revision"), &mut faults);
    let data = At::top(object, "data");
    if !data.is_set() {
        faults.push(data.required("must be set"));
    } else if !data.value.is_object() {
        faults.push(data.invalid("must be a JSON object"));
    }
    if old.is_some_and(|old| At::top(old, "data").value != data.value) {
        faults.push(fixed(&data));
    }
    faults
}
