//! Objects with very long lists, and with very many errors or warnings.

use crate::{object, pod, set, shop};
use quorate_resources::{Object, Uid};
use serde_json::{Map, Value, json};

#[tokio::test]
async fn many_invalid_keys_get_a_short_refusal() {
    let data: Map<_, _> = (0..100_000).map(|it| (format!("!{it}"), json!(""))).collect();
    let map = object("v1", "ConfigMap", json!({ "data": data }));
    let error = shop().await.create(map).await.unwrap_err();
    assert_eq!(error.causes()[0].path, "data[!0]");
    let text = error.to_string();
    assert!(text.len() < 40_000 && text.ends_with("; and 99900 more errors"), "{text:.1000}");
}

#[tokio::test]
async fn items_that_could_not_be_stored_are_neither_decoded_nor_completed() {
    let objects = shop().await;
    for list in ["containers", "volumes", "tolerations"] {
        let empty = set(pod("a"), "spec", list, json!(vec![json!({}); 130_000]));
        let mut normalized = empty.clone();
        objects.registry().kind(&empty.group_kind()).unwrap().normalize(&mut normalized);
        assert!(normalized == empty, "{list}");
        let error = objects.create(empty).await.unwrap_err();
        assert!(error.causes()[0].message.contains("too many items"), "{list}: {error}");
    }
}

#[test]
fn label_keys_add_no_more_than_could_be_stored() {
    let name = "k".repeat(63);
    let term =
        json!({ "topologyKey": "a", "labelSelector": {}, "matchLabelKeys": vec![&name; 40_000] });
    let mut pod = set(pod("a"), "spec", "topologySpreadConstraints", json!([term]));
    pod.metadata.labels.insert(name.clone(), name);
    pod.metadata.uid = Some(Uid::from_stored("new"));
    quorate_kinds::registry().kind(&pod.group_kind()).unwrap().fill(&mut pod);
    let added = pod.pointer("/spec/topologySpreadConstraints/0/labelSelector/matchExpressions");
    assert!((9000..10_000).contains(&added.unwrap().as_array().unwrap().len()));
}

#[test]
fn deeply_nested_immutable_fields_are_compared_once() {
    let deep = (0..60).fold(json!(1), |inner, _| json!({ "a": inner }));
    let config = json!([{ "opaque": { "driver": "a.example.com", "parameters": deep } }]);
    let spec = json!({ "spec": { "devices": { "config": config } } });
    let claim = object("resource.k8s.io/v1", "ResourceClaim", spec);
    let registry = quorate_kinds::registry();
    assert_eq!(registry.kind(&claim.group_kind()).unwrap().faults(&claim, Some(&claim)), []);
}

#[cfg(feature = "schemas")]
#[test]
fn warnings_about_pairs_of_ports_and_paths_are_bounded() {
    let schemas = quorate_kinds::schemas();
    let of = |list: &str, items: Value| {
        quorate_kinds::warnings(&schemas, &set(pod("a"), "spec", list, items)).len()
    };
    let ports = |port: fn(u32) -> u32| {
        let ports = (1..30_000).map(|it| json!({ "containerPort": 80, "hostPort": port(it) }));
        of("containers", json!([{ "name": "a", "ports": ports.collect::<Value>() }]))
    };
    assert_eq!((ports(|it| it), ports(|_| 0)), (0, 200));
    let paths = |path: fn(u32) -> u32| {
        let items = (0..30_000).map(|it| json!({ "key": "a", "path": path(it).to_string() }));
        of("volumes", json!([{ "name": "a", "configMap": { "items": items.collect::<Value>() } }]))
    };
    assert_eq!((paths(|it| it), paths(|_| 0)), (0, 200));
}

#[test]
fn endpoints_may_not_have_link_local_addresses() {
    let registry = quorate_kinds::registry();
    let is_refused = |object: Object| {
        let faults = registry.kind(&object.group_kind()).unwrap().faults(&object, None);
        faults.iter().any(|fault| fault.message.contains("link-local"))
    };
    for (family, address, expected) in [
        ("IPv4", "192.0.2.1", false),
        ("IPv4", "169.254.0.1", true),
        ("IPv4", "0.0.0.0", true),
        ("IPv4", "224.0.0.1", true),
        ("IPv4", "::ffff:169.254.0.1", true),
        ("IPv6", "fe80::1", true),
    ] {
        let slice = json!({ "addressType": family, "endpoints": [{ "addresses": [address] }] });
        let slice = object("discovery.k8s.io/v1", "EndpointSlice", slice);
        let older =
            object("v1", "Endpoints", json!({ "subsets": [{ "addresses": [{ "ip": address }] }] }));
        assert_eq!((is_refused(slice), is_refused(older)), (expected, expected), "{address}");
    }
}
