//! What one namespace or node can do to the policies of another.

use super::tests::table;
use super::*;
use crate::tests::node;
use serde_json::{Value, json};

const CLOSED: [u8; 4] = [10, 20, 1, 2];

fn pod(namespace: &str, name: &str, node: &str, ip: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": "Pod", "status": { "podIP": ip },
        "metadata": { "name": name, "namespace": namespace, "labels": { "app": name } },
        "spec": { "nodeName": node, "containers": [] } })
}

/// A policy for all pods of a namespace.
fn policy(namespace: &str, name: &str, ingress: Value) -> Value {
    json!({ "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": { "name": name, "namespace": namespace },
        "spec": { "podSelector": {}, "policyTypes": ["Ingress"], "ingress": ingress } })
}

/// Two nodes, and on the first a pod of `blue` that admits only its friends.
fn cluster(more: impl IntoIterator<Item = Value>) -> PolicyTable {
    let friends = json!([{ "from": [{ "podSelector": { "matchLabels": { "app": "friend" } } }] }]);
    let api = json!({ "apiVersion": "v1", "kind": "Service", "spec": { "clusterIP": "10.20.128.1" },
        "metadata": { "name": "kubernetes", "namespace": "default" } });
    let usual = [
        api,
        node("a", "10.20.1.0/24", &["192.168.7.1"]),
        node("b", "10.20.2.0/24", &["192.168.7.2"]),
        pod("blue", "web", "a", "10.20.1.2"),
        policy("blue", "friends", friends),
    ];
    table(usual.into_iter().chain(more))
}

fn machine(number: u8) -> BTreeSet<Ipv4Addr> {
    [[127, 0, 0, 1], [192, 168, 7, number], [10, 20, number, 1]].map(Ipv4Addr::from).into()
}

fn reaches(table: &PolicyTable, through: u8, from: &str) -> bool {
    table.allows_on(&machine(through), from.parse().unwrap(), (CLOSED, 80).into(), Protocol::Tcp)
}

#[test]
fn only_the_own_machine_of_a_pod_is_exempt() {
    let table = cluster([pod("blue", "friend", "b", "10.20.2.2")]);
    for (through, from, expected) in [
        (1, "127.0.0.1", true),
        (1, "192.168.7.1", true),
        // Pods that call the node port of another machine arrive with the address of their own.
        (1, "192.168.7.2", false),
        (2, "192.168.7.1", false),
        (1, "10.20.2.1", false),
        (2, "127.0.0.1", false),
        (1, "2001:db8::1", false),
        (1, "::ffff:192.168.7.2", false),
        (2, "10.20.2.2", true),
    ] {
        assert_eq!(reaches(&table, through, from), expected, "{from} through machine {through}");
    }
    assert!(!table.allows([192, 168, 7, 2].into(), (CLOSED, 80).into(), Protocol::Tcp));
    let source = |number| table.source(&machine(number), CLOSED.into());
    assert_eq!([source(1), source(2)], [None, Some([10, 20, 2, 1].into())]);
}

#[test]
fn what_a_node_writes_exempts_no_address() {
    let table = cluster([
        node("b", "10.20.2.0/24", &["192.168.7.9", "10.20.1.7"]),
        node("c", "192.168.7.8/30", &[]),
        pod("red", "client", "a", "10.20.1.7"),
        pod("blue", "friend", "b", "10.20.1.7"),
    ]);
    assert!(!reaches(&table, 1, "192.168.7.9") && !reaches(&table, 1, "10.20.1.7"));
    assert!(table.gateways().eq([[10, 20, 1, 1], [10, 20, 2, 1]].map(Ipv4Addr::from)));
    let outside =
        cluster([node("c", "192.168.7.8/30", &[]), pod("blue", "friend", "c", "192.168.7.10")]);
    assert!(!reaches(&outside, 1, "192.168.7.10"));
}

fn block(number: usize) -> Value {
    json!([{ "ipBlock": { "cidr": format!("100.{}.{}.0/25", number / 256, number % 256) } }])
}

