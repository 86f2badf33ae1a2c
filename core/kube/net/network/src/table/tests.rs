use super::*;
use crate::table::gate::Tenants;
use crate::tests::{cached, cases, manifest};
use futures::FutureExt;
use proptest::prelude::*;
use quorate_reconcile::Cache;
use quorate_resources::Object;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// What is served on a machine with the addresses 10.20.1.1, 192.168.7.1 and 127.0.0.1, by protocol and address.
fn served(objects: &[Value]) -> BTreeMap<String, Vec<String>> {
    let table = table(objects);
    let written = |(frontend, backing): (Frontend, Backing)| {
        let pods = backing.pods.iter().map(ToString::to_string).collect();
        (format!("{:?} {}", frontend.protocol, frontend.address), pods)
    };
    table.frontends.into_iter().map(written).collect()
}

fn table(objects: &[Value]) -> ProxyTable {
    let feeder = cached(objects.to_vec());
    let here = ["10.20.1.1", "192.168.7.1", "127.0.0.1"].map(|ip| ip.parse::<IpAddr>().unwrap());
    ProxyTable::read(&feeder.snapshot(), &|ip| here.contains(&ip))
}

fn service(mut spec: Value) -> Value {
    spec["clusterIP"] = json!("10.20.130.1");
    json!({ "apiVersion": "v1", "kind": "Service", "spec": spec,
        "metadata": { "name": "web", "namespace": "shop", "uid": "1" } })
}

/// A slice with a ready pod on each of two nodes, and one that is not ready but serves.
fn slice(ports: Value) -> Value {
    let endpoint = |ip: &str, node: &str, ready: bool| {
        json!({ "addresses": [ip], "nodeName": node,
            "conditions": { "ready": ready, "serving": true, "terminating": !ready } })
    };
    json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "ports": ports,
        "metadata": { "name": "web-1", "namespace": "shop", "labels": { SERVICE_LABEL: "web" } },
        "endpoints": [endpoint("10.20.1.2", "here", true), endpoint("10.20.2.2", "far", true),
            endpoint("10.20.1.3", "here", false)] })
}

fn node(name: &str, ip: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": name },
        "status": { "addresses": [{ "type": "InternalIP", "address": ip }] } })
}

fn nodes() -> [Value; 2] {
    [node("here", "192.168.7.1"), node("far", "192.168.7.2")]
}

#[test]
fn ports_are_distinguished_by_name_and_protocol() {
    let ports = json!([{ "name": "dns", "port": 53, "protocol": "UDP" },
        { "name": "dns-tcp", "port": 53, "protocol": "TCP" },
        { "name": "other", "port": 54, "protocol": "SCTP" }]);
    let targets = json!([{ "name": "dns", "port": 1053, "protocol": "UDP" },
        { "name": "dns-tcp", "port": 2053, "protocol": "TCP" }]);
    let served = served(&[service(json!({ "ports": ports })), slice(targets)]);
    let pods = |port: u16| vec![format!("10.20.1.2:{port}"), format!("10.20.2.2:{port}")];
    let expected = [("Udp 10.20.130.1:53", pods(1053)), ("Tcp 10.20.130.1:53", pods(2053))];
    assert_eq!(served, expected.map(|(at, pods)| (at.to_owned(), pods)).into());
}

#[test]
fn a_service_of_another_proxy_is_not_served() {
    for (label, frontends) in [("service-proxy-name", 0), ("headless", 0), ("topology-mode", 1)] {
        let mut service = service(json!({ "ports": [{ "port": 80 }] }));
        service["metadata"]["labels"] = json!({ (format!("service.kubernetes.io/{label}")): "a" });
        assert_eq!(served(&[service, slice(json!([{ "port": 80 }]))]).len(), frontends, "{label}");
    }
}

