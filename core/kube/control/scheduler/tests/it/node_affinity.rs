//! `NodeAffinity`: node selectors, required and preferred terms.

use crate::manifest::{affinity, examine, fitting, node, pod, points, refusals};
use quorate_kinds::NodeSelector;
use quorate_scheduler::SchedulerProfile;
use serde_json::{Value, json};
use std::collections::BTreeMap;

fn cluster() -> [Value; 3] {
    let labels =
        |name: &str, labels: Value| node(name, json!({ "metadata": { "labels": labels } }));
    [
        labels("a", json!({ "zone": "x", "disk": "fast", "cores": "8" })),
        labels("b", json!({ "zone": "y", "disk": "fast", "cores": "16" })),
        labels("c", json!({ "zone": "y" })),
    ]
}

fn rule(key: &str, operator: &str, values: &[&str]) -> Value {
    json!({ "key": key, "operator": operator, "values": values })
}

#[test]
fn one_required_term_has_to_match_with_all_its_expressions() {
    let all = |rules: Value| json!({ "matchExpressions": rules });
    let named = |name: &str| json!({ "matchFields": [rule("metadata.name", "In", &[name])] });
    let fast = || rule("disk", "In", &["fast"]);
    let table = [
        ("one value of several", json!([all(json!([rule("zone", "In", &["x", "z"])]))]), "a "),
        ("both expressions", json!([all(json!([fast(), rule("zone", "In", &["y"])]))]), "b "),
        ("either term", json!([all(json!([fast()])), named("c")]), "a b c "),
        (
            "not this value, or no label",
            json!([all(json!([rule("disk", "NotIn", &["fast"])]))]),
            "c ",
        ),
        ("has the label", json!([all(json!([rule("disk", "Exists", &[])]))]), "a b "),
        ("lacks the label", json!([all(json!([rule("disk", "DoesNotExist", &[])]))]), "c "),
        ("a larger number", json!([all(json!([rule("cores", "Gt", &["8"])]))]), "b "),
        ("a smaller number", json!([all(json!([rule("cores", "Lt", &["16"])]))]), "a "),
        ("the name", json!([named("b")]), "b "),
        ("an empty term matches nothing", json!([{}]), ""),
    ];
    for (what, terms, nodes) in table {
        let pod = pod("new", affinity("nodeAffinity", json!({ "nodeSelectorTerms": terms })));
        assert_eq!(fitting(&cluster(), &pod), nodes, "{what}");
    }
}

#[test]
fn a_node_selector_holds_beside_the_affinity() {
    let required =
        json!({ "nodeSelectorTerms": [{ "matchExpressions": [rule("zone", "In", &["y"])] }] });
    let mut spec = affinity("nodeAffinity", required);
    spec["nodeSelector"] = json!({ "disk": "fast" });
    let refusals = refusals(&cluster(), &pod("new", spec));
    let reasons: Vec<(&str, &str)> =
        refusals.iter().map(|(node, why)| (node.as_str(), why.as_str())).collect();
    let expected = [
        ("a", "NodeAffinity: node(s) didn't match Pod's node affinity"),
        ("c", "NodeSelector: node(s) didn't match Pod's node selector"),
    ];
    assert_eq!(reasons, expected);
}

#[test]
fn without_the_plugin_node_selectors_do_not_matter_either() {
    let new = pod("new", json!({ "nodeSelector": { "disk": "slow" } }));
    let found = examine(&cluster(), &new, &SchedulerProfile::default().without("NodeAffinity"));
    assert_eq!((found.best.len(), found.refused), (3, BTreeMap::new()));
}

#[test]
fn a_profile_adds_an_affinity_to_that_of_its_pods() {
    let terms = json!([{ "matchExpressions": [rule("disk", "Exists", &[])] }]);
    let fast: NodeSelector = serde_json::from_value(json!({ "nodeSelectorTerms": terms })).unwrap();
    let profile = SchedulerProfile::default().added_affinity(&fast);
    let new = pod("new", json!({ "nodeSelector": { "zone": "y" } }));
    let found = examine(&cluster(), &new, &profile);
    let reason = "node(s) didn't match scheduler-enforced node affinity";
    assert_eq!(found.refused[&("NodeAffinity".to_owned(), reason.to_owned())], ["c"]);
    assert_eq!(found.best.iter().map(|best| best.node.as_str()).collect::<Vec<_>>(), ["b"]);
}

#[test]
fn preferred_terms_add_up_by_their_weights() {
    let term = |weight: i32, rule: Value| json!({ "weight": weight, "preference": { "matchExpressions": [rule] } });
    let preferred =
        json!([term(60, rule("zone", "In", &["y"])), term(40, rule("disk", "Exists", &[]))]);
    let affinity = json!({ "preferredDuringSchedulingIgnoredDuringExecution": preferred });
    let pod = pod("new", json!({ "affinity": { "nodeAffinity": affinity } }));
    let expected = [("b", 100), ("c", 60), ("a", 40)];
    let expected = expected.map(|(node, points)| (node.to_owned(), points));
    assert_eq!(points(&cluster(), &pod, "NodeAffinity"), expected);
}
