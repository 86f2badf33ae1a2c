//! What one namespace or node can do to the addresses of another, and to those of the machine.

use super::*;
use crate::table::gate::Tenants;
use crate::tests::{cached, manifest, node};
use quorate_reconcile::Feeder;
use quorate_resources::Object;
use quorate_types::ObjectKey;
use serde_json::{Value, json};

/// The machine of the node `a`. The range of Services is local to every machine.
fn here(ip: IpAddr) -> bool {
    let text = ip.to_string();
    ip.is_loopback()
        || text.starts_with("10.20.130.")
        || ["10.20.1.1", "192.168.7.1"].contains(&&*text)
}

fn namespace(name: &str, level: &str) -> Value {
    let labels = json!({ "pod-security.kubernetes.io/enforce": level });
    manifest("Namespace", name, json!({ "metadata": { "labels": labels } }))
}

/// A Service at `10.20.130.number`, with an endpoint at `10.20.1.number`. A lower number is an older one.
fn service(key: &str, number: u8, mut spec: Value) -> [Value; 2] {
    spec["clusterIP"] = format!("10.20.130.{number}").into();
    let metadata = json!({ "creationTimestamp": format!("2026-01-01T00:00:0{number}Z") });
    let service = manifest("Service", key, json!({ "metadata": metadata, "spec": spec }));
    [service, slice(key, json!([{ "addresses": [format!("10.20.1.{number}")] }]))]
}

fn slice(key: &str, endpoints: Value) -> Value {
    let labels = json!({ SERVICE_LABEL: key.split_once('/').unwrap().1 });
    let slice = json!({ "metadata": { "labels": labels }, "addressType": "IPv4",
        "ports": [{ "name": "", "port": 8080 }], "endpoints": endpoints });
    manifest("EndpointSlice", key, slice)
}

fn pod(node: &str, ip: &str, port: Value) -> Value {
    let spec = json!({ "nodeName": node, "containers": [{ "name": "c", "ports": [port] }] });
    manifest("Pod", "tools/pod", json!({ "spec": spec, "status": { "podIP": ip } }))
}

fn cluster(more: impl IntoIterator<Item = Value>) -> Feeder {
    let usual = [
        namespace("red", "restricted"),
        namespace("blue", "baseline"),
        node("a", "10.20.1.0/24", &["192.168.7.1"]),
    ];
    cached(usual.into_iter().chain(more))
}

/// Each frontend with the addresses behind it.
fn served(more: impl IntoIterator<Item = Value>) -> Vec<String> {
    let table = ProxyTable::read(&cluster(more).snapshot(), &here);
    let text = |(frontend, backing): (Frontend, Backing)| {
        let pods: Vec<String> = backing.pods.iter().map(|pod| pod.ip().to_string()).collect();
        format!("{} {}", frontend.address, pods.join(","))
    };
    table.frontends.into_iter().map(text).collect()
}

#[test]
fn a_stored_external_ip_takes_no_address_of_the_cluster() {
    let external = [
        "10.20.130.3",
        "::ffff:10.20.130.3",
        "10.20.130.9",
        "10.20.1.1",
        "127.0.0.1",
        "0.0.0.0",
        "192.168.7.1",
    ];
    let spec = json!({ "ports": [{ "port": 80 }], "externalIPs": external, "loadBalancerIP": "10.20.130.3" });
    let [mut thief, slice] = service("red/web", 2, spec);
    thief["status"] = json!({ "loadBalancer": { "ingress": [{ "ip": "10.20.130.3" }] } });
    let all = [[thief, slice], service("blue/web", 3, json!({ "ports": [{ "port": 80 }] }))];
    let expected =
        ["10.20.130.2:80 10.20.1.2", "10.20.130.3:80 10.20.1.3", "192.168.7.1:80 10.20.1.2"];
    assert_eq!(served(all.concat()), expected);
}