#[test]
fn ten_thousand_rules_are_merged() {
    let by_peers = (0..5000).map(|it| json!({ "from": block(it), "ports": [{ "port": 443 }] }));
    let by_ports = (1..=5000).map(|it| json!({ "from": block(9999), "ports": [{ "port": it }] }));
    let many = policy("red", "many", by_peers.chain(by_ports).collect());
    let table =
        cluster([many, pod("red", "x", "a", "10.20.1.7"), pod("red", "y", "a", "10.20.1.8")]);
    let [x, y] = ["x", "y"].map(|it| table.of(&ObjectKey::namespaced("red", it)).unwrap());
    assert!(Arc::ptr_eq(x, y), "pods share what is the same for them");
    assert_eq!((x.ingress.as_ref().unwrap().len(), &x.too_large), (2, &None));
    let may = |from: [u8; 4], port| {
        table.allows(from.into(), ([10, 20, 1, 7], port).into(), Protocol::Tcp)
    };
    assert!(may([100, 19, 135, 1], 443) && may([100, 39, 15, 1], 5000));
    assert!(!may([100, 19, 135, 1], 444) && !may([100, 39, 15, 1], 5001));
}

#[test]
fn a_policy_past_its_budget_closes_only_its_own_pods() {
    let distinct =
        (0..=MAX_RULES).map(|it| json!({ "from": block(it), "ports": [{ "port": it + 1 }] }));
    // Each of the peers stands for all pods.
    let costly = json!([{ "from": vec![json!({ "podSelector": {} }); 6000] }]);
    for rules in [distinct.collect(), costly] {
        let pods = (10..210).map(|it| pod("red", &format!("p{it}"), "b", &format!("10.20.2.{it}")));
        let friend = pod("blue", "friend", "b", "10.20.2.2");
        let table = cluster(pods.chain([friend, policy("red", "large", rules)]));
        let red = table.of(&ObjectKey::namespaced("red", "p10")).unwrap();
        assert_eq!(red.too_large, Some(ObjectKey::namespaced("red", "large")));
        assert_eq!((&red.ingress, &red.egress), (&Some(Vec::new()), &None));
        assert_eq!(table.of(&ObjectKey::namespaced("blue", "web")).unwrap().too_large, None);
        assert!(reaches(&table, 1, "10.20.2.2"));
    }
}

/// The table in which the pod of `blue` has this one rule for egress.
fn with_egress(rule: &Value) -> PolicyTable {
    let mut policy = policy("blue", "out", Value::Null);
    policy["spec"] = json!({ "podSelector": {}, "policyTypes": ["Egress"], "egress": [rule] });
    cluster([policy])
}

#[test]
fn rules_that_are_written_for_kube_dns_allow_dns() {
    let labels = |label: &str, value: &str| json!({ "matchLabels": { label: value } });
    let system = labels("kubernetes.io/metadata.name", "kube-system");
    let kube_dns =
        json!([{ "namespaceSelector": system, "podSelector": labels("k8s-app", "kube-dns") }]);
    let udp = |port: Value| json!([{ "protocol": "UDP", "port": port }]);
    for (rule, expected) in [
        (json!({ "to": kube_dns }), true),
        (json!({ "to": kube_dns, "ports": udp("dns".into()) }), true),
        (
            json!({ "to": [{ "namespaceSelector": labels("name", "dns") }], "ports": udp(53.into()) }),
            true,
        ),
        (json!({ "to": [{ "namespaceSelector": {} }] }), true),
        (json!({ "to": kube_dns, "ports": [{ "port": 9153 }] }), false),
        (json!({ "to": [{ "podSelector": {} }] }), false),
        (json!({ "to": [{ "podSelector": {} }], "ports": udp(Value::Null) }), false),
        (json!({ "ports": [{ "port": 443 }] }), false),
    ] {
        assert_eq!(with_egress(&rule).at(CLOSED.into()).unwrap().allows_dns, expected, "{rule}");
    }
}

#[test]
fn the_api_on_another_machine_needs_a_rule() {
    let dialer = crate::Dialer::new(quorate_seams::ManualClock::new());
    let to = |cidr: &str, port: u16| json!({ "to": [{ "ipBlock": { "cidr": cidr } }], "ports": [{ "port": port }] });
    for (rule, expected) in [
        (to("192.168.7.2/32", 6443), true),
        (to("0.0.0.0/0", 443), true),
        (to("192.168.7.2/32", 80), false),
        (to("192.0.2.0/24", 6443), false),
    ] {
        dialer.set_policies(&Arc::new(with_egress(&rule)));
        let allows = |is_api| {
            dialer.allows(CLOSED.into(), ([192, 168, 7, 2], 6444).into(), Protocol::Tcp, is_api)
        };
        assert_eq!((allows(true), allows(false)), (expected, false), "{rule}");
    }
}