#[test]
fn node_ports_and_load_balancers_are_served_at_local_nodes() {
    let at = |kind: &str, policy: &str| {
        let ports = json!([{ "port": 80, "nodePort": 30_080 }]);
        let spec = json!({ "type": kind, "ports": ports, "externalTrafficPolicy": policy });
        let [here, far] = nodes();
        served(&[service(spec), slice(json!([{ "name": "", "port": 8080 }])), here, far])
    };
    let keys = |served: &BTreeMap<String, Vec<String>>| served.keys().cloned().collect::<Vec<_>>();
    assert_eq!(keys(&at("ClusterIP", "")), ["Tcp 10.20.130.1:80"]);
    let open = at("NodePort", "Cluster");
    assert_eq!(keys(&open), ["Tcp 10.20.130.1:80", "Tcp 192.168.7.1:30080"]);
    assert_eq!(open["Tcp 192.168.7.1:30080"].len(), 2);
    let balanced = at("LoadBalancer", "Local");
    let own = vec!["10.20.1.2:8080".to_owned()];
    assert_eq!(balanced["Tcp 192.168.7.1:80"], own, "only pods of the node itself");
    assert_eq!(balanced["Tcp 192.168.7.1:30080"], own);
    assert_eq!(balanced["Tcp 10.20.130.1:80"].len(), 2);
    assert!(at("ExternalName", "").is_empty(), "that is left to DNS");
}

#[test]
fn hints_prefer_the_own_node_and_then_the_own_zone() {
    let hints = |node: &str, zone: &str| json!({ "forNodes": [{ "name": node }], "forZones": [{ "name": zone }] });
    let zone = |name: &str| json!({ "forZones": [{ "name": name }] });
    let first = "10.20.1.2:8080";
    let second = "10.20.2.2:8080";
    for (of_first, of_second, policy, expected) in [
        (hints("here", "north"), hints("far", "north"), "Cluster", vec![first]),
        (hints("other", "south"), hints("far", "north"), "Cluster", vec![second]),
        (hints("other", "south"), hints("far", "south"), "Cluster", vec![first, second]),
        (hints("here", "north"), zone("north"), "Cluster", vec![first, second]),
        (zone("north"), Value::Null, "Cluster", vec![first, second]),
        (zone("south"), zone("north"), "Local", vec![first]),
    ] {
        let mut slice = slice(json!([{ "name": "", "port": 8080 }]));
        let what = format!("{of_first} {of_second}");
        slice["endpoints"][0]["hints"] = of_first;
        slice["endpoints"][1]["hints"] = of_second;
        let [mut here, far] = nodes();
        here["metadata"]["labels"] = json!({ "topology.kubernetes.io/zone": "north" });
        let spec = json!({ "ports": [{ "port": 80 }], "internalTrafficPolicy": policy });
        let served = served(&[service(spec), slice, here, far]);
        assert_eq!(served["Tcp 10.20.130.1:80"], expected, "{what}");
    }
}

#[test]
fn the_older_service_wins_a_port_conflict() {
    let balanced = |name: &str, ip: &str, created: &str| {
        let mut service = service(json!({ "type": "LoadBalancer", "ports": [{ "port": 80 }] }));
        service["spec"]["clusterIP"] = ip.into();
        service["metadata"]["name"] = name.into();
        service["metadata"]["creationTimestamp"] = created.into();
        service
    };
    let [here, _] = nodes();
    let served = served(&[
        balanced("api", "10.20.130.2", "2026-02-02T00:00:00Z"),
        balanced("web", "10.20.130.1", "2026-01-01T00:00:00Z"),
        slice(json!([{ "name": "", "port": 8080 }])),
        here,
    ]);
    assert!(served["Tcp 10.20.130.2:80"].is_empty(), "only the older one has pods");
    assert_eq!(served["Tcp 192.168.7.1:80"], served["Tcp 10.20.130.1:80"]);
}