#[test]
fn an_older_service_takes_no_node_port_or_host_port() {
    let ports = json!([{ "port": 30_080 }, { "port": 9100 }]);
    let thief = service("red/web", 2, json!({ "type": "LoadBalancer", "ports": ports }));
    let ports = json!([{ "port": 80, "nodePort": 30_080 }]);
    let owner = service("blue/web", 3, json!({ "type": "NodePort", "ports": ports }));
    let exporter = pod("a", "10.20.1.9", json!({ "containerPort": 80, "hostPort": 9100 }));
    let served = served([thief, owner].concat().into_iter().chain([exporter]));
    assert_eq!(
        served[served.len() - 2..],
        ["192.168.7.1:9100 10.20.1.9", "192.168.7.1:30080 10.20.1.3"]
    );
}

#[test]
fn a_host_port_takes_no_address_of_the_cluster() {
    for (address, count) in
        [("10.20.130.9", 0), ("10.20.1.1", 0), ("127.20.0.1", 0), ("127.0.0.1", 1)]
    {
        let port = json!({ "containerPort": 80, "hostPort": 80, "hostIP": address });
        assert_eq!(served([pod("a", "10.20.1.9", port)]).len(), count, "{address}");
    }
}

#[test]
fn what_another_node_writes_opens_no_port_here() {
    let ports = json!([{ "port": 80, "nodePort": 30_080 }]);
    let web = service("blue/web", 3, json!({ "type": "NodePort", "ports": ports }));
    let port = json!({ "containerPort": 8080, "hostPort": 9000 });
    for (subnet, address, target) in [
        ("10.20.2.0/24", "192.168.7.1", "192.168.7.254"),
        ("10.20.2.0/24", "127.0.0.1", "10.20.2.2"),
        ("192.168.7.0/24", "192.168.7.1", "192.168.7.254"),
        ("10.20.130.0/24", "127.0.0.1", "10.20.130.3"),
    ] {
        let other = node("b", subnet, &[address]);
        let served = served(web.clone().into_iter().chain([other, pod("b", target, port.clone())]));
        assert_eq!(served, ["10.20.130.3:80 10.20.1.3", "192.168.7.1:30080 10.20.1.3"], "{subnet}");
    }
}

#[test]
fn endpoints_lead_only_where_their_namespace_may_go() {
    // An endpoint, its node, and whether a confined and a privileged namespace reach it.
    for (address, node, expected) in [
        ("10.20.2.2", None, [true, true]),
        ("127.20.1.2", Some("a"), [true, true]),
        ("192.0.2.7", None, [true, true]),
        ("127.0.0.1", None, [false, true]),
        ("::ffff:127.0.0.1", Some("a"), [false, true]),
        ("::1", None, [false, true]),
        ("127.20.0.1", None, [false, true]),
        ("10.20.130.3", None, [false, true]),
        ("10.20.1.1", None, [false, true]),
        ("192.168.7.1", None, [false, true]),
        ("127.0.0.1", Some("b"), [false, false]),
        ("169.254.0.9", None, [false, false]),
        ("0.0.0.0", None, [false, false]),
    ] {
        let reaches = |key: &str| {
            let [web, _] = service(key, 2, json!({ "ports": [{ "port": 80 }] }));
            let slice = slice(key, json!([{ "addresses": [address], "nodeName": node }]));
            served([web, slice]) != ["10.20.130.2:80 "]
        };
        assert_eq!(["red/web", "tools/web"].map(reaches), expected, "{address}");
    }
    let [api, _] = service("default/kubernetes", 1, json!({ "ports": [{ "port": 443 }] }));
    let servers = slice("default/kubernetes", json!([{ "addresses": ["127.0.0.1"] }]));
    assert_eq!(
        served([api, servers, namespace("default", "baseline")]),
        ["10.20.130.1:443 127.0.0.1"]
    );
}

