//! `NodePorts`.

use crate::manifest::{node, on, pod, refusals};
use serde_json::{Value, json};

fn with_port(name: &str, port: Value) -> Value {
    pod(name, json!({ "containers": [{ "name": "main", "image": "app:1", "ports": [port] }] }))
}

#[test]
fn two_pods_of_a_node_do_not_listen_on_the_same_port_of_the_host() {
    let port = |address: &str, protocol: &str, port: i64| json!({ "containerPort": 80, "hostPort": port, "hostIP": address, "protocol": protocol });
    let taken = port("127.0.0.1", "TCP", 8080);
    let everywhere = port("0.0.0.0", "TCP", 9090);
    let cluster = [
        node("a", json!({})),
        on("a", with_port("one", taken.clone())),
        on("a", with_port("two", everywhere)),
    ];
    let table = [
        ("the same", taken, false),
        ("another port", port("127.0.0.1", "TCP", 8081), true),
        ("another protocol", port("127.0.0.1", "UDP", 8080), true),
        ("another address", port("127.0.0.2", "TCP", 8080), true),
        ("every address", port("0.0.0.0", "TCP", 8080), false),
        ("every address, as the default", json!({ "containerPort": 80, "hostPort": 8080 }), false),
        ("one address of a port that is taken on all", port("127.0.0.1", "TCP", 9090), false),
        ("a port of the pod alone", json!({ "containerPort": 8080 }), true),
    ];
    for (what, port, fits) in table {
        let refusals = refusals(&cluster, &with_port("new", port));
        let why = "NodePorts: node(s) didn't have free ports for the requested pod ports";
        assert_eq!(refusals.get("a").map(String::as_str), (!fits).then_some(why), "{what}");
    }
}

#[test]
fn a_pod_in_the_network_of_the_host_takes_the_ports_of_its_containers() {
    let in_host = |name| {
        let mut pod = with_port(name, json!({ "containerPort": 8080 }));
        pod["spec"]["hostNetwork"] = json!(true);
        pod
    };
    let cluster = [node("a", json!({})), node("b", json!({})), on("a", in_host("one"))];
    assert_eq!(refusals(&cluster, &in_host("new")).keys().collect::<Vec<_>>(), ["a"]);
}
