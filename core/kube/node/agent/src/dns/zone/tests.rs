use super::*;
use quorate_reconcile::{Cache, Feeder};
use quorate_resources::Object;
use quorate_seams::{Random, SeededRandom};
use serde_json::{Value, json};

/// A Service in the namespace `shop`.
pub(crate) fn service(name: &str, spec: Value) -> Object {
    object("v1", "Service", name, json!({}), json!({ "spec": spec }))
}

/// An EndpointSlice of a Service.
pub(crate) fn slice_of(service: &str, name: &str, ports: Value, endpoints: Value) -> Object {
    let body = json!({ "addressType": "IPv4", "ports": ports, "endpoints": endpoints });
    object("discovery.k8s.io/v1", "EndpointSlice", name, json!({ SERVICE_NAME: service }), body)
}

fn object(api_version: &str, kind: &str, name: &str, labels: Value, mut object: Value) -> Object {
    (object["apiVersion"], object["kind"]) = (api_version.into(), kind.into());
    object["metadata"] =
        json!({ "name": name, "namespace": "shop", "labels": labels, "resourceVersion": "1" });
    Object::from_value(object).unwrap()
}

/// The zone of a cluster with these objects.
pub(crate) fn zone(objects: Vec<Object>) -> Zone {
    let (_cache, feeder) = Cache::builder().synced(quorate_kinds::registry().into(), objects);
    Zone::read(&feeder.snapshot())
}

/// One Service of each type, with endpoints.
pub(crate) fn shop() -> Vec<Object> {
    let web =
        json!([{ "name": "http", "port": 80 }, { "name": "dns", "port": 53, "protocol": "UDP" }]);
    let pod = |name: &str, ip: &str, ready: bool| {
        json!({ "addresses": [ip], "conditions": { "ready": ready },
            "targetRef": { "kind": "Pod", "name": name } })
    };
    let mut named = pod("db-a7f", "10.1.0.5", true);
    named["hostname"] = "primary".into();
    let bare = json!({ "addresses": ["10.1.0.9"] });
    let endpoints =
        json!([named, pod("db-1", "10.1.0.6", true), pod("db-2", "10.1.0.7", false), bare]);
    let port = json!([{ "name": "sql", "port": 5432, "protocol": "TCP" }]);
    vec![
        service("web", json!({ "clusterIP": "10.0.0.7", "ports": web })),
        service("db", json!({ "clusterIP": "None", "ports": [{ "name": "sql", "port": 5432 }] })),
        slice_of("db", "db-x", port, endpoints),
        service("idle", json!({ "clusterIP": "None" })),
        service("far", json!({ "type": "ExternalName", "externalName": "www.example.test" })),
    ]
}

/// The records of a name below the domain, as text.
fn found(zone: &Zone, name: &str) -> Option<Vec<String>> {
    let labels: Vec<&str> = name.split('.').collect();
    let found = zone.find(&labels, IpAddr::from([127, 0, 0, 53]))?;
    Some(found.records.iter().map(ToString::to_string).collect())
}

#[test]
fn names_have_the_records_of_the_specification() {
    let zone = zone(shop());
    let table: [(&str, Option<&[&str]>); 19] = [
        ("web.shop.svc", Some(&["10.0.0.7"])),
        ("_http._tcp.web.shop.svc", Some(&["0 100 80 web.shop.svc.cluster.local."])),
        ("_http._udp.web.shop.svc", None),
        ("db.shop.svc", Some(&["10.1.0.5", "10.1.0.6", "10.1.0.9"])),
        ("primary.db.shop.svc", Some(&["10.1.0.5"])),
        ("db-1.db.shop.svc", Some(&["10.1.0.6"])),
        ("db-2.db.shop.svc", None),
        ("10-1-0-9.db.shop.svc", Some(&["10.1.0.9"])),
        ("_tcp.db.shop.svc", Some(&[])),
        ("idle.shop.svc", None),
        ("far.shop.svc", Some(&["www.example.test."])),
        ("web.bank.svc", None),
        ("shop.svc", Some(&[])),
        ("bank.svc", None),
        ("svc", Some(&[])),
        ("10-2-3-4.shop.pod", Some(&["10.2.3.4"])),
        ("10-2-3.shop.pod", None),
        ("ns.dns", Some(&["127.0.0.53"])),
        ("dns-version", Some(&["1.0.1"])),
    ];
    for (name, wanted) in table {
        let wanted = wanted.map(|all| all.iter().map(ToString::to_string).collect::<Vec<_>>());
        assert_eq!(found(&zone, name), wanted, "{name}");
    }
    let sql = found(&zone, "_sql._tcp.db.shop.svc").unwrap();
    let at = |name: &str| format!("0 100 5432 {name}.db.shop.svc.cluster.local.");
    assert_eq!(sql, [at("primary"), at("db-1"), at("10-1-0-9")]);
}

