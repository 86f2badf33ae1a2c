//! Validates where pods may run: affinity, topology spread constraints and tolerations.
//!
//! To the scheduler, an invalid term matches nothing. A misspelt anti-affinity would have no effect.

use super::rule::Check::{Any, Between, Each, Fields, Items, OneOf, With};
use super::rule::{
    Check, DNS_LABEL, LABEL_VALUE, POSITIVE, QUALIFIED_NAME, Rules, SUBDOMAIN, duplicate, follow,
    if_set, optional, required,
};
use super::{Faults, one_of, selector, unsupported};
use crate::json::At;
use std::collections::{BTreeMap, BTreeSet};

pub(super) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

const WEIGHT: Check = Between(1, 100);
const AFFINITY: Rules =
    &[if_set("nodeAffinity", NODES), if_set("podAffinity", PODS), if_set("podAntiAffinity", PODS)];
const NODES: Check = Fields(&[
    if_set(REQUIRED, Fields(&[required("nodeSelectorTerms", Each(NODE_TERM))])),
    optional(PREFERRED, Each(&[required("weight", WEIGHT), optional("preference", PREFERENCE)])),
]);
const NODE_TERM: Rules = &[
    optional("matchExpressions", Items(&With(node_operator))),
    optional("matchExpressions", Each(selector::REQUIREMENT)),
    optional("matchFields", Items(&With(node_field))),
];
/// Unlike a required term, it may have values that no label can have.
const PREFERENCE: Check = Fields(&[
    optional("matchExpressions", Items(&With(node_operator))),
    optional("matchExpressions", Each(&[required("key", QUALIFIED_NAME)])),
    optional("matchFields", Items(&With(node_field))),
]);
const PODS: Check = Fields(&[
    optional(REQUIRED, Items(&With(pod_term))),
    optional(PREFERRED, Items(&With(weighted_pod_term))),
]);
const POD_TERM: Rules = &[
    required("topologyKey", QUALIFIED_NAME),
    optional("labelSelector", With(selector::check)),
    optional("namespaceSelector", With(selector::check)),
];

const POLICY: Check = OneOf(&["Honor", "Ignore"]);
const CONSTRAINT: Rules = &[
    required("maxSkew", POSITIVE),
    // Kubernetes accepts any text here, unlike in affinity terms.
    required("topologyKey", Any),
    required("whenUnsatisfiable", OneOf(&["DoNotSchedule", "ScheduleAnyway"])),
    if_set("minDomains", POSITIVE),
    if_set("nodeAffinityPolicy", POLICY),
    if_set("nodeTaintsPolicy", POLICY),
    optional("labelSelector", With(selector::check)),
];

pub(super) fn affinity(at: &At<'_>, faults: &mut Faults) {
    follow(at, AFFINITY, faults);
}

/// Checks the operator of a requirement for nodes, and that it has the values that it needs.
fn node_operator(requirement: &At<'_>, faults: &mut Faults) {
    let values = requirement.field("values");
    match requirement.field("operator").text() {
        "Gt" | "Lt" if values.count() == 1 => {}
        "Gt" | "Lt" => {
            faults.push(values.required("must be a single value when `operator` is 'Lt' or 'Gt'"));
        }
        _ => selector::operator(requirement, faults),
    }
}

/// Checks a requirement for the name of a node.
fn node_field(requirement: &At<'_>, faults: &mut Faults) {
    let [key, operator, values] = ["key", "operator", "values"].map(|it| requirement.field(it));
    if !matches!(operator.text(), "In" | "NotIn") {
        faults.push(unsupported(&operator, &["In", "NotIn"]));
    } else if values.count() != 1 {
        faults.push(values.required("must be a single value for a field of nodes"));
    }
    match key.text() {
        "metadata.name" => Items(&SUBDOMAIN).apply(&values, faults),
        _ => faults.push(unsupported(&key, &["metadata.name"])),
    }
}

fn weighted_pod_term(term: &At<'_>, faults: &mut Faults) {
    WEIGHT.apply(&term.field("weight"), faults);
    pod_term(&term.field("podAffinityTerm"), faults);
}