#[test]
fn an_external_address_is_served_while_this_machine_has_it() {
    let spec = json!({ "ports": [{ "port": 80 }], "externalIPs": ["192.168.7.9"] });
    let feeder = cached([service(spec)]);
    let (is_here, snapshot) = (Arc::new(AtomicBool::new(false)), feeder.snapshot());
    let here = Arc::clone(&is_here);
    let (mut table, _) =
        LiveTable::read(&snapshot, Tenants::default(), move |_| here.load(Ordering::Relaxed));
    let address = "192.168.7.9:80".parse().unwrap();
    let external = Frontend { protocol: Protocol::Tcp, address };
    assert!(table.has_external() && table.get(&external).is_none());
    for comes in [true, false] {
        is_here.store(comes, Ordering::Relaxed);
        let changed = table.update_external(&snapshot);
        assert_eq!(changed.get(&external).map(Option::is_some), Some(comes));
        assert!(table.update_external(&snapshot).is_empty());
    }
}

#[test]
fn a_load_balancer_honours_source_ranges() {
    let ports = json!([{ "port": 80, "nodePort": 30_080 }]);
    let spec = json!({ "type": "LoadBalancer", "ports": ports,
        "loadBalancerSourceRanges": ["10.1.0.0/16", "192.0.2.7/32"] });
    let [here, far] = nodes();
    let table = table(&[service(spec), slice(json!([{ "name": "", "port": 8080 }])), here, far]);
    let restricted = table.frontends.iter().filter_map(|(frontend, backing)| {
        let sources = backing.sources.as_ref()?;
        let sources: Vec<String> =
            sources.iter().map(|(first, last)| format!("{first}-{last}")).collect();
        Some((frontend.address.to_string(), sources))
    });
    let ranges = ["10.1.0.0-10.1.255.255", "192.0.2.7-192.0.2.7"].map(str::to_owned).to_vec();
    assert_eq!(restricted.collect::<Vec<_>>(), [("192.168.7.1:80".to_owned(), ranges)]);
}

#[test]
fn the_annotation_restricts_a_load_balancer_unless_the_field_does() {
    let admitted = |annotation: &str, field: &[&str]| {
        let spec = json!({ "type": "LoadBalancer", "ports": [{ "port": 80 }],
            "loadBalancerSourceRanges": field });
        let (mut service, [here, far]) = (service(spec), nodes());
        service["metadata"]["annotations"] = json!({ SOURCE_RANGES: annotation });
        let table = table(&[service, slice(json!([{ "name": "", "port": 8080 }])), here, far]);
        let sources = table.frontends.into_values().find_map(|backing| backing.sources)?;
        Some(sources.iter().map(|(first, _)| first.to_string()).collect::<Vec<_>>())
    };
    assert_eq!(admitted("10.1.0.0/16, 192.0.2.7/32", &[]).unwrap(), ["10.1.0.0", "192.0.2.7"]);
    assert_eq!(admitted("10.1.0.0/16", &["192.0.2.7/32"]).unwrap(), ["192.0.2.7"]);
    assert_eq!(admitted(" ", &[]), None);
}

#[test]
fn terminating_pods_serve_if_none_is_ready() {
    let mut slice = slice(json!([{ "name": "", "port": 8080 }]));
    for at in 0..2 {
        slice["endpoints"][at]["conditions"] = json!({ "ready": false, "serving": false });
    }
    let spec = json!({ "ports": [{ "port": 80 }], "sessionAffinity": "ClientIP" });
    let table = table(&[service(spec), slice]);
    let (_, backing) = table.frontends.first_key_value().unwrap();
    assert_eq!(backing.pods, BTreeSet::from(["10.20.1.3:8080".parse().unwrap()]));
    assert_eq!(backing.affinity, Some(Duration::from_secs(10_800)));
}

