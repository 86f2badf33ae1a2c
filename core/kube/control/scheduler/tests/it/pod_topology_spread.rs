//! `PodTopologySpread`.

use crate::manifest::{fitting, in_zone, named, node, on, pod, points, refusals, with};
use serde_json::{Value, json};

/// Two nodes in zone `x`, one in `y`, one in `z`, one without a zone.
fn nodes() -> Vec<Value> {
    vec![
        in_zone("x1", "x"),
        in_zone("x2", "x"),
        in_zone("y", "y"),
        in_zone("z", "z"),
        node("n", json!({})),
    ]
}

/// Pods of the application on these nodes.
fn web_on(places: &[&str]) -> Vec<Value> {
    let one = |(number, place): (usize, &&str)| {
        on(place, named(&format!("web-{number}"), pod("web", json!({}))))
    };
    places.iter().enumerate().map(one).collect()
}

fn cluster(places: &[&str]) -> Vec<Value> {
    nodes().into_iter().chain(web_on(places)).collect()
}

/// The pod with a constraint that has these fields beside the usual ones.
fn spread(changes: Value) -> Value {
    let constraint = json!({
        "maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": { "matchLabels": { "app": "web" } },
    });
    pod("web", json!({ "topologySpreadConstraints": [with(constraint, changes)] }))
}

#[test]
fn no_domain_has_more_than_max_skew_pods_more_than_another() {
    let others = json!({ "labelSelector": { "matchLabels": { "app": "db" } } });
    let table: [(&str, &[&str], Value, &str); 7] = [
        ("empty", &[], json!({}), "x1 x2 y z "),
        ("one zone is ahead", &["x1"], json!({}), "y z "),
        ("two are", &["x1", "y"], json!({}), "z "),
        ("all are even", &["x1", "y", "z"], json!({}), "x1 x2 y z "),
        ("more is allowed", &["x1", "y"], json!({ "maxSkew": 2 }), "x1 x2 y z "),
        ("by host", &["x1"], json!({ "topologyKey": "host" }), "x2 y z n "),
        ("pods that are not selected", &["x1"], others, "x1 x2 y z "),
    ];
    for (what, places, changes, nodes) in table {
        assert_eq!(fitting(&cluster(places), &spread(changes)), nodes, "{what}");
    }
    let refusals = refusals(&cluster(&["x1"]), &spread(json!({})));
    let why = "PodTopologySpread: node(s) didn't match pod topology spread constraints";
    assert_eq!(refusals["x2"], why);
    assert_eq!(refusals["n"], format!("{why} (missing required label)"));
}

#[test]
fn with_fewer_than_min_domains_the_fewest_pods_count_as_none() {
    let one_each = cluster(&["x1", "y", "z"]);
    for (domains, nodes) in [(3, "x1 x2 y z "), (4, "")] {
        let pod = spread(json!({ "minDomains": domains }));
        assert_eq!(fitting(&one_each, &pod), nodes, "{domains} domains");
    }
}

#[test]
fn match_label_keys_count_only_pods_with_the_same_values() {
    let version = |pod: Value, version: &str| {
        with(pod, json!({ "metadata": { "labels": { "version": version } } }))
    };
    let old = web_on(&["x1", "y", "z", "z"]).into_iter().map(|pod| version(pod, "1"));
    let cluster: Vec<Value> = nodes().into_iter().chain(old).collect();
    let next = |more: Value| version(spread(more), "2");
    assert_eq!(fitting(&cluster, &next(json!({}))), "x1 x2 y ");
    let keys = |keys: &[&str]| json!({ "matchLabelKeys": keys });
    assert_eq!(fitting(&cluster, &next(keys(&["version"]))), "x1 x2 y z ");
    assert_eq!(fitting(&cluster, &next(keys(&["track"]))), "x1 x2 y ", "it has no such label");
}

#[test]
fn node_inclusion_policies_select_domains_and_counted_pods() {
    // Zone `z` is not eligible, and `x1` has a pod that counts only if the node does.
    let mut cluster = cluster(&["x1", "y"]);
    for at in [0, 3] {
        let taints = json!([{ "key": "gone", "effect": "NoSchedule" }]);
        cluster[at] = with(cluster[at].clone(), json!({ "spec": { "taints": taints } }));
    }
    let honor = || json!({ "nodeTaintsPolicy": "Honor" });
    let tolerant = json!({ "tolerations": [{ "key": "gone", "operator": "Exists" }] });
    let selective = json!({ "nodeSelector": { "host": "y" } });
    let table = [
        ("taints do not matter by default", json!({}), json!({}), ""),
        ("they do", honor(), json!({}), "x2 "),
        ("tolerated ones do not", honor(), tolerant, "z "),
        ("the selector matters by default", json!({}), selective.clone(), "y "),
        ("it does not", json!({ "nodeAffinityPolicy": "Ignore" }), selective, ""),
    ];
    for (what, policy, spec, nodes) in table {
        let pod = with(spread(policy), json!({ "spec": spec }));
        assert_eq!(fitting(&cluster, &pod), nodes, "{what}");
    }
}

#[test]
fn terminating_pods_and_other_namespaces_do_not_count() {
    let mut going = web_on(&["x1"]).remove(0);
    going["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    let mut other = web_on(&["x1"]).remove(0);
    other["metadata"]["namespace"] = json!("shop");
    for one in [going, other] {
        let cluster: Vec<Value> = nodes().into_iter().chain([one]).collect();
        assert_eq!(fitting(&cluster, &spread(json!({}))), "x1 x2 y z ");
    }
}

#[test]
fn all_constraints_hold_together_and_a_node_needs_all_labels_to_count() {
    let two = |cluster: &[Value]| {
        let mut pod = spread(json!({}));
        let by_host = spread(json!({ "topologyKey": "host" }));
        let more = by_host["spec"]["topologySpreadConstraints"][0].clone();
        pod["spec"]["topologySpreadConstraints"].as_array_mut().unwrap().push(more);
        fitting(cluster, &pod)
    };
    assert_eq!(two(&cluster(&["x1", "y", "z"])), "x2 ");
    // A node without a zone is no domain for the host name either; otherwise it would be an empty
    // domain and block all others.
    assert_eq!(two(&cluster(&["x1", "x2", "y", "y", "z", "z"])), "x1 x2 ");
}

#[test]
fn schedule_anyway_prefers_domains_with_fewer_pods() {
    let soft = spread(json!({ "whenUnsatisfiable": "ScheduleAnyway" }));
    let cluster = cluster(&["x1", "x1", "y"]);
    assert_eq!(fitting(&cluster, &soft), "x1 x2 y z n ");
    let found = points(&cluster, &soft, "PodTopologySpread");
    let expected = [("z", 100), ("y", 50), ("n", 0), ("x1", 0), ("x2", 0)];
    assert_eq!(found, expected.map(|(node, points)| (node.to_owned(), points)));
}