fn pod_term(term: &At<'_>, faults: &mut Faults) {
    follow(term, POD_TERM, faults);
    for namespace in term.field("namespaces").items() {
        DNS_LABEL.apply(&term.field("namespace").holding(namespace.value), faults);
    }
    label_keys(term, faults);
}

/// Checks `matchLabelKeys` and `mismatchLabelKeys`, which pods have merged into their selector.
fn label_keys(term: &At<'_>, faults: &mut Faults) {
    let (alike, unlike) = (term.field("matchLabelKeys"), term.field("mismatchLabelKeys"));
    let selector = term.field("labelSelector");
    for keys in [&alike, &unlike].into_iter().filter(|keys| !keys.is_empty()) {
        match selector.is_set() {
            true => Items(&QUALIFIED_NAME).apply(keys, faults),
            false => faults.push(keys.forbidden("must not be set without a labelSelector")),
        }
    }
    if alike.is_empty() {
        return;
    }
    let by_key: BTreeMap<_, _> =
        term.holding(alike.value).items().map(|it| (it.text(), it)).collect();
    let mut selected: BTreeSet<&str> = selector.field("matchLabels").keys().collect();
    for key in selector.field("matchExpressions").items().map(|it| it.field("key").text()) {
        if let (false, Some(at)) = (selected.insert(key), by_key.get(key)) {
            let rule = "exists in both matchLabelKeys and labelSelector";
            faults.push(at.invalid(format!("{key:?}: {rule}")));
        }
    }
    let others: BTreeSet<&str> = unlike.items().map(|key| key.text()).collect();
    for key in alike.items().filter(|key| others.contains(key.text())) {
        let rule = "exists in both matchLabelKeys and mismatchLabelKeys";
        faults.push(key.invalid(format!("{:?}: {rule}", key.text())));
    }
}

pub(super) fn spread(constraints: &At<'_>, faults: &mut Faults) {
    let mut latest = BTreeMap::new();
    for constraint in constraints.items() {
        follow(&constraint, CONSTRAINT, faults);
        label_keys(&constraint, faults);
        let [key, action] =
            ["topologyKey", "whenUnsatisfiable"].map(|it| constraint.field(it).text());
        let domains = constraint.field("minDomains");
        if domains.is_set() && action != "DoNotSchedule" {
            faults.push(domains.invalid("needs whenUnsatisfiable=DoNotSchedule"));
        }
        if let Some(earlier) = latest.insert((key, action), constraint) {
            let at = earlier.dotted("{topologyKey, whenUnsatisfiable}");
            faults.push(duplicate(&at, &format!("{{{key}, {action}}}")));
        }
    }
}

pub(super) fn toleration(at: &At<'_>, faults: &mut Faults) {
    let [key, operator, effect] = ["key", "operator", "effect"].map(|name| at.field(name));
    if !key.is_empty() {
        QUALIFIED_NAME.apply(&key, faults);
    } else if operator.text() != "Exists" {
        faults.push(operator.invalid("operator must be Exists when `key` is empty"));
    }
    if at.field("tolerationSeconds").is_set() && effect.text() != "NoExecute" {
        faults.push(effect.invalid("effect must be 'NoExecute' when `tolerationSeconds` is set"));
    }
    // Kubernetes reports the value under the operator.
    let value = operator.holding(&at.value["value"]);
    match operator.text() {
        "" | "Equal" => LABEL_VALUE.apply(&value, faults),
        "Exists" if value.is_empty() => {}
        "Exists" => faults.push(value.invalid("value must be empty when `operator` is 'Exists'")),
        _ => faults.push(unsupported(&operator, &["Equal", "Exists"])),
    }
    one_of(&effect, &["NoSchedule", "PreferNoSchedule", "NoExecute"], faults);
}

#[cfg(test)]
mod tests {
    use super::{PREFERRED, REQUIRED};
    use crate::tests::manifest;
    use crate::validate::tests::{Part, expect, faults};
    use quorate_resources::FieldReason::{Duplicate, Invalid, NotSupported, Required};
    use quorate_resources::Object;
    use serde_json::{Value, json};

    /// A pod with this field in its spec.
    fn pod(field: &str, rules: Value) -> Value {
        let spec = json!({ "containers": [{ "name": "web", "image": "web:1" }], field: rules });
        manifest("Pod", spec)
    }

