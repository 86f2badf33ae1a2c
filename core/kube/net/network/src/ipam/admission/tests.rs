use super::*;
use crate::tests::{with_namespace, with_spec};
use quorate_resources::{DeleteOptions, GroupKind, ObjectKey};
use std::sync::Arc;

async fn objects() -> Objects {
    let objects = with_namespace("shop").await;
    objects.with_admission(Arc::new(ServiceAddresses::new(ClusterRange::new(16))))
}

fn service(name: &str, spec: Value) -> Object {
    with_spec("Service", &format!("shop/{name}"), spec)
}

fn port(service: &Object) -> Option<u64> {
    service.pointer("/spec/ports/0/nodePort").and_then(Value::as_u64)
}

#[tokio::test]
async fn node_ports_come_from_the_chosen_range() {
    let objects = with_namespace("shop").await;
    let addresses = ServiceAddresses::new(ClusterRange::new(16)).node_ports(8000..=8000);
    let objects = objects.with_admission(Arc::new(addresses));
    let create = |name, port: Value| {
        objects.create(service(name, json!({ "type": "NodePort", "ports": [port] })))
    };
    assert_eq!(port(&create("first", json!({ "port": 80 })).await.unwrap()), Some(8000));
    let full = create("second", json!({ "port": 80 })).await.unwrap_err().to_string();
    assert!(full.contains("every node port"), "{full}");
    let outside = create("third", json!({ "port": 80, "nodePort": 30000 })).await.unwrap_err();
    assert!(outside.to_string().contains("8000-8000"), "{outside}");
}

#[tokio::test]
async fn an_unchanged_manifest_replaces_a_service_and_it_keeps_its_address() {
    let objects = objects().await;
    let manifest = service("web", json!({ "type": "NodePort", "ports": [{ "port": 80 }] }));
    let created = objects.create(manifest.clone()).await.unwrap();
    assert!(port(&created).is_some_and(|port| (30_000..=32_767).contains(&port)), "{created:?}");
    let replaced = objects.update(manifest).await.unwrap();
    assert_eq!(replaced.body["spec"], created.body["spec"]);
}

#[tokio::test]
async fn a_change_of_type_allocates_and_releases_ips_and_ports() {
    let objects = objects().await;
    let far = service("web", json!({ "type": "ExternalName", "externalName": "example.com" }));
    assert_eq!(address(&objects.create(far.clone()).await.unwrap()), None);
    let near = service("web", json!({ "type": "NodePort", "ports": [{ "port": 80 }] }));
    let near = objects.update(near).await.unwrap();
    let (given, opened) = (address(&near).unwrap(), port(&near).unwrap());
    let inner = service("web", json!({ "type": "ClusterIP", "ports": [{ "port": 80 }] }));
    let inner = objects.update(inner).await.unwrap();
    assert_eq!((address(&inner), port(&inner)), (Some(given), None));
    objects.update(far).await.unwrap();
    // Both are free again.
    let spec = json!({ "type": "NodePort", "clusterIP": given.to_string(),
        "ports": [{ "port": 80, "nodePort": opened }] });
    objects.create(service("next", spec)).await.unwrap();
}

#[tokio::test]
async fn an_address_belongs_to_one_service() {
    let objects = objects().await;
    let on = |name: &str, address: &str| {
        service(name, json!({ "clusterIP": address, "ports": [{ "port": 80 }] }))
    };
    objects.create(on("first", "127.16.130.7")).await.unwrap();
    for (address, words) in [
        ("127.16.130.7", "127.16.130.7: provided IP is already allocated"),
        ("127.17.130.7", "is not a service address of this cluster"),
    ] {
        let refused = objects.create(on("second", address)).await.unwrap_err();
        assert_eq!(refused.causes()[0].path, "spec.clusterIPs");
        assert!(refused.to_string().contains(words), "{refused}");
    }
    let (kind, key) = (GroupKind::new("", "Service"), ObjectKey::namespaced("shop", "first"));
    objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
    objects.create(on("second", "127.16.130.7")).await.unwrap();
}

#[tokio::test]
async fn a_node_port_belongs_to_one_service() {
    let objects = objects().await;
    let on = |name: &str, port: u16| {
        service(name, json!({ "type": "NodePort", "ports": [{ "port": 80, "nodePort": port }] }))
    };
    let first = objects.create(on("first", 30_080)).await.unwrap();
    let taken = objects.create(on("second", 30_080)).await.unwrap_err();
    assert_eq!(taken.causes()[0].path, "spec.ports[0].nodePort");
    assert!(taken.to_string().contains("already allocated"), "{taken}");
    let outside = objects.create(on("second", 80)).await.unwrap_err().to_string();
    assert!(outside.contains("The range of valid ports is 30000-32767"), "{outside}");
    let (kind, key) = (first.group_kind(), ObjectKey::namespaced("shop", "first"));
    objects.delete(&kind, &key, DeleteOptions::default()).await.unwrap();
    objects.create(on("second", 30_080)).await.unwrap();
}

