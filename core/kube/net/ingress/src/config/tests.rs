use super::team_tests::{Served, ingress, receiver, secret};
use super::*;
use crate::class::testing::{feeder, world};
use crate::view::NodeView;
use proptest::prelude::*;
use quorate_reconcile::Feeder;
use serde_json::json;

/// Puts or removes an object.
fn change(feeder: &Feeder, object: &Value, exists: bool) -> Vec<CacheChange> {
    let before = feeder.snapshot();
    let mut object = Object::from_value(object.clone()).unwrap();
    object.metadata.resource_version = Some(before.revision().next());
    if exists {
        feeder.put(object);
    } else {
        feeder.remove(&object.group_kind(), object.key());
    }
    before.changes_to(&feeder.snapshot())
}

fn annotated(annotations: &[(&str, &str)], path: &str) -> Served {
    let mut ingress = ingress("shop", 1, &[("a.test", path)]);
    ingress["metadata"]["annotations"] = annotations.iter().copied().collect();
    Served::read(&world(&[ingress]))
}

#[test]
fn the_older_ingress_wins_a_conflict() {
    let mut both =
        [ingress("new", 2, &[("web.test", "/")]), ingress("old", 1, &[("web.test", "/")])];
    for ingress in &mut both {
        ingress["spec"]["defaultBackend"] = json!({ "service": { "name": "rest" } });
    }
    let served = Served::read(&world(&both));
    assert_eq!(
        ["web.test", "other.test"].map(|host| receiver(&served, host, "/x")),
        ["old", "old"]
    );
    assert!(served.problems().is_empty());
}

#[test]
fn unservable_rules_are_reported() {
    let mut ingress = ingress("shop", 1, &[]);
    ingress["spec"] = json!({ "tls": [{ "hosts": ["a.test"], "secretName": "missing" }],
        "defaultBackend": { "resource": { "apiGroup": "x.test", "kind": "Bucket", "name": "files" } } });
    let served = Served::read(&world(&[ingress]));
    assert_eq!(receiver(&served, "a.test", "/"), "closed");
    let problems = Problems::from_iter(served.problems());
    assert!(
        problems.contains_key("UnsupportedBackend")
            && problems["NoCertificate"].contains("\"missing\"")
    );
}

#[test]
fn every_annotation_without_effect_is_named() {
    let ignored = ["nginx.ingress.kubernetes.io/affinity", "nginx.org/rewrites"];
    let annotations = [
        (ignored[0], "cookie"),
        (ignored[1], "x"),
        ("nginx.ingress.kubernetes.io/proxy-body-size", "8 megabytes"),
        ("nginx.ingress.kubernetes.io/proxy-buffering", "off"),
        ("nginx.ingress.kubernetes.io/use-regex", "True"),
        ("cert-manager.io/cluster-issuer", "x"),
    ];
    let problems = Problems::from_iter(annotated(&annotations, "/(?!api)").problems());
    assert_eq!(
        problems["IgnoredAnnotation"],
        format!("This controller ignores {}", ignored.join(", "))
    );
    assert!(problems["InvalidAnnotation"].ends_with("proxy-body-size must be a size such as 8m"));
    assert!(problems["InvalidPath"].contains("look-around"), "{problems:?}");
}

#[test]
fn deep_and_large_patterns_are_refused() {
    quorate_test_support::on_small_stack(|| {
        let is_served = |path: &str| {
            annotated(&[("nginx.ingress.kubernetes.io/use-regex", "true")], path)
                .problems()
                .is_empty()
        };
        let nested = |depth: &usize| format!("/{}a{}", "(".repeat(*depth), ")*".repeat(*depth));
        assert_eq!((1..100).take_while(|depth| is_served(&nested(depth))).count(), 10);
        assert!(!is_served("/(a{1000}){1000}"));
    });
}

#[test]
fn a_host_gets_its_own_certificate_or_the_shared_one() {
    let mut ingress = ingress("shop", 1, &[]);
    ingress["spec"]["tls"] = json!([{ "hosts": ["Web.a.test"], "secretName": "web" },
        { "hosts": ["*.a.test", "web.a.test"], "secretName": "any" }, { "secretName": "rest" }]);
    let served = Served::read(&world(&[
        ingress,
        secret("shop", "web"),
        secret("shop", "any"),
        secret("shop", "rest"),
    ]));
    for (host, secret) in
        [("web.a.test", "web"), ("x.a.test", "any"), ("b.test", "rest"), ("", "rest")]
    {
        let expected =
            served.config.certificates[&ObjectKey::namespaced("shop", secret)].as_ref().unwrap();
        assert!(Arc::ptr_eq(served.live.certificate(host).unwrap(), expected), "{host}");
    }
}