    #[test]
    fn a_term_that_could_match_nothing_is_refused() {
        let near =
            json!({ "topologyKey": "zone", "labelSelector": { "matchLabels": { "a": "b" } } });
        let nodes = |operator: &str, values: Value| {
            let requirement = json!({ "key": "disk", "operator": operator, "values": values });
            json!({ "nodeSelectorTerms": [{ "matchExpressions": [requirement] }] })
        };
        let good = json!({
            "nodeAffinity": { REQUIRED: nodes("Gt", json!(["1"])) },
            "podAffinity": { PREFERRED: [{ "weight": 100, "podAffinityTerm": near }] },
            "podAntiAffinity": { REQUIRED: [near] },
        });
        assert_eq!(faults(pod("affinity", good), None), []);
        let mut misspelt = near.clone();
        misspelt["labelSelector"] =
            json!({ "matchExpressions": [{ "key": "a", "operator": "in" }] });
        let light = json!([{ "weight": 101, "podAffinityTerm": near }]);
        let nowhere = json!([{ "labelSelector": {} }]);
        let part = |kind: &str, when: &str| {
            Part::of(pod("affinity", json!({})), &format!("spec.affinity.{kind}.{when}"))
        };
        part("podAffinity", PREFERRED).refuses_at("", light, "[0].weight", Invalid);
        let apart = part("podAntiAffinity", REQUIRED);
        apart.refuses_at("", nowhere, "[0].topologyKey", Required);
        let operator = "[0].labelSelector.matchExpressions[0].operator";
        apart.refuses_at("", json!([misspelt]), operator, Invalid);
        let node = part("nodeAffinity", REQUIRED);
        node.refuses_at("", json!({}), ".nodeSelectorTerms", Required);
        let first = ".nodeSelectorTerms[0].matchExpressions[0]";
        node.refuses_at("", nodes("Near", json!(["1"])), &format!("{first}.operator"), Invalid);
        node.refuses_at("", nodes("Lt", json!([])), &format!("{first}.values"), Required);
    }

    #[test]
    fn a_spread_constraint_can_be_met() {
        let spread = |field: &str, value: Value| {
            let mut constraint = json!({
                "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway",
                "labelSelector": {},
            });
            constraint[field] = value;
            pod("topologySpreadConstraints", json!([constraint]))
        };
        let at = "spec.topologySpreadConstraints";
        assert_eq!(faults(spread("nodeTaintsPolicy", json!("Honor")), None), []);
        assert_eq!(faults(spread("topologyKey", json!("any text")), None), []);
        let constraint = Part::of(spread("maxSkew", json!(1)), &format!("{at}[0]."));
        constraint.refuses("maxSkew", json!(-1), Invalid);
        constraint.refuses("topologyKey", json!(""), Required);
        constraint.refuses("whenUnsatisfiable", json!("Never"), NotSupported);
        constraint.refuses("minDomains", json!(2), Invalid);
        constraint.refuses("nodeAffinityPolicy", json!("Maybe"), NotSupported);
        let one = spread("maxSkew", json!(1))["spec"]["topologySpreadConstraints"][0].clone();
        let twice = pod("topologySpreadConstraints", json!([one, one]));
        expect(twice, None, (&format!("{at}[0].{{topologyKey, whenUnsatisfiable}}"), Duplicate));
    }

    #[test]
    fn templates_have_the_same_rules_and_existing_pods_can_still_be_changed() {
        let mut bad =
            pod("topologySpreadConstraints", json!([{ "topologyKey": "zone", "maxSkew": -1 }]));
        bad["spec"]["nodeName"] = json!("n1");
        let metadata = json!({ "name": "web", "namespace": "shop" });
        let template = json!({ "apiVersion": "v1", "kind": "PodTemplate", "metadata": metadata,
            "template": { "spec": bad["spec"] } });
        let path = "template.spec.topologySpreadConstraints[0].maxSkew";
        expect(template, None, (path, Invalid));

        let registry = crate::registry();
        let info = registry.resolve("v1", "Pod").unwrap();
        let mut stored = Object::from_value(bad).unwrap();
        (info.default)(&mut stored);
        assert_eq!(info.faults(&stored, Some(&stored)), []);
    }
}