#[test]
fn addresses_have_ptr_records() {
    let zone = zone(shop());
    let called = |ip: [u8; 4]| {
        let found = zone.called(ip.into()).records;
        found.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(called([10, 0, 0, 7]), ["web.shop.svc.cluster.local."]);
    assert_eq!(called([10, 1, 0, 5]), ["primary.db.shop.svc.cluster.local."]);
    assert_eq!(called([10, 1, 0, 7]), [""; 0], "it is not ready");
}

#[test]
fn a_namespace_answers_for_no_name_of_another() {
    let endpoints = json!([{ "addresses": ["10.0.0.7"], "hostname": "web.shop" }]);
    let theirs = [
        service("web", json!({ "clusterIP": "None" })),
        service("db", json!({ "type": "ExternalName", "externalName": "example.test" })),
        slice_of("web", "web-x", json!([]), endpoints.clone()),
        slice_of("db.shop.svc", "db-x", json!([]), endpoints),
    ];
    let theirs = theirs.map(|mut object| {
        object.metadata.namespace = Some("red".to_owned());
        object
    });
    let (before, after) = (zone(shop()), zone([shop(), theirs.into()].concat()));
    for name in ["web.shop.svc", "db.shop.svc", "10-0-0-7.db.shop.svc", "web.shop.web.red.svc"] {
        assert_eq!(found(&after, name), found(&before, name), "{name}");
    }
    assert_eq!(after.called([10, 0, 0, 7].into()), before.called([10, 0, 0, 7].into()));
}

/// Puts or removes a random Service or EndpointSlice, out of few names and states.
fn change(random: &SeededRandom, feeder: &Feeder) -> (GroupKind, ObjectKey) {
    let pick = |count| random.below(count);
    let address = format!("10.1.0.{}", pick(4));
    let (number, owner) = (pick(3), ["a", "b"][usize::from(pick(2) == 0)]);
    let mut object = if pick(2) == 0 {
        let spec = match pick(3) {
            0 => json!({ "clusterIP": address, "ports": [{ "name": "p", "port": 80 }] }),
            1 => json!({ "clusterIP": "None" }),
            _ => json!({ "type": "ExternalName", "externalName": "x.test" }),
        };
        service(owner, spec)
    } else {
        let endpoint = json!({ "addresses": [address], "conditions": { "ready": pick(4) > 0 } });
        let endpoints = (0..pick(3)).map(|_| endpoint.clone()).collect();
        slice_of(owner, &format!("slice-{number}"), json!([]), endpoints)
    };
    let place = (object.group_kind(), object.key());
    if pick(3) == 0 {
        feeder.remove(&place.0, place.1.clone());
    } else {
        object.metadata.resource_version = Some(feeder.snapshot().revision().next());
        feeder.put(object);
    }
    place
}

#[test]
fn an_incrementally_updated_zone_equals_a_rebuilt_one() {
    for seed in 0..40 {
        let random = SeededRandom::new(seed);
        let (_cache, feeder) = Cache::builder().synced(quorate_kinds::registry().into(), []);
        let mut zone = Zone::default();
        for step in 0..60 {
            let (kind, key) = change(&random, &feeder);
            let snapshot = feeder.snapshot();
            zone.update(&snapshot, &kind, &key);
            assert_eq!(zone, Zone::read(&snapshot), "seed {seed}, step {step}");
        }
        for kind in [Service::group_kind(), EndpointSlice::group_kind()] {
            for object in feeder.snapshot().objects(&kind) {
                feeder.remove(&kind, object.key());
                zone.update(&feeder.snapshot(), &kind, &object.key());
            }
        }
        assert_eq!(zone, Zone::default(), "seed {seed}: nothing is kept of what is gone");
    }
}