#[test]
fn host_ports_lead_to_pods_with_their_own_networks() {
    let pod = |name: &str, ip: &str, node: &str, ports: Value| {
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name, "namespace": "shop" },
            "spec": { "nodeName": node, "containers": [{ "name": "a", "ports": ports }] },
            "status": { "podIP": ip } })
    };
    let port = |host: u16| json!([{ "containerPort": 53, "hostPort": host, "protocol": "UDP" }]);
    let [mut here, far] = nodes();
    here["spec"] = json!({ "podCIDR": "10.20.1.0/24" });
    let mut with_init = pod("with-init", "10.20.1.9", "here", json!([]));
    with_init["spec"]["initContainers"] = json!([{ "name": "b", "ports": port(5356) },
        { "name": "c", "restartPolicy": "Always", "ports": port(5357) }]);
    let served = served(&[
        pod("own", "10.20.1.7", "here", port(5353)),
        pod("shared", "127.20.1.7", "here", port(5354)),
        pod("elsewhere", "10.20.2.7", "far", port(5355)),
        pod("none", "10.20.1.8", "here", json!([{ "containerPort": 53 }])),
        with_init,
        here,
        far,
    ]);
    let expected = [("10.20.1.7:53", 5353), ("10.20.1.9:53", 5357)].map(|(pod, port)| {
        ["127.0.0.1", "192.168.7.1"].map(|at| (format!("Udp {at}:{port}"), vec![pod.to_owned()]))
    });
    assert_eq!(served, expected.into_iter().flatten().collect());
}

/// A port: name, whether it is UDP, and number.
type Port = (usize, bool, u16);
/// A slice: its Service, its ports, and its endpoints as last octet and state.
type Slice = (usize, Vec<Port>, Vec<(u8, usize)>);

const STATES: [[bool; 2]; 3] = [[true, true], [false, true], [false, false]];

fn ports(ports: &[Port]) -> Value {
    let port = |(name, udp, port): &Port| {
        let (name, protocol) = (["", "a", "b"][*name], if *udp { "UDP" } else { "TCP" });
        json!({ "name": name, "protocol": protocol, "port": port })
    };
    ports.iter().map(port).collect()
}

/// The expected pods behind a port of a Service: all ready ones, or else all that still serve.
fn behind(service: usize, (name, udp, _): Port, slices: &[Slice]) -> Vec<String> {
    let in_state = |state: usize| -> BTreeSet<SocketAddr> {
        let own = slices.iter().filter(|(of, ..)| *of == service);
        let pods = own.flat_map(|(_, ports, endpoints)| {
            let port = ports.iter().find(|port| (port.0, port.1) == (name, udp));
            let suiting = endpoints.iter().filter(move |(_, is)| *is == state);
            port.into_iter().flat_map(move |port| {
                suiting.clone().map(move |(ip, _)| SocketAddr::from(([10, 20, 1, *ip], port.2)))
            })
        });
        pods.collect()
    };
    let ready = in_state(0);
    let pods = if ready.is_empty() { in_state(1) } else { ready };
    pods.iter().map(ToString::to_string).collect()
}

fn some_ports() -> impl Strategy<Value = Vec<Port>> {
    prop::collection::vec((0..3_usize, any::<bool>(), 1..4_u16), 0..4)
}