#[test]
fn confining_a_namespace_withdraws_its_endpoints_and_says_so() {
    let [web, _] = service("tools/web", 2, json!({ "ports": [{ "port": 80 }] }));
    let feeder = cluster([web, slice("tools/web", json!([{ "addresses": ["127.0.0.1"] }]))]);
    let (mut table, _) =
        LiveTable::read(&feeder.snapshot(), Tenants::read(&feeder.snapshot()), here);
    assert!(table.take_omissions().is_empty());
    feeder.put(Object::from_value(namespace("tools", "baseline")).unwrap());
    let changed = table.set_tenants(&feeder.snapshot(), Tenants::read(&feeder.snapshot()));
    assert!(changed.values().map(|it| it.as_ref().unwrap().pods.len()).eq([0]));
    let said: Vec<String> = table.take_omissions().values().map(ToString::to_string).collect();
    assert_eq!(
        said,
        ["The endpoint 127.0.0.1 gets no connections: it is a loopback address of the machine"]
    );
}

#[test]
fn a_service_past_its_budget_loses_its_last_ports_and_says_so() {
    for (ports, endpoints, frontends) in [(5000, 1, MAX_FRONTENDS), (300, 1024, MAX_ENTRIES / 1024)]
    {
        let ports: Value = (1..=ports).map(|port| json!({ "port": port })).collect();
        let endpoint =
            |at: usize| json!({ "addresses": [format!("10.20.{}.{}", 2 + at / 256, at % 256)] });
        let [large, _] = service("red/web", 2, json!({ "ports": ports }));
        let more = [large, slice("red/web", (0..endpoints).map(endpoint).collect())];
        let all = [more, service("blue/web", 3, json!({ "ports": [{ "port": 80 }] }))];
        let snapshot = cluster(all.concat()).snapshot();
        let (mut table, changed) = LiveTable::read(&snapshot, Tenants::read(&snapshot), here);
        assert_eq!(changed.len(), frontends + 1);
        let red = ObjectKey::namespaced("red", "web");
        assert_eq!(table.take_omissions(), [(red, Omission::Ports)].into());
    }
}

#[test]
fn an_ingress_reaches_no_isolated_pod_of_another_namespace() {
    let closed = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": { "name": "closed", "namespace": "tools" },
        "spec": { "podSelector": {}, "policyTypes": ["Ingress"] } });
    for (namespace, expected) in [("tools", 1), ("red", 0), ("other", 0)] {
        let web = service(&format!("{namespace}/web"), 9, json!({ "ports": [{ "port": 80 }] }));
        let isolated = [pod("a", "10.20.1.9", json!({ "containerPort": 8080 })), closed.clone()];
        let snapshot = cluster([web, isolated].concat()).snapshot();
        let policies = crate::policy::PolicyTable::read(&snapshot);
        let gate = ProxyGate::read(&snapshot, &here).isolating(&policies);
        let web = snapshot.get::<Service>(&ObjectKey::namespaced(namespace, "web")).unwrap();
        let ports = web.spec.iter().flat_map(|spec| &spec.ports).flatten();
        let (backings, _) = ServicePods::read(&snapshot).backings(&web, ports, &gate, &here);
        assert_eq!(backings[0].pods.len(), expected, "{namespace}");
    }
}

#[test]
fn a_confined_namespace_never_gets_a_port_of_the_clusters_programs() {
    let class = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
        "metadata": { "name": "ours" }, "spec": { "controller": "quorate.dev/ingress" } });
    for (key, ingress_class, expected) in [
        ("red/web", "ours", &[443][..]),
        ("red/web", "other", &[80, 443][..]),
        ("tools/web", "ours", &[80, 443, 6443, 10_250][..]),
    ] {
        let ports = [80, 443, 6443, 10_250].map(|port| json!({ "port": port }));
        let spec =
            json!({ "type": "LoadBalancer", "externalIPs": ["192.168.7.1"], "ports": ports });
        let ingress = json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "name": "web", "namespace": "blue" }, "spec": { "ingressClassName": ingress_class } });
        let snapshot =
            cluster([service(key, 2, spec), [class.clone(), ingress]].concat()).snapshot();
        let all = ProxyTable::read(&snapshot, &here).frontends.into_iter();
        let opened = all.filter(|(_, backing)| !backing.is_cluster_ip);
        let opened: Vec<u16> = opened.map(|(frontend, _)| frontend.address.port()).collect();
        assert_eq!(opened, expected, "{key} {ingress_class}");
    }
}