#[test]
fn one_more_ingress_costs_the_same_beside_ten_times_as_many() {
    let numbered = |number: u64| {
        let mut ingress = ingress("shop", 1, &[("shop.test", format!("/{number}").as_str())]);
        ingress["metadata"]["name"] = json!(format!("i{number}"));
        ingress["spec"]["defaultBackend"] = json!({ "service": { "name": format!("s{number}") } });
        ingress["spec"]["tls"] = json!([{ "secretName": "shared" }]);
        ingress
    };
    for count in [10, 100] {
        let feeder = feeder(&Vec::from_iter((0..count).map(numbered)));
        let mut config = Served::read(&feeder.snapshot()).config;
        let mut view = NodeView::read(&feeder.snapshot());
        view.apply(&feeder.snapshot(), &[]);
        let changes = change(&feeder, &numbered(count), true);
        let changed = config.apply(&feeder.snapshot(), &changes);
        assert_eq!(config.ingresses.derivations(), count + 1);
        let sizes = [
            changed.rules.len(),
            changed.ingresses.len(),
            changed.services.len(),
            changed.secrets.len(),
        ];
        assert_eq!(sizes, [1, 1, 2, 0]);
        assert_eq!(view.apply(&feeder.snapshot(), &changes).len(), 2);
    }
}

fn objects() -> Vec<Value> {
    let mut objects = vec![secret("red", "key"), team_tests::namespace("red")];
    for (namespace, day) in [("blue", 1), ("red", 2), ("blue", 3)] {
        for rule in [("a.test", "/"), ("a.test", "/x"), ("*.test", "/x")] {
            let mut ingress = ingress(namespace, day, &[rule]);
            ingress["spec"]["tls"] = json!([{ "hosts": [rule.0], "secretName": "key" }]);
            ingress["metadata"]["annotations"] =
                json!({ "nginx.ingress.kubernetes.io/use-regex": (day == 3).to_string() });
            objects.push(ingress);
        }
    }
    let metadata = json!({ "name": "web", "namespace": "red", "labels": { SERVICE_LABEL: "web" } });
    let balancer = json!({ "type": "LoadBalancer", "ports": [{ "port": 443 }] });
    objects.push(
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": balancer }),
    );
    objects.push(json!({ "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata }));
    objects.extend(crate::view(&world(&[])).iter().map(|class| json!(class)));
    objects
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn following_changes_equals_reading_everything(
        steps in prop::collection::vec((prop::sample::select(objects()), prop::bool::weighted(0.7)), 30),
    ) {
        let feeder = feeder(&[]);
        let mut served = Served::read(&feeder.snapshot());
        let mut view = NodeView::read(&feeder.snapshot());
        let mut seen = BTreeMap::new();
        let mut reported = BTreeMap::new();
        for (object, exists) in steps {
            let changes = change(&feeder, &object, exists);
            let snapshot = feeder.snapshot();
            let changed = served.config.apply(&snapshot, &changes);
            served.live.update(&served.config, &changed);
            reported.extend(changed.ingresses.iter().map(|key| (key.clone(), served.config.problems(key))));
            let whole = Served::read(&snapshot);
            prop_assert_eq!(Vec::from_iter(reported.values().flat_map(Problems::clone)), whole.problems());
            for (host, path) in [("a.test", "/"), ("a.test", "/x"), ("b.test", "/x")] {
                prop_assert_eq!(receiver(&served, host, path), receiver(&whole, host, path));
                prop_assert_eq!(served.live.certificate(host).is_some(), whole.live.certificate(host).is_some());
            }
            for id in view.apply(&snapshot, &changes) {
                let object = view.object(&snapshot, &id.0, &id.1);
                seen.insert(id, object);
            }
            let expected = crate::view(&snapshot);
            prop_assert_eq!(seen.values().flatten().count(), expected.len());
            prop_assert!(seen.values().flatten().all(|object| expected.contains(object)));
        }
    }
}