proptest! {
    #![proptest_config(cases(500))]

    #[test]
    fn each_port_leads_to_its_pods_for_arbitrary_services(
        services in prop::collection::vec(some_ports(), 1..4),
        slices in prop::collection::vec(
            (0..4_usize, some_ports(), prop::collection::vec((2..6_u8, 0..3_usize), 0..4)),
            0..6,
        ),
    ) {
        let (mut objects, mut expected) = (Vec::new(), BTreeMap::new());
        for (at, own) in services.iter().enumerate() {
            let ip = format!("10.20.130.{}", at + 1);
            for port in own {
                let protocol = if port.1 { "Udp" } else { "Tcp" };
                // Of two equal frontends, the first wins.
                let place = format!("{protocol} {ip}:{}", port.2);
                expected.entry(place).or_insert_with(|| behind(at, *port, &slices));
            }
            let spec = json!({ "clusterIP": ip, "ports": ports(own) });
            objects.push(manifest("Service", &format!("shop/web-{at}"), json!({ "spec": spec })));
        }
        for (at, (service, own, endpoints)) in slices.iter().enumerate() {
            let endpoint = |(ip, state): &(u8, usize)| {
                let [ready, serving] = STATES[*state];
                json!({ "addresses": [format!("10.20.1.{ip}")],
                    "conditions": { "ready": ready, "serving": serving } })
            };
            let endpoints: Value = endpoints.iter().map(endpoint).collect();
            let slice = json!({ "metadata": { "labels": { SERVICE_LABEL: format!("web-{service}") } },
                "addressType": "IPv4", "ports": ports(own), "endpoints": endpoints });
            objects.push(manifest("EndpointSlice", &format!("shop/slice-{at}"), slice));
        }
        prop_assert_eq!(served(&objects), expected);
    }

    #[test]
    fn an_incrementally_updated_table_equals_a_rebuilt_one(
        steps in prop::collection::vec((0..5_usize, 0..3_u8, 0..32_u8, any::<bool>()), 1..30),
    ) {
        let (cache, feeder) = Cache::builder().synced(Arc::new(quorate_kinds::registry()), []);
        let here = |ip: IpAddr| ip.is_loopback() || ip.to_string().ends_with(".1");
        let (snapshot, mut changes) = cache.subscribe();
        let (mut table, changed) = LiveTable::read(&snapshot, Tenants::default(), here);
        let mut served = BTreeMap::new();
        take(&mut served, changed);
        for (kind, name, like, goes) in steps {
            let object = Object::from_value(some_object(kind, name, like)).unwrap();
            match goes {
                true => feeder.remove(&object.group_kind(), object.key()),
                false => feeder.put(object),
            }
            while let Some(Some(update)) = changes.next().now_or_never() {
                take(&mut served, table.update(&update.snapshot, &update.changes));
            }
            let anew = ProxyTable::read(&feeder.snapshot(), &here);
            prop_assert_eq!(&served, &anew.frontends);
        }
    }
}

/// Applies changes to the served frontends.
fn take(served: &mut BTreeMap<Frontend, Backing>, changed: Changed) {
    for (frontend, now) in changed {
        let before = match now.clone() {
            Some(backing) => served.insert(frontend, backing),
            None => served.remove(&frontend),
        };
        assert_ne!(before, now, "only what has changed is told");
    }
}

/// One of a few conflicting objects, chosen by kind, name and variant.
fn some_object(kind: usize, name: u8, like: u8) -> Value {
    let (one, other, local) = (like % 3, like / 3 % 3, (like / 9).is_multiple_of(2));
    let policy = if local { "Local" } else { "Cluster" };
    let kind = ["Service", "Node", "Pod"].get(kind).copied().unwrap_or("EndpointSlice");
    let mut fields = match kind {
        "Service" => json!({ "spec": { "type": "NodePort", "clusterIP": format!("10.20.130.{one}"),
            "ports": [{ "port": 80, "nodePort": 30_080 + u16::from(other) }], "externalTrafficPolicy": policy } }),
        "Node" => json!({ "spec": { "podCIDR": format!("10.20.{other}.0/24") },
            "status": { "addresses": [{ "type": "InternalIP", "address": format!("192.168.7.{one}") }] } }),
        "Pod" => json!({ "status": { "podIP": format!("10.20.1.{one}") },
            "spec": { "nodeName": format!("web-{other}"),
                "containers": [{ "name": "a", "ports": [{ "containerPort": 80, "hostPort": 30_080 }] }] } }),
        _ => json!({ "addressType": "IPv4", "ports": [{ "name": "", "port": 8080 }],
            "endpoints": [{ "addresses": [format!("10.20.1.{like}")], "nodeName": format!("web-{other}"),
                "conditions": { "ready": local, "serving": true } }] }),
    };
    fields["metadata"] = json!({ "creationTimestamp": format!("2026-01-01T00:00:0{other}Z"),
        "labels": { SERVICE_LABEL: format!("web-{one}") } });
    let namespace = if kind == "Node" { "" } else { "shop/" };
    manifest(kind, &format!("{namespace}web-{name}"), fields)
}
