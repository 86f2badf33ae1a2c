//! `TaintToleration`, and cordoned nodes.

use crate::manifest::{fitting, node, pod, points, refusals};
use serde_json::{Value, json};

fn tainted(name: &str, effect: &str) -> Value {
    let taint = json!({ "key": "gpu", "value": "yes", "effect": effect });
    node(name, json!({ "spec": { "taints": [taint] } }))
}

#[test]
fn a_pod_tolerates_taints_by_key_value_and_effect() {
    let cluster =
        [tainted("new", "NoSchedule"), tainted("all", "NoExecute"), node("free", json!({}))];
    let table = [
        ("nothing", json!([]), "free "),
        ("the key", json!([{ "key": "gpu", "operator": "Exists" }]), "new all free "),
        ("another key", json!([{ "key": "disk", "operator": "Exists" }]), "free "),
        ("the value", json!([{ "key": "gpu", "value": "yes" }]), "new all free "),
        ("another value", json!([{ "key": "gpu", "operator": "Equal", "value": "no" }]), "free "),
        (
            "one effect",
            json!([{ "key": "gpu", "operator": "Exists", "effect": "NoExecute" }]),
            "all free ",
        ),
        ("everything", json!([{ "operator": "Exists" }]), "new all free "),
    ];
    for (what, tolerations, nodes) in table {
        let pod = pod("new", json!({ "tolerations": tolerations }));
        assert_eq!(fitting(&cluster, &pod), nodes, "{what}");
    }
    let why = "TaintToleration: node(s) had untolerated taint {gpu: yes}";
    assert_eq!(refusals(&cluster, &pod("new", json!({})))["new"], why);
}

#[test]
fn prefer_no_schedule_only_costs_points() {
    let cluster = [tainted("avoided", "PreferNoSchedule"), node("free", json!({}))];
    let plain = pod("new", json!({}));
    assert_eq!(fitting(&cluster, &plain), "avoided free ");
    let found = points(&cluster, &plain, "TaintToleration");
    assert!(found[0].0 == "free" && found[0].1 > found[1].1, "{found:?}");
    let tolerant = pod("new", json!({ "tolerations": [{ "key": "gpu", "operator": "Exists" }] }));
    let found = points(&cluster, &tolerant, "TaintToleration");
    assert_eq!(found[0].1, found[1].1);
}

#[test]
fn cordoned_nodes_take_only_pods_that_tolerate_it() {
    let cluster = [node("a", json!({ "spec": { "unschedulable": true } }))];
    let key = "node.kubernetes.io/unschedulable";
    let daemon =
        json!({ "tolerations": [{ "key": key, "operator": "Exists", "effect": "NoSchedule" }] });
    assert_eq!(fitting(&cluster, &pod("new", daemon)), "a ");
    let why = "NodeReady: node(s) were unschedulable";
    assert_eq!(refusals(&cluster, &pod("new", json!({})))["a"], why);
}
