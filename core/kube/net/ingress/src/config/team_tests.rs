//! What the Ingress of one namespace can do to those of another.

use super::*;
use crate::annotations::STRICT;
use crate::class::testing::world;
use crate::live::Live;
use serde_json::json;

/// A configuration in effect.
pub(super) struct Served {
    pub(super) config: Config,
    pub(super) live: Live,
}

impl Served {
    pub(super) fn read(snapshot: &Snapshot) -> Self {
        let mut config = Config::read(snapshot);
        let changed = config.apply(snapshot, &[]);
        let mut live = Live::default();
        live.update(&config, &changed);
        Self { config, live }
    }

    pub(super) fn problems(&self) -> Vec<(&'static str, String)> {
        self.config.ingresses.parts().flat_map(|(key, _)| self.config.problems(key)).collect()
    }
}

pub(super) fn namespace(name: &str) -> Value {
    let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
    json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name, "labels": labels } })
}

/// An Ingress with a rule for each host and path. A lower `day` is an older one.
pub(super) fn ingress(namespace: &str, day: u8, rules: &[(&str, &str)]) -> Value {
    let rule = |(host, path): &(&str, &str)| {
        let backend = json!({ "service": { "name": "web", "port": { "number": 80 } } });
        json!({ "host": host, "http": { "paths": [{ "path": path, "pathType": "Prefix", "backend": backend }] } })
    };
    json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": format!("i{day}"), "namespace": namespace,
            "creationTimestamp": format!("2026-01-0{day}T00:00:00Z") },
        "spec": { "rules": rules.iter().map(rule).collect::<Value>() } })
}

fn read(objects: impl IntoIterator<Item = Value>) -> Served {
    Served::read(&world(
        &["red", "blue"].map(namespace).into_iter().chain(objects).collect::<Vec<_>>(),
    ))
}

/// The namespace that gets a request.
pub(super) fn receiver<'c>(served: &'c Served, host: &str, path: &str) -> &'c str {
    match served.live.routes.find(host, path).map(|route| &route.backend) {
        Some(Some(backend)) => backend.service.namespace.as_deref().unwrap(),
        Some(None) => "closed",
        None => "nobody",
    }
}

#[test]
fn a_confined_namespace_gets_no_request_for_a_host_of_another() {
    let theirs = [("shop.test", "/api/login"), ("*.test", "/"), ("", "/"), ("red.all.test", "/")];
    let mut thief = ingress("red", 3, &theirs);
    thief["spec"]["defaultBackend"] =
        json!({ "service": { "name": "web", "port": { "number": 80 } } });
    let served = read([
        ingress("blue", 1, &[("shop.test", "/api"), ("*.blue.test", "/")]),
        ingress("tools", 2, &[("*.all.test", "/")]),
        thief,
        ingress("tools", 4, &[("shop.test", "/status")]),
    ]);
    for (host, path, expected) in [
        ("shop.test", "/api/login", "blue"),
        ("shop.test", "/other", "nobody"),
        ("a.blue.test", "/", "blue"),
        ("other.test", "/", "red"),
        ("red.all.test", "/", "red"),
        ("shop.test", "/status", "tools"),
    ] {
        assert_eq!(receiver(&served, host, path), expected, "{host}{path}");
    }
    let problems = served.problems();
    assert!(
        matches!(&problems[..], [("HostTaken", text)] if text.contains("shop.test")),
        "{problems:?}"
    );
}

pub(super) fn secret(namespace: &str, name: &str) -> Value {
    let made = rcgen::generate_simple_self_signed(["shop.test".to_owned()]).unwrap();
    let part = |pem: String| json!(quorate_kinds::k8s_openapi::ByteString(pem.into_bytes()));
    let data = json!({ "tls.crt": part(made.cert.pem()), "tls.key": part(made.signing_key.serialize_pem()) });
    json!({ "apiVersion": "v1", "kind": "Secret", "data": data, "metadata": { "name": name, "namespace": namespace } })
}

#[test]
fn a_certificate_is_neither_read_from_nor_shown_for_another_namespace() {
    let mut thief = ingress("red", 2, &[]);
    thief["spec"]["tls"] = json!([{ "hosts": ["shop.test", "red.test"], "secretName": "own" },
        { "hosts": ["a.test"], "secretName": "key" }, { "hosts": ["b.test"], "secretName": "blue/key" },
        { "hosts": ["c.test"], "secretName": "../blue/key" }]);
    let served = read([
        ingress("blue", 1, &[("shop.test", "/")]),
        thief,
        secret("red", "own"),
        secret("blue", "key"),
    ]);
    let shown = ["red.test", "shop.test", "a.test", "b.test", "c.test"]
        .map(|it| served.live.certificate(it).is_some());
    assert_eq!(shown, [true, false, false, false, false]);
    assert!(served.config.certificates.keys().all(|key| key.namespace.as_deref() == Some("red")));
}

#[test]
fn restricting_annotations_close_a_new_ingress_and_warn_a_stored_one() {
    for (strict, expected, reason) in [
        (Some("true"), "closed", "Closed"),
        (Some("false"), "blue", "NotRestricted"),
        (None, "blue", "NotRestricted"),
    ] {
        let mut private = ingress("blue", 2, &[("shop.test", "/admin")]);
        private["metadata"]["annotations"] = json!({ "nginx.ingress.kubernetes.io/auth-url": "x" });
        if let Some(strict) = strict {
            private["metadata"]["annotations"][STRICT] = strict.into();
        }
        let whole = world(&[ingress("blue", 1, &[("shop.test", "/")]), private]);
        // A node in a process of its own decides the same.
        let part = world(&crate::view(&whole).iter().map(|it| json!(it)).collect::<Vec<_>>());
        for served in [&whole, &part].map(Served::read) {
            for path in ["/admin", "/admin/x", "/x/../admin", "//%61dmin"] {
                assert_eq!(receiver(&served, "shop.test", path), expected, "{path}");
            }
            let problems = served.problems();
            let [(found, text)] = &problems[..] else { panic!("{problems:?}") };
            assert!(*found == reason && text.contains("auth-url"), "{problems:?}");
        }
    }
}

#[test]
fn paths_and_annotations_are_data_and_no_configuration() {
    let path = "/a { alias /var/run/secrets; }\n# \"$x\" (.*)";
    let mut odd = ingress("red", 2, &[("red.test", path)]);
    odd["metadata"]["annotations"] = json!({ "nginx.ingress.kubernetes.io/permanent-redirect": "x\r\nSet-Cookie: a",
        "nginx.ingress.kubernetes.io/mirror-target": "x; }" });
    let served = read([ingress("blue", 1, &[("shop.test", "/")]), odd]);
    let found = [("red.test", path), ("red.test", "/a"), ("shop.test", path)];
    assert_eq!(found.map(|(host, path)| receiver(&served, host, path)), ["red", "nobody", "blue"]);
}

#[test]
fn an_ingress_has_one_problem_of_each_kind_however_long_its_lists_are() {
    let mut large = ingress("red", 1, &[]);
    large["spec"]["tls"] = (0..5000).map(|it| json!({ "secretName": format!("s{it}") })).collect();
    assert_eq!(read([large]).problems().len(), 1);
}
