//! Validates where pods may run: affinity and topology spread constraints.
//!
//! To the scheduler, an invalid term matches nothing. A misspelt anti-affinity would have no effect.

use super::{Faults, chosen, one_of, positive, selector, unique};
use crate::json::At;
use quorate_types::name;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Validates these fields in the spec of a pod or template.
pub(super) fn placement(spec: &At<'_>, faults: &mut Faults) {
    let affinity = spec.field("affinity");
    if affinity.is_set() {
        nodes(&affinity.field("nodeAffinity"), faults);
        pods(&affinity.field("podAffinity"), faults);
        pods(&affinity.field("podAntiAffinity"), faults);
    }
    spread(&spec.field("topologySpreadConstraints"), faults);
}

fn nodes(at: &At<'_>, faults: &mut Faults) {
    let required = at.field(REQUIRED);
    let terms = required.field("nodeSelectorTerms");
    if required.is_set() && terms.is_empty() {
        faults.push(terms.required("must have at least one node selector term"));
    }
    terms.items().for_each(|term| node_term(&term, faults));
    for term in at.field(PREFERRED).items() {
        weight(&term, faults);
        node_term(&term.field("preference"), faults);
    }
}

fn node_term(term: &At<'_>, faults: &mut Faults) {
    for requirement in term.field("matchExpressions").items() {
        label_key(&requirement.field("key"), faults);
        operator(&requirement, faults);
    }
    for requirement in term.field("matchFields").items() {
        chosen(&requirement.field("key"), &["metadata.name"], faults);
        operator(&requirement, faults);
    }
}

/// Checks the operator of a requirement for nodes, and that it has the values that it needs.
fn operator(requirement: &At<'_>, faults: &mut Faults) {
    let (operator, values) = (requirement.field("operator"), requirement.field("values"));
    match operator.text() {
        "Gt" | "Lt" if values.items().count() == 1 => {}
        "Gt" | "Lt" => {
            faults.push(values.required("must be a single value when `operator` is 'Lt' or 'Gt'"));
        }
        _ => faults.extend(selector::well_formed(&operator, &values).err()),
    }
}

fn pods(at: &At<'_>, faults: &mut Faults) {
    at.field(REQUIRED).items().for_each(|term| pod_term(&term, faults));
    for term in at.field(PREFERRED).items() {
        weight(&term, faults);
        pod_term(&term.field("podAffinityTerm"), faults);
    }
}

fn pod_term(term: &At<'_>, faults: &mut Faults) {
    label_key(&term.field("topologyKey"), faults);
    for field in ["labelSelector", "namespaceSelector"] {
        faults.extend(selector::parse(&term.field(field)).err());
    }
}

fn weight(term: &At<'_>, faults: &mut Faults) {
    let weight = term.field("weight");
    if !(1..=100).contains(&weight.integer().unwrap_or(0)) {
        faults.push(weight.invalid("must be in the range 1-100"));
    }
}

fn label_key(at: &At<'_>, faults: &mut Faults) {
    if at.text().is_empty() {
        faults.push(at.required("can not be empty"));
    } else if let Err(error) = name::check_label_key(at.text()) {
        faults.push(at.invalid(error.to_string()));
    }
}

fn spread(constraints: &At<'_>, faults: &mut Faults) {
    for constraint in constraints.items() {
        let skew = constraint.field("maxSkew");
        if skew.integer().unwrap_or(0) < 1 {
            faults.push(skew.invalid("must be greater than zero"));
        }
        let key = constraint.field("topologyKey");
        // Kubernetes accepts any other text here, unlike in affinity terms.
        if key.is_empty() {
            faults.push(key.required("can not be empty"));
        }
        let action = constraint.field("whenUnsatisfiable");
        chosen(&action, &["DoNotSchedule", "ScheduleAnyway"], faults);
        let domains = constraint.field("minDomains");
        positive(&domains, faults);
        if domains.is_set() && action.text() == "ScheduleAnyway" {
            faults.push(domains.invalid("needs whenUnsatisfiable=DoNotSchedule"));
        }
        for policy in ["nodeAffinityPolicy", "nodeTaintsPolicy"] {
            one_of(&constraint.field(policy), &["Honor", "Ignore"], faults);
        }
        faults.extend(selector::parse(&constraint.field("labelSelector")).err());
    }
    let identified = constraints.items().map(|constraint| {
        let (key, action) =
            (constraint.field("topologyKey"), constraint.field("whenUnsatisfiable"));
        let identity = format!("{}, {}", key.text(), action.text());
        (key, identity)
    });
    unique(identified, faults);
}

#[cfg(test)]
mod tests {
    use super::{PREFERRED, REQUIRED};
    use crate::validate::tests::{expect, faults};
    use quorate_resources::FieldReason::{Duplicate, Invalid, NotSupported, Required};
    use quorate_resources::Object;
    use serde_json::{Value, json};

    /// A pod with this field in its spec.
    fn pod(field: &str, rules: Value) -> Value {
        let mut spec = json!({ "containers": [{ "name": "web", "image": "web:1" }] });
        spec[field] = rules;
        let metadata = json!({ "name": "web", "namespace": "shop" });
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec })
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
        let light = json!([{ "weight": 0, "podAffinityTerm": near }]);
        let nowhere = json!([{ "labelSelector": {} }]);
        for (kind, when, rules, path, reason) in [
            ("podAntiAffinity", REQUIRED, nowhere, "[0].topologyKey", Required),
            (
                "podAntiAffinity",
                REQUIRED,
                json!([misspelt]),
                "[0].labelSelector.matchExpressions[0].operator",
                Invalid,
            ),
            ("podAffinity", PREFERRED, light, "[0].weight", Invalid),
            ("nodeAffinity", REQUIRED, json!({}), ".nodeSelectorTerms", Required),
            (
                "nodeAffinity",
                REQUIRED,
                nodes("Near", json!(["1"])),
                ".nodeSelectorTerms[0].matchExpressions[0].operator",
                Invalid,
            ),
            (
                "nodeAffinity",
                REQUIRED,
                nodes("Lt", json!([])),
                ".nodeSelectorTerms[0].matchExpressions[0].values",
                Required,
            ),
        ] {
            let path = format!("spec.affinity.{kind}.{when}{path}");
            expect(
                pod("affinity", json!({ kind: { when: rules } })),
                None,
                (path.as_str(), reason),
            );
        }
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
        for (field, value, reason) in [
            ("maxSkew", json!(0), Invalid),
            ("topologyKey", json!(""), Required),
            ("whenUnsatisfiable", json!("Never"), NotSupported),
            ("minDomains", json!(2), Invalid),
            ("nodeAffinityPolicy", json!("Maybe"), NotSupported),
        ] {
            let path = format!("{at}[0].{field}");
            expect(spread(field, value), None, (path.as_str(), reason));
        }
        let one = spread("maxSkew", json!(1))["spec"]["topologySpreadConstraints"][0].clone();
        let twice = pod("topologySpreadConstraints", json!([one, one]));
        expect(twice, None, ("spec.topologySpreadConstraints[1].topologyKey", Duplicate));
    }

    #[test]
    fn templates_have_the_same_rules_and_existing_pods_can_still_be_changed() {
        let mut bad = pod("topologySpreadConstraints", json!([{ "topologyKey": "zone" }]));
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