#[tokio::test]
async fn a_full_range_fails_until_an_address_is_freed() {
    let objects = objects().await;
    let all: Vec<Ipv4Addr> = ClusterRange::new(16).service_addresses(0).collect();
    for some in all.chunks(1000) {
        let taken = some.iter().map(|address| Op::put(claim_key(*address), "shop/other"));
        objects.store().txn(Txn::ops(taken)).await.unwrap();
    }
    let web = || service("web", json!({ "ports": [{ "port": 80 }] }));
    let refused = objects.create(web()).await.unwrap_err().to_string();
    assert!(refused.contains("every service address of the cluster is in use"), "{refused}");
    objects.store().txn(Txn::ops([Op::delete(claim_key(all[7]))])).await.unwrap();
    assert_eq!(address(&objects.create(web()).await.unwrap()), Some(all[7]));
}

#[tokio::test]
async fn ip_families_are_those_of_an_ipv4_cluster() {
    let objects = objects().await;
    let families = |families: &[&str], policy: &str| Ok(json!([families, policy]));
    let cases = [
        (json!({}), families(&["IPv4"], "SingleStack")),
        (json!({ "ipFamilyPolicy": "PreferDualStack" }), families(&["IPv4"], "PreferDualStack")),
        (
            json!({ "clusterIP": "None", "selector": { "a": "b" } }),
            families(&["IPv4"], "SingleStack"),
        ),
        (json!({ "clusterIP": "None" }), families(&["IPv4", "IPv6"], "RequireDualStack")),
        (json!({ "ipFamilyPolicy": "RequireDualStack" }), Err("spec.ipFamilyPolicy")),
        (json!({ "ipFamilies": ["IPv6"] }), Err("spec.ipFamilies[0]")),
        (json!({ "ipFamilies": ["IPv4", "IPv4"] }), Err("spec.ipFamilies[1]")),
        (json!({ "clusterIP": "2001:db8::1" }), Err("spec.clusterIPs[0]")),
        (json!({ "clusterIP": "nonsense" }), Err("spec.clusterIPs[0]")),
        (json!({ "clusterIPs": ["127.16.130.7"] }), Err("spec.clusterIPs")),
    ];
    for (index, (mut spec, expected)) in cases.into_iter().enumerate() {
        spec["ports"] = json!([{ "port": 80 }]);
        let found = match objects.create(service(&format!("s{index}"), spec.clone())).await {
            Ok(made) => {
                Ok(json!([made.body["spec"]["ipFamilies"], made.body["spec"]["ipFamilyPolicy"]]))
            }
            Err(error) => Err(error.causes()[0].path.clone()),
        };
        assert_eq!(found, expected.map_err(str::to_owned), "{spec}");
    }
}

#[tokio::test]
async fn a_local_load_balancer_holds_a_port_for_health_checks() {
    let objects = objects().await;
    let balancer = |policy: &str| {
        let ports =
            json!([{ "name": "a", "port": 53 }, { "name": "b", "port": 53, "protocol": "UDP" }]);
        service(
            "dns",
            json!({ "type": "LoadBalancer", "externalTrafficPolicy": policy, "ports": ports }),
        )
    };
    let made = objects.create(balancer("Local")).await.unwrap();
    let spec = &made.body["spec"];
    assert_eq!(spec["ports"][0]["nodePort"], spec["ports"][1]["nodePort"]);
    assert_eq!(&objects.update(balancer("Local")).await.unwrap().body["spec"], spec);
    let ports = json!([{ "port": 80, "nodePort": spec["healthCheckNodePort"].as_u64().unwrap() }]);
    let other = service("other", json!({ "type": "NodePort", "ports": ports }));
    let taken = objects.create(other.clone()).await.unwrap_err().to_string();
    assert!(taken.contains("already allocated"), "{taken}");
    let mut shared = made.clone();
    shared.body["spec"]["externalTrafficPolicy"] = json!("Cluster");
    let shared = objects.update(shared).await.unwrap();
    assert_eq!(shared.pointer("/spec/healthCheckNodePort"), None);
    objects.create(other).await.unwrap();
}

#[tokio::test]
async fn a_node_port_whose_claim_has_outlasted_its_service_is_passed_over() {
    let addresses = ServiceAddresses::new(ClusterRange::new(16)).node_ports(8000..=8009);
    let objects = with_namespace("shop").await.with_admission(Arc::new(addresses));
    for port in 8001..=8009 {
        let claim = Txn::put(format!("/quorate/network/node-ports/{port}"), "shop/gone");
        objects.store().txn(claim).await.unwrap();
    }
    let web = service("web", json!({ "type": "NodePort", "ports": [{ "port": 80 }] }));
    assert_eq!(port(&objects.create(web).await.unwrap()), Some(8000));
}
